--[[
  Reads and updates the marker during VOTE, if the client's copy of it doesn't settle the incarnation, its
  quarantine and the recorded ttl (N1 to N3).

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss and
  supplies the floor (spec/audit.md).

  Takes  nothing
  Gives  the table at the end
]]

-- include integer-text.lua
-- include fields.lua
-- include incarnation.lua

--[[
  Input   the marker's text, or false
  Output  the fields that VOTE needs, as text; all nil if it is no marker of this version
]]
local function parse_marker(text)
  local replication_id, incarnation, history, since_us, declared, floor, ttl_ms =
    string.match(text or '', '^' .. MARKER_VERSION .. '|([^|]*)|([^|]*)|([^|]*)|(%d+)|([^|]*)|(%d+)|(%d+)|')
  return {
    replication_id = replication_id,
    incarnation = incarnation,
    history = history,
    since_us = since_us,
    declared = declared,
    floor = floor,
    ttl_ms = ttl_ms,
  }
end

-- The node's marker, parsed on first use.
local marker

-- Replaces the field at one position of the marker, unless the server rejects the write.
local function write_field(position, value)
  local fields = split_marker(values[1])
  fields[position] = value
  local text = table.concat(fields, '|')
  if redis.pcall('SET', KEYS[1], text).ok then
    values[1] = text
  end
end

-- Returns whether the marker's incarnation continues (G1). If only the replication id is new, it notes that.
local function is_continuing()
  local replication_info = redis.call('INFO', 'replication')
  if string.find(replication_info, marker.replication_id, 1, true) then
    return true
  end
  local server_info = redis.call('INFO', 'server')
  local history = read_history(server_info)
  if not has_stayed_primary(marker.incarnation, marker.history, server_info, replication_info, history) then
    return false
  end
  write_field(MARKER.replicationId, string.match(replication_info, REPLICATION_ID_PREFIX .. '%x+'))
  return true
end

--[[
  Input   the call
  Output  the end of the incarnation's quarantine, or 0 (N2); the floor (N4).
          Nothing unless the incarnation is the one that the client knows (N1).
]]
local function read_admission(call)
  marker = marker or parse_marker(values[1])

  -- The client sent a whole marker, whose third field is the incarnation, or only that field.
  local known_incarnation = string.match(ARGV[CALL.marker], '^[^|]*|[^|]*|([^|]*)') or ARGV[CALL.marker]
  -- For a hash slot, the run id that begins it will do: the client then judges the marker in the reply (D4).
  local run_id = string.match(marker.incarnation or '', '^(%x+):')
  local expected_incarnation = run_id == known_incarnation and marker.incarnation or known_incarnation
  if marker.incarnation ~= expected_incarnation then
    return nil
  end
  -- The client allows a recent check to stand (G11).
  if call.now_us > ARGV[CALL.provenUntilUs] + 0 and not is_continuing() then
    return nil
  end

  -- There is no quarantine if `init` has declared that no locks were outstanding (N2).
  local quarantine_us = ARGV[CALL.silenceUs] + 0
  local has_quarantine = quarantine_us > 0 and marker.declared ~= 'init'
  return has_quarantine and marker.since_us + quarantine_us or 0, marker.floor + 0
end

--[[
  Records a ttl, up to the client's horizon, if that is longer than the marker's (N3). Call it after writing
  the lock, so that maxmemory can't reject it.

  Input   the ttl that was granted
  Output  nothing
]]
local function note_ttl(granted_ttl_ms)
  marker = marker or parse_marker(values[1])
  local ttl_ms = math.min(granted_ttl_ms + 0, ARGV[CALL.horizonMs] + 0)
  if ttl_ms > marker.ttl_ms + 0 then
    marker.ttl_ms = ttl_ms
    write_field(MARKER.ttlMs, integer_text(ttl_ms))
  end
end

return { read_admission = read_admission, note_ttl = note_ttl }
