-- Most calls have only exclusive locks on one key each, for which nobody waits. No further rule applies to them, so
-- they end here: creating the functions of the later files would take longer than such a call. They compare and join
-- numbers as texts where they can, since converting them would cost a tenth more. A test compares each short way with
-- the rules that it skips.

local function is_below(digits, other)
  return #digits < #other or (#digits == #other and digits < other)
end

-- Whether a line may have a waiter for one of the keys.
local has_line = false
if stored[3] and (is_release or operation == 'take') then
  local names = {}
  for at = 2, #KEYS do
    names[at - 1] = LINE .. KEYS[at]
  end
  for _, line in ipairs(call('HMGET', TABLE, unpack(names))) do
    has_line = has_line or line
  end
end

-- How many requests have been granted here.
local granted = 0

-- The client says whether a `take` has only such requests. It keeps no head of a cluster's slots.
local other_head = head ~= known_head and head
local now = operation == 'take' and time[1] .. string.sub('00000' .. time[2], -6)
local is_usual = now
  and ARGV[2] ~= ''
  and find(head or '', '^1|[01]|')
  and not has_line
  and (not info or find(info, known_process, 1, true))
  and (not info or not other_head or find(head, known_process, 1, true))
  and (ARGV[4] == '' or is_below(now, ARGV[4]))

-- For new locks, it sends the end of an entry's text.
if is_usual and find(ARGV[5], '^lock') then
  local may_grant = find(head, '^1|1|') and is_below(stored_mark, now)
  for at = 4, #stored do
    may_grant = may_grant and not stored[at]
  end
  local tail, words = '\n- 0 - ' .. stored_mark .. ' ' .. now .. ' ' .. ARGV[2], { '', '' }
  for at = 2, may_grant and #KEYS or 0 do
    local key, holder = KEYS[at], ARGV[at + 4]
    if not call('SET', key, holder, 'NX', 'PX', ARGV[3]) then
      break
    end
    granted = at - 1
    words[2 * granted - 1], words[2 * granted] = key, holder .. tail
  end
  if granted > 0 then
    call('HSET', TABLE, unpack(words))
  end
  if granted == #KEYS - 1 then
    return { now + 0, stored_mark + 0, other_head or nil }
  end
elseif is_usual then
  -- For extensions, it sends the longest reliance. Each must find its plain key, and its keeper's entry, which has not
  -- ended. Locks that were granted together have the same text after their holders, and get the same again.
  local values, words, ttls = call('MGET', unpack(KEYS, 2)), {}, {}
  local reply, max, format = { now + 0, stored_mark + 0, other_head, false }, math.max, string.format
  local tail, ttl, fence, keeper, next_tail, left
  for at = 1, #KEYS - 1 do
    local text, holder = stored[at + 3] or '', ARGV[5 * at + 1]
    if values[at] ~= holder or find(text, holder, 1, true) ~= 1 then
      break
    end
    local own = string.sub(text, #holder + 1)
    if own ~= tail or ARGV[5 * at + 2] ~= ttl or ARGV[5 * at + 3] ~= fence or ARGV[5 * at + 4] ~= keeper then
      tail, ttl, fence, keeper = own, unpack(ARGV, 5 * at + 2, 5 * at + 4)
      local start, keeps, born, first, ends, relied, bound, known =
        string.match(tail, '^(\n(%S+) 0 %S+ (%d+) (%d+)) (%d+) (%d+) (%S+) (%S+)$')
      local age, lasts = keeps == keeper and reply[1] - first, ttl * 1000
      if not age or ends + 0 < age then
        break
      end
      ends, relied = max(ends, age + lasts), max(relied, age + math.min(lasts, ARGV[2]))
      known = fence + 0 > (known == '-' and 0 or first + known) and format('%.0f', fence - first) or known
      next_tail = format('%s %.0f %.0f %s %s', start, ends, relied, bound, known)
      left = ends == age + lasts and ttl or format('%.0f', math.ceil((ends - age) / 1000))
      local size = #reply
      reply[2], reply[size + 1], reply[size + 2], reply[size + 3] = max(reply[2], fence), at - 1, false, false
      reply[size + 4], reply[size + 5] = born + 0, 0
    end
    words[2 * at - 1], words[2 * at], ttls[at] = KEYS[at + 1], holder .. next_tail, left
  end
  if #ttls == #KEYS - 1 then
    -- T8
    call('HDEL', TABLE, '')
    for at = 1, #ttls do
      call('SET', KEYS[at + 1], values[at], 'PX', ttls[at])
    end
    call('HSET', TABLE, MARK, format('%.0f', reply[2]), unpack(words))
    return reply
  end
end

-- For `give`: the plain keys' values.
local values = is_release and call('MGET', unpack(KEYS, 2))
if values and not has_line then
  local are_own, ending = true, '\n' .. string.match(ARGV[3], '^%S+') .. ' 0 '
  for at = 2, #KEYS do
    local holder = ARGV[at + 2]
    are_own = are_own
      and values[at - 1] == holder
      and find(stored[at + 2] or '', holder .. ending, 1, true) == 1
    if are_own and time then
      local first, relied = string.match(stored[at + 2], '\n%S+ 0 %S+ %d+ (%d+) %S+ (%d*)')
      are_own = relied ~= '' and first + relied >= time[1] * 1e6 + time[2]
    end
  end
  if are_own then
    call('DEL', unpack(KEYS, 2))
    local fence = ARGV[2]
    call(
      'HSET',
      TABLE,
      MARK,
      is_below(stored_mark, fence) and fence or string.format('%.0f', stored_mark + 1)
    )
    call('HDEL', TABLE, unpack(KEYS, 2))
    return 0
  end
end
