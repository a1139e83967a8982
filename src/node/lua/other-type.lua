--[[
  A key of another type is another library's lock (N6). Redisson keeps a hash, and Symfony a sorted set.

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  Takes  nothing
  Gives  lock_of
]]

-- A table equals no argument, so no request can release, extend or take over such a lock. Redis replies
-- with its text.
local other_type = { ok = OTHER_TYPE }

--[[
  Input   the Redis key of a lock; its value by MGET, which shows a key of another type as absent
  Output  the lock's value, or false if the key doesn't exist
]]
local function lock_of(name, value)
  return value or (redis.call('PTTL', name) ~= -2 and other_type)
end
