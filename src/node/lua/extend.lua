--[[
  EXTEND moves the end of all keys of a request or none (E1 to E3). vote.lua has checked the incarnation and
  its quarantine (N1, N2). A writer that names its key as shared becomes a reader (J6).

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  Fields
    holder        v: the lock's value
    own_ttl_ms    the new ttl; empty or missing if it is the usual one
    has_no_lease  present if no lease relies on the lock (N3)

  Status, and its detail
    granted
    awaited  granted, with the length of the longest queue (Q7)
    missing  { position of the key from 0, its holder or false }
    clock

  Takes  the modules store, readers, queue and marker
  Gives  extend
]]

local store = load_module('store')

local usual_ttl_ms = ARGV[CALL.ttlMs] + 0

-- PEXPIRE has the option GT since Redis 7. The first failure turns it off for the rest of the call.
local has_gt_option = true

--[[
  Moves the Redis expiry of a lock, but never to an earlier time (E3).

  Input   a key; the new expiry in ms, as text
  Output  the present expiry in ms, if that is longer and stays
]]
local function prolong_expiry(key, ttl)
  local moved = has_gt_option and redis.pcall('PEXPIRE', key.name, ttl, 'GT')
  if moved == 1 then
    return nil
  end
  has_gt_option = moved == 0

  local present_ttl_ms = redis.call('PTTL', key.name)
  local is_longer = present_ttl_ms > ttl + 0
  if not has_gt_option then
    -- It writes even if nothing changes, so that at maxmemory the record's SET is not the first write.
    redis.call('PEXPIRE', key.name, is_longer and store.integer_text(present_ttl_ms) or ttl)
  end
  return is_longer and present_ttl_ms or nil
end

--[[
  Extends a key that the holder has. The expiry moves first, since PEXPIRE works at maxmemory.

  Input   the call; the key; the request's fields; the lock's end and fence, if the record names it
  Output  nothing
]]
local function extend_key(call, key, holder, own_ttl_ms, old_end_ms, fence_text)
  local ttl_ms = own_ttl_ms and own_ttl_ms + 0 or usual_ttl_ms
  local end_text, lock_ttl, record_ttl = store.times_for(call, own_ttl_ms)

  if key.is_shared then
    prolong_expiry(key, lock_ttl)
    load_module('readers').extend(call, key, holder, ttl_ms)
    return
  end
  if not old_end_ms then
    -- Another library's lock has no record, and ends by its expiry (N10).
    prolong_expiry(key, store.integer_text(ttl_ms))
    return
  end

  local longer_ttl_ms = prolong_expiry(key, lock_ttl)
  if longer_ttl_ms or old_end_ms > call.now_ms + ttl_ms then
    -- A later end stays (E3). The record lives at least as long as the lock (N10).
    local remaining_ms = math.max(ttl_ms, old_end_ms - call.now_ms)
    local fence_ttl_ms = ARGV[CALL.recordTtlMs] - usual_ttl_ms
    end_text = store.integer_text(call.now_ms + remaining_ms)
    record_ttl = store.integer_text(math.max(remaining_ms + fence_ttl_ms, longer_ttl_ms or 0))
  end
  store.set(key, 'record', fence_text .. ' ' .. end_text .. ' ' .. holder, record_ttl)
end

--[[
  Input   the call; the keys; the request's fields
  Output  a status and its detail
]]
local function extend(call, keys, holder, own_ttl_ms, has_no_lease)
  own_ttl_ms = own_ttl_ms ~= '' and own_ttl_ms

  -- The holder must still have every key (E1). The reply tells the client which node lacks one (E2).
  local ends = {}
  local fences = {}
  for position = 1, #keys do
    local key = keys[position]
    local key_holder, end_ms, fence_text = store.holder_of(call, key)
    if key_holder ~= holder and not (key.is_shared and load_module('readers').has(call, key, holder)) then
      return STATUS.missing, { position - 1, key_holder }
    end
    ends[position] = end_ms
    fences[position] = fence_text
  end

  -- The request must be on time (E1).
  if not call.is_in_window then
    return STATUS.clock
  end

  for position = 1, #keys do
    extend_key(call, keys[position], holder, own_ttl_ms, ends[position], fences[position])
  end

  -- The marker records the longest ttl granted (N3). One that the client knows has the usual ttl already.
  if not has_no_lease and (own_ttl_ms or not call.is_marker_known) then
    load_module('marker').note_ttl(call, own_ttl_ms or usual_ttl_ms)
  end

  -- The holder learns how many clients wait (Q7).
  local waiter_count = call.has_waiters and load_module('queue').longest(keys) or 0
  if waiter_count > 0 then
    return STATUS.awaited, waiter_count
  end
  return STATUS.granted
end

return extend
