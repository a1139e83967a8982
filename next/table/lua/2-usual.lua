-- Most calls have only exclusive locks on one key each, and nobody waits. No further rule applies to them, so they end
-- here: creating the functions of the later files would take longer than such a call.

-- How many requests have been granted here.
local granted = 0

-- For such locks, the client sends the end of an entry's text, so that the server converts no number.
local are_usual = used == '1' and ARGV[5] ~= '' and head == ARGV[2]
if are_usual and not refusal and not waiting and mark < now then
  local are_free = true
  for at = 4, #stored do
    are_free = are_free and not stored[at]
  end
  local ttl, words = ARGV[6], {}
  local tail = format('\n- 0 - %s %s%06d %s', stored[2] or 0, time[1], time[2], ARGV[5])
  for at = 2, are_free and #KEYS or 0 do
    local key, holder = KEYS[at], ARGV[at + 6]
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
    return { now, mark }
  end
end

-- For `give`: the plain keys' values.
local values = is_release and call('MGET', unpack(KEYS, 2))
if values and not waiting then
  local are_own, ending = true, '\n' .. ARGV[3] .. ' 0 '
  for at = 2, #KEYS do
    local holder, text = ARGV[at + 4], stored[at + 2] or ''
    local is_holders = values[at - 1] == holder and find(text, holder, 1, true) == 1
    are_own = are_own and is_holders and find(text, ending, #holder, true) == #holder + 1
  end
  if are_own then
    call('DEL', unpack(KEYS, 2))
    call('HSET', TABLE, MARK, ARGV[2] + 0 > mark and ARGV[2] or format('%.0f', mark + 1))
    call('HDEL', TABLE, unpack(KEYS, 2))
    return {}
  end
end
