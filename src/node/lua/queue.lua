--[[
  The waiters of a key (Q1 to Q7), and the requests LEAVE and STAY.

  A queue is a sorted set. A waiter's score is the time in µs at which it began to wait, made odd for a
  reader and even for a writer (J5). A queue is only a hint, so all its commands use pcall: neither another
  program's value nor a rejected write may fail a request.

  Kernel: S1 hangs on this file, which may delete a reservation but never a lock (docs/audit.md).

  Takes  the module store
  Gives  the table at the end
]]

local store = load_module('store')

-- include wake.lua

local is_flag_renewed = false

-- Renews the expiry of a key's queue and, once in a call, the node's waiting flag.
local function renew(call, key)
  redis.pcall('PEXPIRE', key.queue_name, QUEUE_TTL_TEXT)
  if not is_flag_renewed then
    redis.pcall('SET', KEYS[2], '1', 'PX', QUEUE_TTL_TEXT)
    is_flag_renewed = true
  end
  call.has_waiters = true
end

--[[
  Q4: takes a waiter out of one queue.

  Input   the call; a key; the waiter
  Output  whether another waiter was notified
]]
local function leave_queue(call, key, waiter)
  local was_queued = redis.pcall('ZREM', key.queue_name, waiter) == 1
  local holder = store.holder_of(call, key)

  -- J7: the key was reserved for this waiter.
  if holder == waiter and redis.pcall('DEL', key.name) == 1 then
    key.lock = false
    holder = false
  end
  -- J5: the waiter may have kept readers from joining.
  if holder == READERS and was_queued then
    return wake(key.name, key.queue_name, true)
  end
  -- Q4: a waiter that is no longer queued may have been notified, and passes that on.
  if not holder and not was_queued then
    return wake(key.name, key.queue_name)
  end
  return false
end

--[[
  Q1: queues the waiter of a refused acquire.

  Input   the call; the request's keys; the one that is held; the fields of acquire.lua with these names
  Output  the waiter's rank from 0, or nil if it couldn't join
]]
local function join(call, keys, held_key, waiter, since_us, leaves_others)
  local queue_name = held_key.queue_name
  local score = store.integer_text(since_us - since_us % 2 + (held_key.is_shared and 1 or 0))
  local length = tonumber(redis.pcall('ZCARD', queue_name))
  local rank
  if length and length < QUEUE_LENGTH_MAX and tonumber(redis.pcall('ZADD', queue_name, score, waiter)) then
    renew(call, held_key)
    rank = tonumber(redis.pcall('ZRANK', queue_name, waiter))
  end

  if leaves_others == '1' then
    for _, key in ipairs(keys) do
      if key ~= held_key then
        leave_queue(call, key, waiter)
      end
    end
  end
  return rank
end

-- Q2: takes a waiter that has its lock out of the queues of the keys.
local function remove(keys, waiter)
  for _, key in ipairs(keys) do
    redis.pcall('ZREM', key.queue_name, waiter)
  end
end

-- Q7: returns the length of the longest queue of the keys.
local function longest(keys)
  local length = 0
  for _, key in ipairs(keys) do
    length = math.max(length, tonumber(redis.pcall('ZCARD', key.queue_name)) or 0)
  end
  return length
end

--[[
  LEAVE (Q4).

  Input   the call; the keys; the request's only field
  Output  the status `notified` if another waiter was notified, or else `granted`
]]
local function leave(call, keys, waiter)
  local status = STATUS.granted
  for position = 1, #keys do
    if leave_queue(call, keys[position], waiter) then
      status = STATUS.notified
    end
  end
  return status
end

--[[
  STAY (Q5): renews a waiter's place. With a score, a waiter that has no place joins.

  Input   the call; the request's only key; its fields
  Output  the status `granted` if the waiter is queued behind another holder,
          or else `missing` with the detail { 0, the holder or false }
]]
local function stay(call, key, waiter, score)
  local holder, end_ms = store.holder_of(call, key)
  if not holder or holder == waiter then
    return STATUS.missing, { 0, holder }
  end

  -- A lock without a recorded end is another library's, whose release notifies no waiter.
  local added = score and end_ms and redis.pcall('ZADD', key.queue_name, 'NX', score, waiter)
  local is_queued = added == 0 or added == 1 or tonumber(redis.pcall('ZSCORE', key.queue_name, waiter))
  if added == 1 and (tonumber(redis.pcall('ZCARD', key.queue_name)) or 0) > QUEUE_LENGTH_MAX then
    is_queued = redis.pcall('ZREM', key.queue_name, waiter) ~= 1
  end
  if not is_queued then
    return STATUS.missing, { 0, holder }
  end

  renew(call, key)
  return STATUS.granted
end

return {
  wake = wake,
  join = join,
  remove = remove,
  longest = longest,
  leave = leave,
  stay = stay,
}
