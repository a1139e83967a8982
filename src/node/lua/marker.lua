-- Reads and updates the marker during VOTE.
-- include incarnation.lua
local replid, incarnation, history, since, declared, marker_floor, noted_ttl = string.match(
  values[1] or '', '^' .. MARKER_VERSION .. '|([^|]*)|([^|]*)|([^|]*)|(%d+)|([^|]*)|(%d+)|(%d+)|')
local function write_field(field, text)
  local fields = fields_of(values[1])
  fields[field] = text
  local marker = table.concat(fields, '|')
  if redis.pcall('SET', keys[1], marker).ok then values[1] = marker end
end
local function is_unchanged() -- G1
  local replication = redis.call('INFO', 'replication')
  if string.find(replication, replid, 1, true) then return true end
  local server = redis.call('INFO', 'server')
  if not is_same_incarnation(incarnation, history, server, replication, history_of(server)) then return false end
  write_field(MARKER.replicationId, string.match(replication, REPLICATION_ID_PREFIX .. '%x+'))
  return true
end
module = {}
-- Whether the client admitted this incarnation (N1), the floor (N4), and the end of the quarantine (N2).
function module.admission()
  local known, silence = ARGV[CALL.marker], ARGV[CALL.silenceUs] + 0
  if incarnation ~= (string.match(known, '^[^|]*|[^|]*|([^|]*)') or known) then return false end
  if now > ARGV[CALL.provenUntilUs] + 0 and not is_unchanged() then return false end -- G11
  return true, marker_floor + 0, silence > 0 and declared ~= 'init' and since + silence or 0
end
-- N3. Call it after writing the lock, so that maxmemory cannot reject it.
function module.note_ttl(ttl)
  ttl = math.min(ttl + 0, QUARANTINE_TTL_MS_MAX)
  if ttl <= noted_ttl + 0 then return end
  noted_ttl = ttl
  write_field(MARKER.ttlMs, whole(ttl))
end
