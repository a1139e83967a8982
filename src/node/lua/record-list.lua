--[[
  The list of a node's records, a sorted set of lock names by their last known use in µs (N11). It only
  proposes keys to FORGET, so a failed write to it fails no request.

  Kernel: mutual exclusion (S1) depends on this file only in that it must write nothing but the list
  (docs/audit.md).

  Takes  nothing
  Gives  add_to_list
]]

--[[
  Input   the Redis key of the list; lock names; their time, as text
  Output  nothing
]]
local function add_to_list(list_name, names, time_text)
  local entries, count = {}, 0
  for position = 1, #names do
    entries[count + 1] = time_text
    entries[count + 2] = names[position]
    count = count + 2
    if count == UNPACK_MAX or position == #names then
      redis.pcall('ZADD', list_name, unpack(entries, 1, count))
      count = 0
    end
  end
  redis.pcall('PEXPIRE', list_name, LIST_TTL_TEXT)
end
