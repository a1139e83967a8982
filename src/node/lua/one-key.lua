--[[
  ONE_KEY extends or releases one Redis key of a lock (D6). While a hash slot is being moved, its keys may be on
  two servers, and a server runs no script that names an absent key beside another.

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  KEYS   1  a lock, a record or a set of readers
  ARGV   1  the step, one of those below
         2  the holder
         3  for an extension the ttl in ms, and for a release the proposal
         4  for an extension, the least Redis expiry of the key in ms
  Reply  1 if the key is the holder's, and the step is done; otherwise 0, and nothing has changed
]]

-- include now.lua
-- include integer-text.lua

local name, step, holder = KEYS[1], ARGV[1], ARGV[2]
local now_ms = math.floor(read_time_us() / 1000)
-- include effects.lua

-- Moves the key's Redis expiry, but never to an earlier time (E3). At maxmemory, it lets the next write pass.
local function prolong_record()
  local ttl_text = integer_text(math.max(redis.call('PTTL', name), ARGV[4] + 0))
  redis.call('PEXPIRE', name, ttl_text)
  return ttl_text
end

if step == 'extend reader' or step == 'release reader' then
  local end_ms = tonumber(redis.call('ZSCORE', name, holder))
  if not end_ms or end_ms < now_ms then
    return 0
  end
  if step == 'release reader' then
    -- Its score becomes its tombstone (J4). At maxmemory, ZREM lets the ZADD pass.
    redis.call('ZREM', name, holder)
    redis.call('ZADD', name, '-' .. ARGV[3], holder)
  else
    prolong_record()
    redis.call('ZADD', name, integer_text(math.max(end_ms, now_ms + ARGV[3])), holder)
  end
elseif step == 'extend lock' or step == 'release lock' then
  if redis.call('MGET', name)[1] ~= holder then
    return 0
  end
  if step == 'release lock' then
    return redis.call('DEL', name)
  end
  prolong_record()
else
  local fence_text, end_text, last_holder =
    string.match(redis.call('MGET', name)[1] or '', '^(%d+) (%d+) (.*)$')
  if last_holder ~= holder then
    return 0
  end
  -- The fence must be the whole tombstone already (R2).
  if step == 'check fence' then
    return fence_text + 0 >= ARGV[3] + 0 and 1 or 0
  end
  -- The lock hasn't ended (E1), and its end only moves later (E3).
  if end_text + 0 < now_ms then
    return 0
  end
  local record = fence_text .. ' ' .. integer_text(math.max(end_text + 0, now_ms + ARGV[3])) .. ' ' .. holder
  redis.call('SET', name, record, 'PX', prolong_record())
end
return 1
