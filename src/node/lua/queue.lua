-- The waiters of a key (Q1 to Q7): a sorted set by arrival time, odd for readers and even for writers.
-- A queue is only a hint, so its commands use pcall: neither a foreign value nor a rejected write may fail a request.
-- include wake.lua
local function queue_of(i) return keys[i == first and queues or queues + math.floor((i - first) / 2)] end
local is_flagged = false
local function renew(queue)
  try('PEXPIRE', queue, '' .. QUEUE_TTL_MS)
  if not is_flagged then try('SET', keys[2], '1', 'PX', '' .. QUEUE_TTL_MS) end
  is_flagged, values[2] = true, true
end
-- Q4: a waiter that is no longer queued may have been notified, and passes that on. J5: a writer that leaves unblocks readers.
local function leave(i, waiter)
  local was_queued, lock = try('ZREM', queue_of(i), waiter) == 1, holder_of(i)
  if lock == waiter and try('DEL', keys[i]) == 1 then lock, values[i] = false, false end -- J7
  if lock == READERS and was_queued then return wake(keys[i], queue_of(i), true) end
  return not lock and not was_queued and wake(keys[i], queue_of(i))
end
module = {}
function module.wake(i, only_readers) return wake(keys[i], queue_of(i), only_readers) end
function module.remove(waiter)
  for i = first, last, 2 do try('ZREM', queue_of(i), waiter) end
end
function module.longest()
  local longest = 0
  for i = first, last, 2 do longest = math.max(longest, tonumber(try('ZCARD', queue_of(i))) or 0) end
  return longest
end
-- Q1. Returns the waiter's rank, or nil if it could not join.
function module.join(held, waiter, since, leaves_others)
  local queue, rank = queue_of(held), nil
  local size, score = tonumber(try('ZCARD', queue)), whole(since - since % 2 + (shared[held] and 1 or 0))
  if size and size < QUEUE_LENGTH_MAX and tonumber(try('ZADD', queue, score, waiter)) then
    renew(queue)
    rank = tonumber(try('ZRANK', queue, waiter))
  end
  for i = first, last, 2 do if leaves_others == '1' and i ~= held then leave(i, waiter) end end
  return rank
end
-- LEAVE (Q4). Returns  granted · notified
function module.leave(waiter)
  local notified = false
  for i = first, last, 2 do notified = leave(i, waiter) or notified end
  return notified and STATUS.notified or STATUS.granted
end
-- STAY (Q5). Returns  granted, if the waiter is queued behind another holder · missing, {0, holder}
function module.stay(waiter, since)
  local queue, lock, is_recorded = keys[queues], holder_of(first)
  if not lock or lock == waiter then return STATUS.missing, {0, lock} end
  local added = since and is_recorded and try('ZADD', queue, 'NX', since, waiter)
  local is_queued = added == 0 or added == 1 or tonumber(try('ZSCORE', queue, waiter))
  if added == 1 and (tonumber(try('ZCARD', queue)) or 0) > QUEUE_LENGTH_MAX then
    is_queued = try('ZREM', queue, waiter) ~= 1
  end
  if not is_queued then return STATUS.missing, {0, lock} end
  renew(queue)
  return STATUS.granted
end
