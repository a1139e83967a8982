--[[
  The readers of a shared key (J1 to J6). While they hold it, its lock is the constant READERS, and its
  record has the largest fence and the latest end of all. Each is a member of the key's sorted set:

    member             score
    a reader           its end in ms (J3)
    a released reader  minus its proposal: its tombstone (J4)
    ''                 minus the bound, which a reader's proposal must exceed (J2)

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  the modules store and queue
  Gives  the table at the end
]]

local store = load_module('store')
local integer_text = store.integer_text

-- How long Redis keeps a record, and a lock, after the lock's end (N10).
local fence_ttl_ms = ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs]
local linger_ms = ARGV[CALL.lockTtlMs] - ARGV[CALL.ttlMs]

-- Returns a member's score as text; false if it is absent; an error table if the set is of another type.
local function score_of(key, member)
  return redis.pcall('ZSCORE', key.readers_name, member)
end

-- Returns the latest end of a key's readers in ms, or a negative number if no reader is left.
local function last_end_of(key)
  local score = redis.call('ZRANGE', key.readers_name, -1, -1, 'WITHSCORES')[2]
  return (score or -1) + 0
end

-- Returns the bound in the set, if there is one (J2). It counts only while the record names the readers.
local function stored_bound_of(key)
  if string.match(values[key.record_at] or '', '^%d+ %d+ (.*)$') ~= READERS then
    return nil
  end
  local score = tonumber(score_of(key, ''))
  return score and -score
end

-- Returns the fence that a reader's proposal must exceed; nil if the record is another program's (J2).
local function bound_of(call, key)
  local fence = store.fence_of(values[key.record_at])
  local stored_bound = stored_bound_of(key)
  if stored_bound then
    return math.min(stored_bound, fence)
  end
  local holder, end_ms = store.holder_of(call, key.lock_at)
  if end_ms and not holder then
    -- The lock ended without a release, so its end counts as a fence (N4).
    return math.max(fence, end_ms * 1000)
  end
  return fence
end

-- Returns whether a writer that still listens began to wait before the reader did (J5).
local function is_behind_writer(key, waiter, since_us)
  if not values[2] then
    return false
  end
  -- A reader that hasn't waited yet arrives now.
  since_us = since_us or ARGV[CALL.tauUs]
  local entries = redis.pcall('ZRANGE', key.queue_name, 0, WRITERS_SOUGHT - 1, 'WITHSCORES')
  for index = 1, #entries, 2 do
    local other_waiter, score = entries[index], entries[index + 1]
    if score - since_us >= 0 then
      return false
    end
    local is_writer = score % 2 == 0
    if is_writer and other_waiter ~= waiter then
      local subscribers = redis.pcall('PUBSUB', 'NUMSUB', NOTICE_CHANNEL .. other_waiter)
      if subscribers.err or subscribers[2] ~= 0 then
        return true
      end
    end
  end
  return false
end

--[[
  Writes the lock and the record that stand for all readers (J1, J3). They end with the last one.

  Input   the call; a key; its fence, or nil to leave another program's record alone
  Output  nothing
]]
local function write_lock_and_record(call, key, fence)
  local end_ms = last_end_of(key)
  local remaining_ms = end_ms - call.now_ms
  local lock_ttl_ms = math.max(1, remaining_ms + linger_ms)
  -- The last end may be long past while the fence is recent.
  local record_ttl = integer_text(math.max(lock_ttl_ms, math.max(0, remaining_ms) + fence_ttl_ms))

  store.set(call, key.lock_at, READERS, integer_text(lock_ttl_ms))
  if fence then
    store.set(
      call,
      key.record_at,
      integer_text(fence) .. ' ' .. integer_text(end_ms) .. ' ' .. READERS,
      record_ttl
    )
  end
  redis.call('PEXPIRE', key.readers_name, record_ttl)
end

-- Returns whether the holder is a reader of the key, and hasn't ended (J3).
local function has(call, key, holder)
  local end_ms = store.holder_of(call, key.lock_at) == READERS and tonumber(score_of(key, holder))
  return end_ms and end_ms >= call.now_ms
end

--[[
  A shared key as a reader's acquire sees it (J1, J2).

  Input   the call; a key; the fields of acquire.lua with these names
  Output  the holder that is in its way, which is the reader itself if the node knows it, or false;
          the bound, which stands for the fence; whether this request was granted before.
          Nothing if the set is of another type.
]]
local function view(call, key, holder, proposal, waiter, since_us)
  local score = score_of(key, holder)
  if type(score) == 'table' then
    return nil
  end
  local bound = bound_of(call, key)

  -- A duplicate (N5).
  if score and has(call, key, holder) then
    return holder, bound, true
  end
  -- The release came first (J4).
  if score and score + 0 < 0 then
    return holder, math.max(bound, proposal), false
  end
  -- A reader may join other readers, unless a writer waits (J1, J5).
  local key_holder = store.holder_of(call, key.lock_at)
  if key_holder == READERS and score_of(key, '') and not is_behind_writer(key, waiter, since_us) then
    return false, bound, false
  end
  return key_holder, bound, false
end

