--[[
  VOTE runs a batch of independent requests (acquire, extend, release, leave, stay), and answers each.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md). Rules such
  as N1 are those of spec/algorithm.md.

  KEYS
    1     the marker, which describes the node's incarnation: the time since its last data loss
    2     the waiting flag, which exists while any key may have waiters
    3…    two for each key of each request: its lock, and its record (store.lua)
    then  request by request, the queues and the readers of its keys
    then  the list of records, unless the client keeps every record for its fenceTtlMs (N11)
    last  in a cluster, the slot's version, its seal and its ledger (D5)

  ARGV    `CALL.name` is the position of an argument. The build inlines all capitals from constants.ts.
    1   marker         the client's copy of the marker, or only the name of the incarnation, or its run id (D4)
    2   floor          the floor in that copy: every new fence must exceed it (N4)
    3   votesFromUs    the end of the quarantine by that copy, or 0 (N2)
    4   windowUs       W: how far the client's time may be from the node's, or 0 for no limit (N8)
    5   leadUs         B: how far a proposal may be ahead of the node's time (N8)
    6   ttlMs          the usual ttl, for requests that name none
    7   lockTtlMs      the Redis expiry of a lock with the usual ttl (N10)
    8   recordTtlMs    the Redis expiry of its record (N10)
    9   silenceUs      Z: the length of the quarantine (N2)
    10  horizonMs      H: the longest ttl that the marker need record (N3)
    11  tauUs          τ: the client's estimate of the node's time (N8)
    12  provenUntilUs  until this time, the incarnation needs no check by INFO (G11)
    13  opcodes        the operation of each request, and its number of keys and fields
    14…                the fields of each request, such as holder and proposal

  The opcodes have two characters for each key. The first is the operation's letter, in upper case if the
  key is shared (J1). The second is a digit: the request's number of fields at its first key, and 0 at its
  other keys. So `a2A0r2` acquires two keys, the second one shared, and then releases one.

  Reply
    If all requests were granted and the client's marker is current: the node's time in µs. Otherwise
    { the time, one STATUS letter per request, the marker if it is news or else '', details… },
    with one detail for each request whose status has one.

  To follow an acquire, read this file and grant.lua. If anything is in its way, acquire.lua comes between them.

  `-- include FILE` inserts that file. Arguments are strings, and `text + 0` converts one to a number.
]]

-- A call with only two arguments is a single release, in a short form of its own.
if not ARGV[3] then
  -- include lone-release.lua
end

-- Step 1: read the time and the keys.

-- include now.lua
-- include admission.lua

local now_us = read_time_us()
local opcodes = ARGV[CALL.opcodes]
-- The position in KEYS of the last record.
local records_end = 2 + #opcodes
-- values[i] is stored under KEYS[i], or false if that key is absent or of another type. All modules use this
-- table, and every write updates it.
local values = redis.call('MGET', unpack(KEYS, 1, records_end < UNPACK_MAX and records_end or UNPACK_MAX))
for at = UNPACK_MAX + 1, records_end do
  values[at] = redis.call('MGET', KEYS[at])[1]
end

-- include effects.lua
-- include modules.lua

-- Step 2: decide whether the node may vote. Only acquires and extensions need that.

local is_voting = string.find(opcodes, LOCKING_OPS)
-- Only a hash slot's marker has a name that ends in a hash tag.
local ledger = string.byte(KEYS[1], -1) == CLOSING_BRACE and load_module('ledger')
local lacked_us = ledger and ledger.check(records_end, now_us)
local is_marker_known = is_voting and is_current_marker(values[1], now_us)
local window_us = ARGV[CALL.windowUs]
local tau_us = is_voting and ARGV[CALL.tauUs] + 0

-- What all requests of the batch share.
local call = {
  now_us = now_us,
  now_ms = math.floor(now_us / 1000),
  -- The two bounds on time (N8).
  is_in_window = is_voting and (window_us == '0' or math.abs(tau_us - now_us) <= window_us + 0),
  proposal_max = now_us + ARGV[CALL.leadUs],
  is_marker_known = is_marker_known,
  -- Every new fence must exceed it (N4).
  floor = false,
  -- Lock names: those to delete, and those that had no record before.
  freed = false,
  new_records = {},
}

-- The end of the quarantine; nil unless the client knows the incarnation (N1). If its copy of the marker is
-- current, so is what it sent.
local votes_from_us
if is_marker_known then
  votes_from_us, call.floor = ARGV[CALL.votesFromUs] + 0, ARGV[CALL.floor] + 0
