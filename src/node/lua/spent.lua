-- SPENT queues the names of released keys, and returns the oldest entry once it is due (N11).
--
-- KEYS   spent
-- ARGV   the new names as one text, or empty; the age in µs at which an entry is due
-- Reply  {time of the entry in µs, its names}, or {}

-- include now.lua
-- include effects.lua
-- ZPOPMIN comes first, so that this works at maxmemory.
local names, at = unpack(redis.call('ZPOPMIN', KEYS[1]))
if ARGV[1] ~= '' then redis.call('ZADD', KEYS[1], string.format('%.0f', now), ARGV[1]) end
local is_due = names and (at + ARGV[2] <= now or redis.call('ZCARD', KEYS[1]) >= SPENT_MAX)
if names and not is_due then redis.call('ZADD', KEYS[1], at, names) end
redis.call('PEXPIRE', KEYS[1], QUARANTINE_TTL_MS_MAX)
return is_due and {at, names} or {}
