--[[
  INSPECT reads keys, and writes nothing.

  Kernel: mutual exclusion (S1) depends on this file, by which a client verifies or adopts a lock
  (spec/audit.md).

  KEYS   1   the marker
         2…  three for each key: its lock, its record, and its readers
  ARGV   none
  Reply  { the node's time in µs, the marker, then for each key
           { its lock, the lock's PTTL, its record, { reader, end in ms, … } } }
]]

-- include now.lua
-- include integer-text.lua
-- include other-type.lua

--[[
  Input   the Redis key of a set of readers (readers.lua); the node's time
  Output  the readers that haven't ended, each followed by its end; none if the set is of another type
]]
local function read_readers(readers_name, now_us)
  local count = redis.pcall('ZCOUNT', readers_name, integer_text(math.floor(now_us / 1000)), '+inf')
  if type(count) ~= 'number' or count == 0 then
    return {}
  end
  local readers = redis.pcall('ZRANGE', readers_name, integer_text(-count), -1, 'WITHSCORES')
  return readers.err and {} or readers
end

local now_us = read_time_us()
local reply = { now_us, redis.call('MGET', KEYS[1])[1] }
for index = 2, #KEYS, 3 do
  local lock = lock_of(KEYS[index], redis.call('MGET', KEYS[index])[1])
  local readers = lock == READERS and read_readers(KEYS[index + 2], now_us) or {}
  local lock_ttl_ms = redis.call('PTTL', KEYS[index])
  local record = redis.call('GET', KEYS[index + 1])
  reply[#reply + 1] = { lock, lock_ttl_ms, record, readers }
end
return reply
