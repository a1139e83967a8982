--[[
  Checks the two keys without which a hash slot's marker doesn't count: its seal and its ledger (D5).

  Both name the incarnation by the time in its name: the seal as its text, and the ledger as minus the score of the
  member ''. ADMIT builds the seal with APPEND, so Redis keeps it in the encoding `raw`. RESTORE makes so short a
  string an `embstr`, so a seal shows that it has been on another server, unless an ACL refuses OBJECT.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  admitted_us_in, lacks_seal
]]

local function admitted_us_in(marker_text)
  return string.match(marker_text, '^[^|]*|[^|]*|[^|]*:(%d+)|')
end

--[[
  Input   the slot's marker, or false; the name of its seal; the score of '' in its ledger, as redis.pcall returns it
  Output  whether the marker has been sealed, and that seal or that ledger is gone
]]
local function lacks_seal(marker_text, seal, ledger_score)
  if not (marker_text and string.find(marker_text, SEALED, 1, true)) then
    return false
  end
  local admitted_us = admitted_us_in(marker_text)
  local lacks_ledger = type(ledger_score) ~= 'table' and tonumber(ledger_score) ~= -admitted_us
  -- A client's reading shows only the seal's text.
  if lacks_ledger or redis.pcall('OBJECT', 'ENCODING', seal) == 'embstr' then
    redis.call('DEL', seal)
  end
  return string.match(redis.call('MGET', seal)[1] or '', '^%d+') ~= admitted_us
end