--[[
  Prepares the set for a first reader (J2, J3). It stores the bound, and drops readers from before the last
  writer.

  Input   the call; a key
  Output  an error message if the write failed
]]
local function open(call, key)
  local stored_bound = stored_bound_of(key)
  local has_readers = values[key.lock_at] == READERS
  if has_readers and stored_bound then
    return nil
  end

  -- If another program overwrote the record, now + B covers every fence.
  local bound = stored_bound or bound_of(call, key) or call.proposal_max
  local score = integer_text(-math.max(1, bound))
  -- ZADD comes first, so that maxmemory rejects the request.
  local result = redis.pcall('ZADD', key.readers_name, score, '')
  if type(result) == 'table' then
    return result.err
  end
  redis.call('PEXPIRE', key.readers_name, integer_text(fence_ttl_ms + linger_ms))

  -- The bound covers the tombstones below it.
  redis.call('ZREMRANGEBYSCORE', key.readers_name, '(' .. score, '(0')
  if not has_readers then
    redis.call('ZREMRANGEBYSCORE', key.readers_name, 0, '+inf')
  end
end

-- Opens each shared key of a request. Returns an error message, at the first write that fails.
local function open_all(call, keys)
  for _, key in ipairs(keys) do
    local failure = key.is_shared and open(call, key)
    if failure then
      return failure
    end
  end
end

--[[
  Adds a reader to each shared key of a request, and raises the key's fence to its proposal (J2, J3).

  Input   the call; the keys, which are open; the fields of acquire.lua with these names
  Output  an error message, at the first write that fails
]]
local function add_to_all(call, keys, holder, proposal, ttl_ms)
  local end_text = integer_text(call.now_ms + (ttl_ms or ARGV[CALL.ttlMs]))
  for _, key in ipairs(keys) do
    if key.is_shared then
      local result = redis.pcall('ZADD', key.readers_name, end_text, holder)
      if type(result) == 'table' then
        return result.err
      end
      -- A reader that has ended is kept as long as a lock would be (N10).
      redis.call('ZREMRANGEBYSCORE', key.readers_name, 0, '(' .. integer_text(call.now_ms - linger_ms))
      write_lock_and_record(call, key, math.max(store.fence_of(values[key.record_at]), proposal))
    end
  end
end

--[[
  Moves a reader's end, but never to an earlier time (E3). A writer becomes the first reader (J6).

  Input   the call; a key that the holder has; the holder; the ttl
  Output  nothing
]]
local function extend(call, key, holder, ttl_ms)
  local was_writer = values[key.lock_at] == holder
  local old_end_ms
  if was_writer then
    local _, recorded_end_ms = store.holder_of(call, key.lock_at)
    old_end_ms = recorded_end_ms or 0
    open(call, key)
  else
    old_end_ms = score_of(key, holder) + 0
  end

  redis.call('ZADD', key.readers_name, integer_text(math.max(call.now_ms + ttl_ms, old_end_ms)), holder)
  write_lock_and_record(call, key, store.fence_of(values[key.record_at]))
  if was_writer and values[2] then
    load_module('queue').wake(key.name, key.queue_name, true)
  end
end

--[[
  Removes a reader (J3). The last one frees the key.

  Input   the call; a key; the holder
  Output  whether the holder was a reader
]]
local function remove(call, key, holder)
  local end_ms = values[key.lock_at] == READERS and tonumber(score_of(key, holder))
  if not end_ms or end_ms < 0 then
    return false
  end
  redis.call('ZREM', key.readers_name, holder)
  if last_end_of(key) < 0 then
    store.free_lock(call, key.lock_at)
  else
    write_lock_and_record(call, key, store.fence_of(values[key.record_at]))
  end
  return true
end

-- Raises the bound, given as its score, and drops the tombstones that it then covers (J4).
local function raise_bound(key, score)
  redis.call('ZREMRANGEBYSCORE', key.readers_name, '(' .. score, '(0')
  redis.call('ZADD', key.readers_name, score, '')
end

--[[
  Keeps a released reader's tombstone, so that its late acquire is refused (J4).

  Input   the call; a key; the holder; its tombstone
  Output  false if the server rejected the write
]]
local function note_released(call, key, holder, tombstone)
  local bound = stored_bound_of(key)
  -- The key's fence or the bound refuses that acquire already, or the reader has its tombstone.
  if not bound or tombstone <= bound or (score_of(key, holder) or 0) + 0 < 0 then
    return true
  end

  -- At maxmemory, a DEL lets the ZADD pass (R1).
  store.delete_freed(call)
  if type(redis.pcall('ZADD', key.readers_name, integer_text(-tombstone), holder)) == 'table' then
    return false
  end

  -- Two limits keep the set small: the age of its tombstones, and their number.
  if bound < call.now_us - 2 * RELEASED_KEPT_US then
    raise_bound(
      key,
      integer_text(-math.min(call.now_us - RELEASED_KEPT_US, store.fence_of(values[key.record_at])))
    )
  end
  if redis.call('ZCOUNT', key.readers_name, '-inf', '(0') > RELEASED_MAX + 1 then
    local middle = math.floor(RELEASED_MAX / 2)
    raise_bound(key, redis.call('ZRANGE', key.readers_name, middle, middle, 'WITHSCORES')[2])
  end
  return true
end

return {
  has = has,
  is_behind_writer = is_behind_writer,
  view = view,
  open_all = open_all,
  add_to_all = add_to_all,
  extend = extend,
  remove = remove,
  note_released = note_released,
}
