--[[
  SPENT returns the oldest keys in the list of records, if they are due. The client passes them to FORGET
  (N11). They move to the end of the list, so other clients get other keys, and none is lost with its client.

  KEYS   1  the list (record-list.lua)
  ARGV   1  τ in µs: the client's estimate of the node's time
         2  the number of keys for which there is room
         3  the age in µs at which a key is due while there is room
         4  the age in µs at which the keys beyond that number are due
  Reply  { 1 if room is short or else 0, the time of the last due key or 0, the due keys }
]]

-- include now.lua
-- include integer-text.lua
-- include record-list.lua

local list_name = KEYS[1]

-- Returns the number of keys listed before a time. The minimal ACL user has no ZCOUNT, so this takes the
-- rank of a name that no lock can have.
local function count_before(time_us)
  -- ZREM comes first, so that this works at maxmemory.
  redis.call('ZREM', list_name, list_name)
  redis.call('ZADD', list_name, integer_text(time_us), list_name)
  local count = redis.call('ZRANK', list_name, list_name)
  redis.call('ZREM', list_name, list_name)
  return count
end

-- A node whose own clock is ahead would otherwise find every key due.
local now_us = math.min(read_time_us(), ARGV[1] + 0)
-- include effects.lua

local excess = redis.call('ZCARD', list_name) - ARGV[2]
local is_short = excess > 0
local due_count = is_short and math.min(excess, count_before(now_us - ARGV[4]))
  or count_before(now_us - ARGV[3])

local names, last_time = {}, 0
if due_count > 0 then
  local entries = redis.call('ZPOPMIN', list_name, integer_text(math.min(due_count, DUE_KEYS_MAX)))
  for index = 1, #entries, 2 do
    names[#names + 1] = entries[index]
  end
  last_time = entries[#entries]
  add_to_list(list_name, names, integer_text(now_us))
end
return { is_short and 1 or 0, last_time, names }
