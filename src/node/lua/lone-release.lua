--[[
  The short form of a call of VOTE: one release of one exclusive key, which needs no tombstone. It leaves out the
  13 arguments of a regular call, and reads the time only if there are waiters. That takes 60% less of the
  server's instructions (benchmarks/costs.md). Any other case is left to release.lua.

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  KEYS   1  the waiting flag
         2  the lock
         3  its record
         4  its queue
         5  in a cluster, the slot's ledger (D5)
  ARGV   1  the holder
         2  the proposal
  Reply  1  released
         2  released, and a waiter was notified
         0  nothing has changed: the client must send a regular call

  Takes  nothing
  Gives  the script's reply
]]

local lock_name = KEYS[2]
local holder = ARGV[1]
local proposal = ARGV[2]

local values = redis.call('MGET', KEYS[1], lock_name, KEYS[3])
local has_waiters = values[1]

-- include tombstone.lua
if values[2] ~= holder or not has_tombstone(values[3], proposal) then
  return 0
end

local released_mark
local stored_mark = KEYS[5] and tonumber(redis.pcall('ZSCORE', KEYS[5], lock_name))
if stored_mark then
  -- include mark.lua
  if stored_mark ~= mark_of(holder, values[3]) then
    return 0
  end
  released_mark = string.match(values[3], '^%d+')
end

-- include effects.lua
redis.call('DEL', lock_name)
if released_mark then
  redis.call('ZADD', KEYS[5], released_mark, lock_name)
end
if not has_waiters then
  return 1
end

-- include now.lua
-- include wake.lua
-- Notifies the first waiter (Q3).
local is_notified, reservation, reserved_ms = hand_on(lock_name, KEYS[4], KEYS[1], read_time_us(), proposal)
if reservation then
  redis.pcall('SET', lock_name, reservation, 'PX', reserved_ms, 'NX') -- Keeps the key for that waiter (Q9).
end
return is_notified and 2 or 1