elseif is_voting then
  votes_from_us, call.floor = load_module('marker').read_admission(call)
end
if ledger and call.floor then
  call.floor = math.max(call.floor, lacked_us)
end
-- A young incarnation may have forgotten locks that are still held (N2).
local refusal = not votes_from_us and STATUS.unadmitted or now_us < votes_from_us and STATUS.quarantined
-- A marker that the client knows has recorded the usual ttl already (N3).
local is_ready = is_marker_known and not refusal
local ttl_ms, end_text, lock_ttl, record_ttl
if is_ready then
  -- include times.lua
  end_text, lock_ttl, record_ttl = times_for(call)
end

-- Step 3: run the requests, in order. Each function is created when a request first needs it.

local grant_key, release_key, is_settled, extend_key, read_holder
local first, next_set, next_field = 3, records_end + 1, CALL.count + 1
-- The last position of each lock name, since a later request must see what an earlier one wrote.
local positions = records_end > 4 and {}
local reply, request_count = nil, 0
local byte, arguments = string.byte, ARGV

for at = 3, records_end, 2 do
  if positions then
    local name = KEYS[at]
    local earlier = positions[name]
    if earlier then
      load_module('store').delete_freed(call)
      values[at], values[at + 1] = values[earlier], values[earlier + 1]
    end
    positions[name] = at
  end

  -- Opcodes and KEYS both have two entries for each key, but KEYS begins with two others.
  local letter, digit, _, next_digit = byte(opcodes, at - 2, at + 1)
  if next_digit ~= ZERO then
    -- This is a request's last key. Usually it is its only one, and nothing is in the way.
    local holder = arguments[next_field]
    local status, detail
    if letter == OP.acquire and digit == ZERO + BID_FIELDS and is_ready and not values[at] then
      if not grant_key then
        -- include grant.lua
        grant_key = grant
      end
      if not grant_key(call, at, holder, arguments[next_field + 1], end_text, lock_ttl, record_ttl) then
        status, next_field = STATUS.granted, next_field + BID_FIELDS
      end
    elseif letter == OP.release and digit == ZERO + BID_FIELDS and values[at] == holder and not values[2] then
      if not release_key then
        -- include free.lua
        -- include tombstone.lua
        release_key, is_settled = free_lock, has_tombstone
      end
      if is_settled(values[at + 1], arguments[next_field + 1]) then
        release_key(call, at)
        status, next_set, next_field = STATUS.granted, next_set + 1, next_field + BID_FIELDS
      end
    elseif letter == OP.extend and digit == ZERO + 1 and is_ready and call.is_in_window then
      if not extend_key then
        -- include holder.lua
        -- include prolong.lua
        extend_key, read_holder, ttl_ms = prolong, holder_of, ARGV[CALL.ttlMs] + 0
      end
      local key_holder, end_ms, fence_text = read_holder(call, at)
      if key_holder == holder and (not values[2] or redis.pcall('ZCARD', KEYS[next_set]) == 0) then
        extend_key(call, at, holder, end_ms, fence_text, ttl_ms, end_text, lock_ttl, record_ttl)
        status, next_set, next_field = STATUS.granted, next_set + 1, next_field + 1
      end
    end

    if not status then
      next_set, next_field, status, detail =
        load_module('requests')(call, first, at, next_set, next_field, refusal, votes_from_us)
    end
    if reply or status ~= STATUS.granted then
      reply = reply or { now_us, string.rep(STATUS.granted, request_count), '' }
      reply[2] = reply[2] .. status
      reply[#reply + 1] = detail
    end
    first, request_count = at + 2, request_count + 1
  end
end

if call.freed then
  -- include freed.lua
  delete_freed(call)
end

if ledger then
  ledger.update(records_end, now_us)
end

-- The node itself lists the keys that got a record, since their client may end at any moment (N11).
if call.new_records[1] and KEYS[next_set + (ledger and 3 or 0)] then
  -- include record-list.lua
  -- A time in the future would keep a record beyond any limit, so the earlier clock counts.
  local is_tau_earlier = tau_us and tau_us <= now_us
  add_to_list(
    KEYS[next_set],
    call.new_records,
    is_tau_earlier and ARGV[CALL.tauUs] or string.format('%.0f', now_us)
  )
end

-- Step 4: reply. A client whose copy of the marker is out of date gets the new one.

if votes_from_us and values[1] ~= ARGV[CALL.marker] then
  reply = reply or { now_us, string.rep(STATUS.granted, request_count) }
  reply[3] = values[1]
end
return reply or now_us
