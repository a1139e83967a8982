--[[
  ADMIT continues the node's incarnation (A1) or begins a new one (A2), and writes its marker.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss and sets
  the floor (spec/audit.md). format/admission.ts has the same rules.

  KEYS
    1   the marker. `MARKER.name` is the position of one of its fields (marker-text.ts).
    2   in a cluster, the slot's seal (D5)
    3   and its ledger

  ARGV  `ADMIT.name` is the position of an argument. A flag is '1' or '0'.
    1   incarnation    `<run id>:<replication id>`, as the client read them from the server
    2   windowUs       W: how far the client's time may be from the node's, or 0 for no limit
    3   leadUs         B: how far a fence may be ahead of the node's time
    4   tauUs          τ: the client's estimate of the node's time
    5   declared       'init' if no locks are outstanding (G4), or ''
    6   notBeforeUs    an incarnation that began before this time ends (G6)
    7   youngSinceUs   the incarnation began at this time or later (G8)
    8   staleAfterUs   an incarnation that had no contact for this long ends (G7); 0 for no limit
    9   allowEviction  flag: evicted keys are no data loss (G2)
    10  resetsFloor    flag: lower the floor to now + B (A2)
    11  options        the client's options, for a new marker
    12  forgotOf       the incarnation to which forgotTtlMs applies
    13  forgotTtlMs    the longest ttl that it may have forgotten (G3)
    14  history        the server's history (incarnation.lua), or '' to read it here
    15  skipsInfo      flag: believe `incarnation` and `evictedKeys`, and call no INFO
    16  evictedKeys    the server's count of evicted keys
    17  onlyFor        the name of the incarnation that must continue (G4), or '' for any

  Reply  { the node's time in µs, STATUS, the marker }
    admitted      with the new marker
    otherVersion  with the marker of another version of holdfast, which stays (A3)
    unadmitted    without a marker: the server is no primary or not the one that the client read, or onlyFor has ended
    clock         without a marker: τ is outside the window
]]

-- include now.lua
-- include integer-text.lua
-- include fields.lua
-- include incarnation.lua
-- include seal.lua

local server_ids = ARGV[ADMIT.incarnation]
local run_id = string.sub(server_ids, 1, ID_LENGTH)
local declared = ARGV[ADMIT.declared]
local stale_after_us = ARGV[ADMIT.staleAfterUs] + 0
local resets_floor = ARGV[ADMIT.resetsFloor] == '1'
local skips_info = ARGV[ADMIT.skipsInfo] == '1'

-- Returns a field of a marker as a number, or 0 if it is none.
local function number_at(marker, position)
  return tonumber(marker[position]) or 0
end

-- Returns the texts of INFO server and INFO replication, or stand-ins made of what the client has read.
local function read_info()
  if skips_info then
    return 'run_id:' .. run_id, 'role:master master_replid:' .. string.sub(server_ids, ID_LENGTH + 2)
  end
  return redis.call('INFO', 'server'), redis.call('INFO', 'replication')
end

-- Returns how many keys the server has evicted.
local function read_evicted_keys()
  if skips_info then
    return ARGV[ADMIT.evictedKeys] + 0
  end
  return tonumber(string.match(redis.call('INFO', 'stats'), 'evicted_keys:(%d+)')) or 0
end

--[[
  Input   the fields of the stored marker; what the server reports; the node's time
  Output  whether the marker's incarnation continues (A1)
]]
local function is_continuing(marker, server, now_us)
  -- It is a marker, and one of this process (A3).
  if #marker ~= MARKER.count or string.sub(marker[MARKER.incarnation], 1, ID_LENGTH) ~= run_id then
    return false
  end
  -- The replication id is the same, or changed without a data loss (G1).
  if marker[MARKER.replicationId] ~= server.replication_id then
    local incarnation, old_history = marker[MARKER.incarnation], marker[MARKER.history]
    if
      not has_stayed_primary(incarnation, old_history, server.info, server.replication_info, server.history)
    then
      return false
    end
  end
  -- No other server can have stood in for this one (G6, G7).
  if number_at(marker, MARKER.sinceUs) < ARGV[ADMIT.notBeforeUs] + 0 then
    return false
  end
  if stale_after_us ~= 0 and now_us - number_at(marker, MARKER.contactUs) > stale_after_us then
    return false
  end
  -- No key was evicted (G2).
  return ARGV[ADMIT.allowEviction] == '1' or server.evicted_keys <= number_at(marker, MARKER.evictedKeys)
end

-- Begins the next generation of the recorded ttls, once the present one has ended (N3).
local function age_ttls(marker, now_us)
  local ttl_ms = number_at(marker, MARKER.ttlMs)
  if now_us >= number_at(marker, MARKER.turnUs) and ttl_ms + number_at(marker, MARKER.earlierTtlMs) > 0 then
    marker[MARKER.turnUs] = integer_text(now_us + ttl_ms * 1000)
    marker[MARKER.earlierTtlMs] = marker[MARKER.ttlMs]
    marker[MARKER.ttlMs] = '0'
  end
end

--[[
  Brings the marker of a continuing incarnation up to date (A1).

  Input   its fields, which it changes; what the server reports; the node's time
  Output  nothing
]]
local function renew_marker(marker, server, now_us)
  age_ttls(marker, now_us)

  local since_us = number_at(marker, MARKER.sinceUs)
  local floor = number_at(marker, MARKER.floor)
  local proposal_max = now_us + ARGV[ADMIT.leadUs]
  -- The client knows that the incarnation is younger than its marker says (G8).
  local young_since_us = ARGV[ADMIT.youngSinceUs] + 0
  if young_since_us > since_us then
    since_us = young_since_us
    floor = math.max(floor, proposal_max)
  end
  if resets_floor then
    floor = math.min(floor, proposal_max)
  end
  if declared == 'init' then
    since_us = now_us
    marker[MARKER.declared] = declared
  end
  -- A start in the future means that the clock was set back.
  marker[MARKER.sinceUs] = integer_text(math.min(since_us, now_us))
  marker[MARKER.floor] = integer_text(floor)

  -- This call is a contact (G7).
  if stale_after_us > 0 then
    marker[MARKER.contactUs] = integer_text(now_us)
  end
  -- The count falls when the server's statistics are reset (G2).
  local evicted_keys = math.min(server.evicted_keys, number_at(marker, MARKER.evictedKeys))
  marker[MARKER.evictedKeys] = integer_text(evicted_keys)
  -- The client has worked out what this incarnation may have forgotten (G3).
  if ARGV[ADMIT.forgotOf] == marker[MARKER.incarnation] then
    local forgot_ttl_ms = math.max(number_at(marker, MARKER.forgotTtlMs), ARGV[ADMIT.forgotTtlMs] + 0)
    marker[MARKER.forgotTtlMs] = integer_text(forgot_ttl_ms)
  end
  marker[MARKER.replicationId] = server.replication_id
  marker[MARKER.history] = server.history
end

--[[
  Begins a new incarnation (A2).

  Input   the fields of the old marker, if any; what the server reports; the node's time
  Output  the fields of the new marker
]]
local function new_marker(old_marker, server, now_us)
  -- No lost fence was more than leadUs ahead of the clock (N8).
  local floor = now_us + ARGV[ADMIT.leadUs]
  if not resets_floor then
    floor = math.max(floor, number_at(old_marker, MARKER.floor))
  end
  local now_text = integer_text(now_us)
  return {
    [MARKER.version] = MARKER_VERSION,
    [MARKER.replicationId] = server.replication_id,
    [MARKER.incarnation] = server_ids .. ':' .. now_text,
    [MARKER.history] = server.history,
    [MARKER.sinceUs] = now_text,
    [MARKER.declared] = declared,
    [MARKER.floor] = integer_text(floor),
    -- The recorded ttls stay, since other nodes may still have such locks.
    [MARKER.ttlMs] = integer_text(number_at(old_marker, MARKER.ttlMs)),
    [MARKER.earlierTtlMs] = integer_text(number_at(old_marker, MARKER.earlierTtlMs)),
    [MARKER.turnUs] = integer_text(number_at(old_marker, MARKER.turnUs)),
    [MARKER.evictedKeys] = integer_text(server.evicted_keys),
    [MARKER.contactUs] = now_text,
    [MARKER.options] = ARGV[ADMIT.options],
    [MARKER.forgotTtlMs] = '',
  }
end

local now_us = read_time_us()
-- include effects.lua

-- The server is the one that the client read, and a primary (G1, G2).
local server_info, replication_info = read_info()
local replication_id = string.match(replication_info, 'master_replid:(%x+)')
local reported_ids = (string.match(server_info, 'run_id:(%x+)') or '') .. ':' .. replication_id
if reported_ids ~= server_ids or not string.find(replication_info, 'role:master') then
  return { now_us, STATUS.unadmitted }
end

-- The marker gets the node's time, so that time must agree with the client's (G3).
local window_us = ARGV[ADMIT.windowUs] + 0
if window_us > 0 and math.abs(ARGV[ADMIT.tauUs] - now_us) > window_us then
  return { now_us, STATUS.clock }
end

-- Another version's marker stays (A3).
local old_text = redis.call('MGET', KEYS[1])[1]
local marker = split_marker(old_text)
local is_marker = old_text and string.find(old_text, '^%d+|' .. REPLICATION_ID_PREFIX)
if is_marker and marker[MARKER.version] ~= MARKER_VERSION then
  return { now_us, STATUS.otherVersion, old_text }
end

local server = {
  info = server_info,
  replication_info = replication_info,
  replication_id = REPLICATION_ID_PREFIX .. replication_id,
  evicted_keys = read_evicted_keys(),
  history = ARGV[ADMIT.history] ~= '' and ARGV[ADMIT.history] or read_history(server_info),
}
local seal, ledger = KEYS[2], KEYS[3]
local continues = is_continuing(marker, server, now_us) and not (seal and lacks_seal(old_text, seal))

-- A repeated declaration says nothing about a later incarnation (G4).
local only_for = ARGV[ADMIT.onlyFor]
if only_for ~= '' and not (continues and marker[MARKER.incarnation] == only_for) then
  return { now_us, STATUS.unadmitted }
end

if continues then
  renew_marker(marker, server, now_us)
else
  marker = new_marker(marker, server, now_us)
end

-- A slot's marker is sealed once: when it is new, or first seen after a client without seals wrote it (D5).
local needs_seal = seal and not (continues and string.find(old_text, SEALED, 1, true))
if needs_seal and not string.find(marker[MARKER.options], SEALED, 1, true) then
  marker[MARKER.options] = marker[MARKER.options] .. SEALED
end

local text = table.concat(marker, '|')
redis.call('SET', KEYS[1], text)
-- The quarantine and the floor cover the marks of an earlier incarnation.
if ledger and (resets_floor or not continues) then
  redis.call('DEL', ledger)
end
if needs_seal or (seal and resets_floor) then
  -- If an ACL refuses SETRANGE, the seal stays a number, which is never an `embstr`.
  local admitted_text = admitted_us_in(text)
  redis.call('SET', seal, admitted_text)
  redis.pcall('SETRANGE', seal, #admitted_text, '!')
end
return { now_us, STATUS.admitted, text }
