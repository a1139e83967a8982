-- Most calls have only exclusive locks on one key each, and nobody waits. No further rule applies to them, so they end
-- here: creating the functions of the later files would take longer than such a call. They compare and join numbers as
-- texts, since converting them would cost a tenth more.

local function is_below(digits, other)
  return #digits < #other or (#digits == #other and digits < other)
end

-- How many requests have been granted here.
local granted = 0

-- For such locks, the client sends the end of an entry's text.
if operation == 'take' and ARGV[2] ~= '' and head and not stored[3] then
  local ttl, deadline = ARGV[3], ARGV[4]
  local now = time[1] .. string.sub('00000' .. time[2], -6)
  -- A client keeps no head of a cluster's slots.
  local other_head = head ~= known_head and head
  local may_grant = find(head, '^1|1|')
    and (not info or find(info, known_process, 1, true))
    and (not info or not other_head or find(head, known_process, 1, true))
    and (deadline == '' or is_below(now, deadline))
    and is_below(stored_mark, now)
  for at = 4, #stored do
    may_grant = may_grant and not stored[at]
  end
  local tail, words = '\n- 0 - ' .. stored_mark .. ' ' .. now .. ' ' .. ARGV[2], { '', '' }
  for at = 2, may_grant and #KEYS or 0 do
    local key, holder = KEYS[at], ARGV[at + 4]
    if not call('SET', key, holder, 'NX', 'PX', ttl) then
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
end

-- For `give`: the plain keys' values.
local values = is_release and call('MGET', unpack(KEYS, 2))
if values and not stored[3] then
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
