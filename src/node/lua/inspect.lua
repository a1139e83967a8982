-- INSPECT reads keys and writes nothing.
--
-- KEYS   marker; lock, fence and readers of every key
-- Reply  {now in µs, marker, for every key {lock, pttl, record, {reader, end, …}}}

-- include now.lua
local reply = {now, redis.call('MGET', KEYS[1])[1]}
-- GET fails on a key of another type; MGET would report it as free.
for i = 2, #KEYS, 3 do
  local lock, readers, present = redis.call('GET', KEYS[i]), {}, 0
  if lock == READERS then present = redis.pcall('ZCOUNT', KEYS[i + 2], string.format('%.0f', math.floor(now / 1000)), '+inf') end
  if type(present) == 'number' and present > 0 then readers = redis.pcall('ZRANGE', KEYS[i + 2], string.format('-%.0f', present), -1, 'WITHSCORES') end
  reply[#reply + 1] = {lock, redis.call('PTTL', KEYS[i]), redis.call('GET', KEYS[i + 1]), readers.err and {} or readers}
end
return reply
