--[[
  The list of a node's records, a sorted set (N11). It only proposes keys to FORGET, so a failed write to it
  fails no request.

    an entry   the lock names that one call listed. Its score is their last known use in µs, with the last
               three digits replaced by the number of names after the first.
    the tally  the member LIST_TALLY. Its score is minus the sum of those numbers, so it sorts first.

  So the number of keys is that of the entries plus the tally. upkeep-codec.ts reads an entry's names.

  Kernel: mutual exclusion (S1) depends on this file only in that it must write nothing but the list
  (spec/audit.md).

  Takes  nothing
  Gives  add_to_list
]]

--[[
  Input   the Redis key of the list; lock names, which it overwrites; their time in µs, as text
  Output  nothing
]]
local function add_to_list(list_name, names, time_text)
  if string.find(names[2] and table.concat(names) or names[1], '|') then
    -- include list-entry.lua
    for position = 1, #names do
      names[position] = escaped(names[position])
    end
  end
  local ms_text = string.sub(time_text, 1, -4)
  for first = 1, #names, ENTRY_NAMES_MAX do
    local last = names[first + ENTRY_NAMES_MAX] and first + ENTRY_NAMES_MAX - 1 or #names
    local entry, further_text = names[first], '000'
    if last > first then
      entry, further_text =
        table.concat(names, NAME_SEPARATOR, first, last), string.format('%03d', last - first)
    end
    local added_count = redis.pcall('ZADD', list_name, ms_text .. further_text, entry)
    if added_count == 1 and last > first then
      redis.pcall('ZADD', list_name, 'INCR', '-' .. further_text, LIST_TALLY)
    end
  end
  redis.pcall('PEXPIRE', list_name, LIST_TTL_TEXT)
end
