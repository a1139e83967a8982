--[[
  The waiters of a key (Q1 to Q10), and the requests LEAVE and STAY.

  A queue is a sorted set. A waiter's score is the time in µs at which it began to wait, made odd for a
  reader and even for a writer (J5). A queue is only a hint, so all its commands use pcall: neither another
  program's value nor a rejected write may fail a request.

  Kernel: mutual exclusion (S1) depends on this file, which may delete or replace a reservation but never a
  lock (spec/audit.md).

  Takes  the modules store and readers
  Gives  the table at the end
]]

local store = load_module('store')

-- include wake.lua

local is_flag_renewed = false

-- Renews the expiry of a key's queue and, once in a call, the node's waiting flag.
local function renew(key)
  redis.pcall('PEXPIRE', key.queue_name, QUEUE_TTL_TEXT)
  if not is_flag_renewed then
    redis.pcall('SET', KEYS[2], '1', 'PX', QUEUE_TTL_TEXT)
    is_flag_renewed = true
  end
  values[2] = '1'
end

-- Returns the waiter for whose claim a key is reserved, and its score; nothing for any other value (Q9).
local function claimant_of(call, key)
  local holder, end_ms = store.holder_of(call, key.lock_at)
  if type(holder) == 'string' and not end_ms then
    return string.match(holder, '^([^#]*#[^#.]*%+%+)(%d+)$')
  end
end

-- Notifies the first waiter of a free key, and returns whether there was one (Q3, Q9).
local function offer(call, key)
  local is_notified, reservation, reserved_ms = hand_on(key.name, key.queue_name, KEYS[2], call.now_us)
  -- A lock that has ended stays, since its end counts as a fence (N4).
  if reservation and not values[key.lock_at] then
    store.set(call, key.lock_at, reservation, reserved_ms)
  end
  return is_notified
end

--[[
  Takes a waiter out of one queue (Q4).

  Input   the call; a key; the waiter
  Output  whether another waiter was notified
]]
local function leave_queue(call, key, waiter)
  local was_queued = redis.pcall('ZREM', key.queue_name, waiter) == 1
  local holder = store.holder_of(call, key.lock_at)

  -- The key was reserved for this waiter (J7, Q9).
  if (holder == waiter or claimant_of(call, key) == waiter) and redis.pcall('DEL', key.name) == 1 then
    values[key.lock_at] = false
    return offer(call, key)
  end
  -- The waiter may have kept readers from joining (J5).
  if holder == READERS and was_queued then
    return (wake(key.name, key.queue_name, true))
  end
  -- A waiter that is no longer queued may have been notified, and passes that on (Q4).
  if not holder and not was_queued then
    return offer(call, key)
  end
  return false
end

-- Returns the score of a request's waiter in a key's queue (J5).
local function score_in(key, since_us)
  return since_us - since_us % 2 + (key.is_shared and 1 or 0)
end

-- Adds a waiter to a key's queue, and returns its rank from 0, or nil if it couldn't join (Q1).
local function enqueue(key, waiter, score)
  local name = key.queue_name
  local length = tonumber(redis.pcall('ZCARD', name))
  if not length or length >= QUEUE_LENGTH_MAX then
    return nil
  end
  if tonumber(redis.pcall('ZADD', name, store.integer_text(score), waiter)) then
    renew(key)
    return tonumber(redis.pcall('ZRANK', name, waiter))
  end
end

-- Returns whether a key is reserved for this waiter, or for one that began to wait later (Q9).
local function is_reserved_from(call, key, waiter, since_us)
  local claimant, score = claimant_of(call, key)
  return claimant and waiter and (claimant == waiter or score_in(key, since_us) < score + 0)
end

--[[
  Whether a key is reserved, but counts as free for an acquire (Q9). A reader's reservation admits other
  readers, unless a writer waits before them (J5).

  Input   the call; a key; the fields of acquire.lua with these names
]]
local function yields(call, key, waiter, since_us)
  if is_reserved_from(call, key, waiter, since_us) then
    return true
  end
  local _, score = claimant_of(call, key)
  local is_among_readers = key.is_shared and score and score % 2 == 1
  return is_among_readers and not load_module('readers').is_behind_writer(key, waiter, since_us)
end

-- A waiter whose reservation another one takes gets its place in the queue back (Q9).
local function put_back(key, waiter, claimant, score)
  if claimant and claimant ~= waiter then
    enqueue(key, claimant, score + 0)
  end
end

--[[
  A refused waiter that has a claim joins the queues of its keys, and reserves those that no other client
  holds (Q9). A free key goes to the first waiter instead, if that is another one.

  Input   the call; the request's keys; the fields of acquire.lua with these names; a key to leave out
  Output  nothing
]]
local function claim(call, keys, waiter, since_us, held_key)
  for _, key in ipairs(keys) do
    local score = score_in(key, since_us)
    local reservation, reserved_ms = reservation_for(waiter, score)
    local rank = reservation and key ~= held_key and enqueue(key, waiter, score)
    if rank and rank > 0 and not values[key.lock_at] then
      offer(call, key)
    elseif
      rank
      and (not values[key.lock_at] or is_reserved_from(call, key, waiter, since_us))
      and may_reserve(key.queue_name, KEYS[2], call.now_us, score)
    then
      put_back(key, waiter, claimant_of(call, key))
      store.set(call, key.lock_at, reservation, reserved_ms)
    end
  end
end

--[[
  Queues the waiter of a refused acquire (Q1).

  Input   the call; the request's keys; the one that is held; the fields of acquire.lua with these names
  Output  the waiter's rank from 0, or nil if it couldn't join
]]
local function join(call, keys, held_key, waiter, since_us, leaves_others)
  local rank = enqueue(held_key, waiter, score_in(held_key, since_us))
  if leaves_others == '1' then
    for _, key in ipairs(keys) do
      if key ~= held_key then
        leave_queue(call, key, waiter)
      end
    end
  elseif keys[2] then
    claim(call, keys, waiter, since_us, held_key)
  end
  return rank
end

-- Takes a waiter that has its lock out of the queues of the keys (Q2).
local function remove(keys, waiter)
  for _, key in ipairs(keys) do
    redis.pcall('ZREM', key.queue_name, waiter)
  end
end

-- Returns the number of waiters in the longest queue of the keys (Q7).
local function longest(keys)
  local length = 0
  for _, key in ipairs(keys) do
    local count = tonumber(redis.pcall('ZCARD', key.queue_name)) or 0
    if count > 0 and tonumber(redis.pcall('ZRANK', key.queue_name, OPEN_TIME)) then
      count = count - 1
    end
    length = math.max(length, count)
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
  local holder, end_ms = store.holder_of(call, key.lock_at)
  if not holder or holder == waiter or claimant_of(call, key) == waiter then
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

  renew(key)
  return STATUS.granted
end

return {
  wake = wake,
  hand_on = hand_on,
  join = join,
  yields = yields,
  claimant_of = claimant_of,
  put_back = put_back,
  claim = claim,
  remove = remove,
  longest = longest,
  leave = leave,
  stay = stay,
}
