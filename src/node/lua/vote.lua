-- VOTE runs a batch of independent requests with one TIME, one check of the incarnation and one MGET.
-- node-state.ts has the same rules; test/integration/scripts.test.ts compares the two.
--
-- KEYS   marker, waiting; lock and fence of every key; then, request by request, the queues and readers of its keys
-- ARGV   CALL, then the fields of every request (opcodes.ts)
-- Reply  now in µs if all were granted; else {now, one STATUS per request, the marker if it is new to the client, details…}
--
-- Two limits of Redis shape all scripts. At maxmemory it rejects a write only if it is the script's first.
-- And large numbers reach commands with an exponent (from 1e+8 on in Redis 7.2.0 to 7.2.4), so they pass through `whole`.

-- include lone-release.lua
-- include now.lua
local keys, args, try, match = KEYS, ARGV, redis.pcall, string.match
local opcodes, window, proposal_max, now_ms = args[CALL.opcodes], args[CALL.windowUs], now + args[CALL.leadUs], math.floor(now / 1000)
local is_in_window = window == '0' or math.abs(args[CALL.tauUs] - now) <= window + 0 -- N8
-- values[i] is the text under keys[i], or false. The record of the lock keys[i] is values[i + 1].
local values = redis.call('MGET', unpack(keys, 1, #opcodes + 2 < UNPACK_MAX and #opcodes + 2 or UNPACK_MAX))
for i = UNPACK_MAX + 1, #opcodes + 2 do values[i] = redis.call('MGET', keys[i])[1] end
-- The current request: its locks keys[first], keys[first + 2] … keys[last], its first queue and its first field.
local first, last, queues, field = 3, 1, #opcodes + 3, CALL.count + 1
-- include admission.lua
-- include fast-path.lua
-- include effects.lua
-- include store.lua

-- J1: the shared locks by index, and readers.lua if the current request has one.
local shared, readers = {}, nil
-- Lua creates functions anew in every call, so a call loads only the files it needs.
local loaded = {}
local function use(name)
  if loaded[name] then return loaded[name] end
  local module
  if name == OP.acquire then
    -- include acquire.lua
  elseif name == OP.release then
    -- include release.lua
  elseif name == OP.extend then
    -- include extend.lua
  elseif name == OP.stay then module = use('queue').stay
  elseif name == OP.leave then module = use('queue').leave
  elseif name == 'queue' then
    -- include queue.lua
  elseif name == 'readers' then
    -- include readers.lua
  else
    -- include marker.lua
  end
  loaded[name] = module
  return module
end

-- By lock key: its latest index in `values`, since an earlier request of the batch may have changed it.
local latest = {}
for i = 3, last, 2 do latest[keys[i]] = i end
local byte, count, statuses, reply = string.byte, math.floor(last / 2), '', nil
while last < #opcodes do
  local op, field_count, key_count, status, detail = nil, 0, 0, nil, nil
  first, readers = last + 2, nil
  repeat
    local letter, digit, _, next_digit = byte(opcodes, last, last + 3)
    last = last + 2
    op, field_count, key_count = letter, field_count + digit - ZERO, key_count + 1
    if letter < OP.acquire then op, shared[last], readers = letter + TO_LOWER_CASE, true, use('readers') end
    local earlier = latest[keys[last]]
    if earlier then values[last], values[last + 1] = values[earlier], values[earlier + 1] end
    latest[keys[last]] = last
  until next_digit ~= ZERO

  if op == OP.acquire or op == OP.extend then
    if is_admitted == nil then is_admitted, floor, votes_from = use('marker').admission() end
    if not is_admitted then status = STATUS.unadmitted -- N1
    elseif now < votes_from then status, detail = STATUS.quarantined, votes_from end -- N2
  end
  if not status then
    local run = loaded[op] or use(op)
    if field_count > 2 then status, detail = run(unpack(args, field, field + field_count - 1))
    else status, detail = run(args[field], field_count == 2 and args[field + 1]) end
  end
  if status ~= STATUS.granted then
    statuses, reply = statuses .. string.rep(STATUS.granted, count - #statuses) .. status, reply or {now, '', ''}
    reply[#reply + 1] = detail
  end
  count, field = count + 1, field + field_count
  if readers then queues = queues + 2 * key_count
  elseif op ~= OP.acquire or field_count > BID_FIELDS then queues = queues + key_count end
end

if freed[1] then delete_freed() end
local new_marker = is_admitted and values[1] ~= args[CALL.marker] and values[1]
if not reply and not new_marker then return now end
reply = reply or {now}
reply[2], reply[3] = statuses .. string.rep(STATUS.granted, count - #statuses), new_marker or ''
return reply
