--[[
  ACQUIRE grants all keys of a request or none. This file decides whether anything is in the way (N4 to N6),
  and grant.lua takes each key (N7 to N9). vote.lua has checked the incarnation and its quarantine (N1, N2).
  EXCHANGE is an ACQUIRE that names the previous holder (X1). Begin with the function
  `acquire`, at the end.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Fields, in order. All but the first two may be empty or missing.
    holder         v: the lock's value, unique to the attempt
    proposal       p: the fence that the client proposes, in µs
    waiter         the name under which to queue if a key is held (Q1)
    since_us       when the client began to wait, and its claim (claim.lua)
    ttl_ms         the lock's ttl, if it isn't the usual one
    leaves_others  '1': a waiter that joins one key's queue leaves those of the other keys
    from           the holder that hands the lock over (X1)
    has_no_lease   present if no lease relies on the lock (N3)

  Status, and its detail
    granted
    held     { position of the key from 0, its holder, remaining ms, largest fence, rank in the queue or -1 }
    stale    the largest fence, which the next proposal must exceed
    clock
    error    a message

  Takes  the modules store, readers, queue and marker
  Gives  acquire
]]

local store = load_module('store')

-- include grant.lua
-- include times.lua

--[[
  Gathers the holders and the largest fence of the keys (N4 to N7). It writes nothing.

  Input   the call; the keys; the request's fields of these names
  Output  message        an error, if another program's data is in the way. Otherwise nil, and:
          largest_fence  c, the largest of the floor and the keys' fences (N4)
          holds_a_key    whether any key has this holder already (N5)
          is_duplicate   whether all keys were granted to this very request (N5)
          held           { position, holder, end_ms } of the first key that has another holder, if any (N6)
]]
local function examine_keys(call, keys, holder, proposal, waiter, since_us, from)
  local largest_fence = call.floor
  local holds_a_key = false
  local is_duplicate = true
  local held

  for position = 1, #keys do
    local key = keys[position]
    local fence = store.fence_of(values[key.record_at])
    if not fence then
      return 'the fence key ' .. KEYS[key.record_at] .. FOREIGN_VALUE
    end
    local key_holder, end_ms = store.holder_of(call, key.lock_at)
    local was_granted = fence == proposal

    if key.is_shared then
      -- Other readers are not in a reader's way, and a bound replaces the fence (J1, J2).
      local readers = load_module('readers')
      key_holder, fence, was_granted = readers.view(call, key, holder, proposal, waiter, since_us)
      if not fence then
        return 'the key of the readers of ' .. key.name .. FOREIGN_VALUE
      end
    elseif end_ms and not key_holder then
      -- The lock ended without a release, so its end counts as a fence (N4).
      fence = math.max(fence, end_ms * 1000)
    end
    if fence > largest_fence then
      largest_fence = fence
    end

    local is_own = key_holder == holder
    holds_a_key = holds_a_key or is_own
    is_duplicate = is_duplicate and is_own and was_granted

    -- A key also counts as free if it is handed over (X1), or has a reservation that yields (J7, Q9).
    local may_be_reserved = key_holder and not end_ms and (waiter or key.is_shared)
    key.has_yielded = may_be_reserved and load_module('queue').yields(call, key, waiter, since_us)
    local is_free = not key_holder or key_holder == from or key_holder == waiter or key.has_yielded
    if not is_free and not is_own and not held then
      held = { position = position, holder = key_holder, end_ms = end_ms }
    end
  end
  return nil, largest_fence, holds_a_key, is_duplicate, held
end

--[[
  A record of another type shows only when it is written. Unless that write is the request's only one, or can
  be undone, this finds such a record before anything has changed (N9).

  Input   the keys
  Output  an error message, if there is one
]]
local function find_foreign_record(keys)
  for _, key in ipairs(keys) do
    local must_know = not values[key.record_at] and (keys[2] or key.is_shared or values[key.lock_at])
    if must_know and redis.call('PTTL', KEYS[key.record_at]) ~= -2 then
      return 'the key ' .. KEYS[key.record_at] .. FOREIGN_VALUE
    end
  end
end

--[[
  Takes all keys or none. What refuses one key refuses the first, so nothing is written before a refusal.

  Input   the call; the keys; the request's fields of these names; the largest fence
  Output  nothing if they are granted, or else a status and its detail
]]
local function take_keys(call, keys, holder, proposal_text, waiter, ttl_ms, fence)
  local end_text, lock_ttl, record_ttl = times_for(call, ttl_ms)
  local readers
  for _, key in ipairs(keys) do
    local claimant, score
    if key.has_yielded then
      claimant, score = load_module('queue').claimant_of(call, key)
    end
    local refusal, detail =
      grant(call, key.lock_at, holder, proposal_text, end_text, lock_ttl, record_ttl, fence, key.is_shared)
    if refusal then
      return refusal, detail
    end
    -- A waiter that loses its reservation keeps its place (Q9).
    if claimant then
      load_module('queue').put_back(key, waiter, claimant, score)
    end
    readers = readers or key.is_shared and load_module('readers')
  end

  -- Shared keys (J1 to J3).
  local failure = readers
    and (readers.open_all(call, keys) or readers.add_to_all(call, keys, holder, proposal_text + 0, ttl_ms))
  if failure then
    return STATUS.error, failure
  end
end

--[[
  Input   the call; the keys; the request's fields
  Output  a status and its detail
]]
local function acquire(
  call,
  keys,
  holder,
  proposal_text,
  waiter,
  since_us,
  ttl_ms,
  leaves_others,
  from,
  has_no_lease
)
  local proposal = proposal_text + 0
  -- An empty field is the same as a missing one.
  waiter = waiter ~= '' and waiter
  since_us = since_us ~= '' and since_us
  ttl_ms = ttl_ms ~= '' and ttl_ms
  from = from ~= '' and from

  -- The largest fence, and who holds the keys (N4).
  local message, largest_fence, holds_a_key, is_duplicate, held =
    examine_keys(call, keys, holder, proposal, waiter, since_us, from)
  if message then
    return STATUS.error, message
  end

  -- A duplicate is granted again (N5). The same holder with another proposal is not.
  if is_duplicate then
    return STATUS.granted
  elseif holds_a_key then
    return STATUS.stale, largest_fence
  end

  -- Another holder has a key (N6). A waiter joins that key's queue (Q1).
  if held then
    local key = keys[held.position]
    local rank = waiter and load_module('queue').join(call, keys, key, waiter, since_us, leaves_others)
    local remaining_ms = held.end_ms and held.end_ms - call.now_ms or redis.call('PTTL', key.name)
    return STATUS.held, { held.position - 1, held.holder, remaining_ms, largest_fence, rank or -1 }
  end

  message = find_foreign_record(keys)
  if message then
    return STATUS.error, message
  end

  local refusal, detail = take_keys(call, keys, holder, proposal_text, waiter, ttl_ms, largest_fence)
  -- A waiter's claim keeps the keys for its next proposal (Q9).
  if refusal == STATUS.stale and waiter then
    load_module('queue').claim(call, keys, waiter, since_us)
  end
  if refusal then
    return refusal, detail
  end

  -- The new holder waits no longer (Q2).
  if waiter and values[2] then
    load_module('queue').remove(keys, waiter)
  end

  -- The marker records the longest ttl granted (N3). One that the client knows has the usual ttl already.
  if not has_no_lease and (ttl_ms or not call.is_marker_known) then
    load_module('marker').note_ttl(ttl_ms or ARGV[CALL.ttlMs])
  end
  return STATUS.granted
end

return acquire
