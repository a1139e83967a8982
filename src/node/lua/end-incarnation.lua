--[[
  END_INCARNATION ends the incarnation of a hash slot (D5). The marker then names no server, so the next ADMIT
  begins a new incarnation, and keeps the floor and the recorded ttls (A2).

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  KEYS   1  the marker
  Reply  none
]]

local old_text = redis.call('MGET', KEYS[1])[1] or ''
local head = MARKER_VERSION .. '|' .. REPLICATION_ID_PREFIX
local text = string.gsub(
  old_text,
  '^' .. head .. '%x+|%x+:%x+',
  head .. NOBODYS_ID .. '|' .. NOBODYS_ID .. ':' .. NOBODYS_ID
)
if text ~= old_text then
  -- A server at maxmemory accepts SET only after another write. After a DEL, one that migrates the slot wouldn't.
  redis.call('PEXPIRE', KEYS[1], '1000')
  redis.call('SET', KEYS[1], text)
end
