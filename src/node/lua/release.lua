--[[
  RELEASE deletes the holder's locks (R1), and raises the fences so that a late acquire of the same attempt
  is refused (R2). It needs no admission.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Fields
    holder    v: the lock's value
    proposal  p: the proposal of the attempt, in µs
    is_quiet  present if no waiter is to be notified

  Status
    granted        released
    notified       released, and a waiter was notified
    owing          released, but the tombstone is incomplete: the client must repeat the request
    owingNotified  both

  Takes  the modules store, readers and queue
  Gives  release
]]

local store = load_module('store')

-- include tombstone.lua

--[[
  Raises a key's fence to the tombstone (R2).

  Input   the call; a key; the tombstone
  Output  whether the fence is at least the tombstone now
]]
local function raise_fence(call, key, tombstone)
  local fence = store.fence_of(values[key.record_at])
  if not fence then
    return false
  elseif fence >= tombstone then
    return true
  end

  local record = store.integer_text(tombstone)
  local record_ttl_ms = ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs]
  local _, end_ms = store.holder_of(call, key.lock_at)
  if end_ms then
    -- The record keeps naming another holder's lock, and outlives it (N10).
    local remaining_ms = math.max(0, end_ms - call.now_ms)
    record = record .. ' ' .. store.integer_text(end_ms) .. ' ' .. values[key.lock_at]
    record_ttl_ms = math.max(record_ttl_ms + remaining_ms, redis.call('PTTL', key.name))
  end
  local failure = store.set(call, key.record_at, record, store.integer_text(record_ttl_ms))
  return not failure
end

--[[
  Frees a key if it is the holder's, and notifies the first waiter (R1, Q3).

  Input   the call; a key; the request's holder, proposal and is_quiet
  Output  whether a waiter was notified
]]
local function release_key(call, key, holder, proposal, is_quiet)
  local was_writer = values[key.lock_at] == holder
  if was_writer then
    store.free_lock(call, key.lock_at)
  elseif not (key.is_shared and load_module('readers').remove(call, key, holder)) then
    return false
  end

  -- After a reader, other readers may still hold the key.
  local other_holder, end_ms = store.holder_of(call, key.lock_at)
  if is_quiet or not values[2] or other_holder then
    return false
  end
  local is_notified, reservation, reserved_ms, writer =
    load_module('queue').hand_on(key.name, key.queue_name, KEYS[2], call.now_us, proposal)
  -- After readers, a writer needs no claim, or new readers could keep overtaking it (J7).
  if writer and not reservation and not was_writer then
    reservation, reserved_ms = writer, KEPT_FOR_WRITER_MS
  end
  if reservation then
    -- The reservation replaces readers that ended without a release, so their end becomes the fence (N4).
    if end_ms then
      raise_fence(call, key, end_ms * 1000)
    end
    store.set(call, key.lock_at, reservation, reserved_ms) -- Keeps the key for that waiter (Q9).
  end
  return is_notified
end

--[[
  Input   the call; the keys; the request's fields
  Output  a status
]]
local function release(call, keys, holder, proposal, is_quiet)
  -- All keys are freed before any write, since a server at maxmemory can still delete (R1).
  local is_notified = false
  for position = 1, #keys do
    if release_key(call, keys[position], holder, proposal, is_quiet) then
      is_notified = true
    end
  end

  -- The tombstone is at most leadUs ahead, so that a client with a bad clock can't block the key (R2).
  local tombstone = proposal + 0
  local is_owing = false
  local is_cut_short = tombstone > call.proposal_max
  if is_cut_short then
    tombstone = call.proposal_max
  end
  for position = 1, #keys do
    local key = keys[position]
    if not has_tombstone(values[key.record_at], proposal) then
      is_owing = not raise_fence(call, key, tombstone) or is_cut_short or is_owing
    end
    -- The fence doesn't bound readers, so they have tombstones of their own (J4).
    if key.is_shared then
      is_owing = not load_module('readers').note_released(call, key, holder, tombstone)
        or is_cut_short
        or is_owing
    end
  end

  if is_owing then
    return is_notified and STATUS.owingNotified or STATUS.owing
  end
  return is_notified and STATUS.notified or STATUS.granted
end

return release
