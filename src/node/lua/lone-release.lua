-- Fast path: a call with one release, whose record is the tombstone already (R1, R2).
-- Saves 30 % of the server's work for an acquire and release (`npm run bench:profile -- --instructions`).
--
-- KEYS   waiting, lock, fence, queue
-- ARGV   holder, proposal
-- Reply  1: released · 2: released, and a waiter notified · 0: nothing changed, send a regular call
if not ARGV[3] then
  local values, proposal = redis.call('MGET', KEYS[1], KEYS[2], KEYS[3]), ARGV[2]
  if values[2] ~= ARGV[1] then return 0 end
  local fence = string.sub(values[3] or '', 1, FENCE_DIGITS)
  if fence ~= proposal and (tonumber(fence) or 0) < proposal + 0 then return 0 end
  redis.call('DEL', KEYS[2])
  if not values[1] then return 1 end
  -- include wake.lua
  return wake(KEYS[2], KEYS[4]) and 2 or 1
end
