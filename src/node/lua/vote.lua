--[[
  VOTE runs a batch of independent requests (acquire, extend, release, leave, stay), and answers each.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md). Rules such
  as N1 are those of spec/algorithm.md. node-state.ts has the same rules; test/contract/scripts.test.ts
  compares the two.

  KEYS
    1     the marker, which describes the node's incarnation: the time since its last data loss
    2     the waiting flag, which exists while any key may have waiters
    3…    two for each key of each request: its lock, and its record (store.lua)
    then  request by request, the queues and the readers of its keys (requests.lua)
    last  the list of records, unless the client keeps every record for its fenceTtlMs (N11)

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
    13  opcodes        the operation of each request, and its number of keys and fields (requests.lua)
    14…                the fields of each request, such as holder and proposal

  Reply
    If all requests were granted and the client's marker is current: the node's time in µs. Otherwise
    { the time, one STATUS letter per request, the marker if it is news or else '', details… },
    with one detail for each request whose status has one.

  To follow an acquire, read steps 1 and 3 here, then acquire.lua.

  `-- include FILE` inserts that file. Arguments are strings, and `text + 0` converts one to a number.
]]

-- A call with only two arguments is a single release, in a short form of its own.
if not ARGV[3] then
  -- include lone-release.lua
end

-- Step 1: read the time and the keys.

-- include now.lua
-- include values.lua
-- include admission.lua

local now_us = read_time_us()
local now_ms = math.floor(now_us / 1000)

-- The two bounds on time (N8).
local window_us = ARGV[CALL.windowUs]
local is_in_window = window_us == '0' or math.abs(ARGV[CALL.tauUs] - now_us) <= window_us + 0
local proposal_max = now_us + ARGV[CALL.leadUs]

-- The opcodes have two characters for each key.
local opcodes = ARGV[CALL.opcodes]
-- The marker, the waiting flag, and every lock and record: values[i] is stored under KEYS[i].
local values = read_values(2 + #opcodes)

-- Only acquires and extensions check the incarnation (N1). If the client's copy of the marker is current, so
-- are the floor and the end of the quarantine that it sent.
local is_marker_known = string.find(opcodes, LOCKING_OPS) and is_current_marker(values[1], now_us)

-- include effects.lua

-- The node itself lists the keys that get a record, since their client may end at any moment (N11).
local function list_new_records(names)
  if names[1] and KEYS[#KEYS] == KEYS[1] .. LIST_SUFFIX then
    -- include record-list.lua
    -- A time in the future would keep a record beyond any limit, so the earlier clock counts.
    local tau_text = ARGV[CALL.tauUs]
    add_to_list(KEYS[#KEYS], names, tau_text + 0 <= now_us and tau_text or string.format('%.0f', now_us))
  end
end

-- Step 2: a fast path grants the plain requests at the start of the batch. Step 3 would do the same.

local first_letter = string.byte(opcodes)
-- A grant needs the known incarnation, the end of its quarantine, and a timely request (N1, N2, N8).
local may_grant = is_marker_known and now_us >= ARGV[CALL.votesFromUs] + 0 and is_in_window
local has_waiters = values[2]
local granted_count = 0
if first_letter == OP.acquire and may_grant then
  -- include fast-acquire.lua
  local new_records
  granted_count, new_records = fast_acquire(opcodes, values, now_ms, proposal_max)
  list_new_records(new_records)
elseif first_letter == OP.extend and may_grant then
  -- include fast-extend.lua
  granted_count = fast_extend(opcodes, values, now_ms)
elseif first_letter == OP.release and not has_waiters then
  -- include fast-release.lua
  granted_count = fast_release(opcodes, values, proposal_max)
end
local is_done = 2 * granted_count == #opcodes
if is_done then
  return now_us
end

-- Step 3: run the other requests, in order.

-- include modules.lua
-- include requests.lua

-- What all requests of the batch share. The modules' functions take it as their first argument.
local call = {
  now_us = now_us,
  now_ms = now_ms,
  is_in_window = is_in_window,
  proposal_max = proposal_max,
  is_marker_known = is_marker_known,
  -- The marker's text, or false. Only marker.lua changes it.
  marker = values[1],
  -- Whether any key may have waiters. Only queue.lua changes it.
  has_waiters = has_waiters,
  -- { is_admitted, votes_from_us, floor }, from the first acquire or extension on.
  admission = nil,
}

--[[
  Checks the incarnation and its quarantine (N1, N2). The first time, it sets call.admission: from the
  client's copy of the marker if that is current, or else from the node's.

  Input   the call
  Output  the status and detail of a refusal, or nothing if the node may vote
]]
local function check_admission(call)
  if not call.admission and call.is_marker_known then
    call.admission = {
      is_admitted = true,
      votes_from_us = ARGV[CALL.votesFromUs] + 0,
      floor = ARGV[CALL.floor] + 0,
    }
  elseif not call.admission then
    call.admission = load_module('marker').read_admission(call)
  end

  -- The incarnation must be the one that the client knows (N1).
  if not call.admission.is_admitted then
    return STATUS.unadmitted
  end
  -- A young incarnation may have forgotten locks that are still held (N2).
  if call.now_us < call.admission.votes_from_us then
    return STATUS.quarantined, call.admission.votes_from_us
  end
end

--[[
  Runs one request.

  Input   the call; the request's operation and keys; then its fields
  Output  its status, and a detail if that status has one
]]
local function run_request(call, operation, keys, ...)
  if operation == OP.release then
    return load_module('release')(call, keys, ...)
  elseif operation == OP.leave then
    return load_module('queue').leave(call, keys, ...)
  elseif operation == OP.stay then
    return load_module('queue').stay(call, keys[1], ...)
  end

  local refusal, detail = check_admission(call)
  if refusal then
    return refusal, detail
  elseif operation == OP.acquire then
    return load_module('acquire')(call, keys, ...)
  elseif operation == OP.extend then
    return load_module('extend')(call, keys, ...)
  end
end

-- The details are appended to the reply. Step 4 fills in the statuses and the marker.
local reply = { now_us, '', '' }
local statuses = ''
local is_all_granted = true
for operation, keys, first_field, last_field in each_request(opcodes, values) do
  local status, detail
  if #statuses < granted_count then
    status = STATUS.granted -- In step 2.
  else
    status, detail = run_request(call, operation, keys, unpack(ARGV, first_field, last_field))
  end
  statuses = statuses .. status
  if status ~= STATUS.granted then
    is_all_granted = false
    reply[#reply + 1] = detail
  end
end

-- The locks that the batch has freed share one DEL (R1).
local store = load_module('store')
store.delete_freed()
list_new_records(store.new_records)

-- Step 4: reply. A client whose copy of the marker is out of date gets the new one.

local is_admitted = is_marker_known or (call.admission and call.admission.is_admitted)
local has_new_marker = is_admitted and call.marker ~= ARGV[CALL.marker]
if is_all_granted and not has_new_marker then
  return now_us
end
reply[2] = statuses
reply[3] = has_new_marker and call.marker or ''
return reply
