--[[
  The seal of a hash slot: a key without which the slot's marker doesn't count (D5).

  It holds the time in the incarnation's name, a `!`, and the version of the slot's ledger (ledger.lua). SETRANGE leaves
  it in the encoding `raw`, and RESTORE makes so short a string an `embstr`. So a seal shows that it has been on
  another server, unless an ACL refuses OBJECT.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  admitted_us_in, lacks_seal
]]

local function admitted_us_in(marker_text)
  return string.match(marker_text, '^[^|]*|[^|]*|[^|]*:(%d+)|')
end

--[[
  Input   the slot's marker, or false; the name of its seal
  Output  whether the marker has been sealed, and that seal is gone; if it is there, the ledger's version
]]
local function lacks_seal(marker_text, seal)
  if not (marker_text and string.find(marker_text, SEALED, 1, true)) then
    return false
  end
  -- A seal that has traveled is deleted, so that a client's reading shows it too.
  if redis.pcall('OBJECT', 'ENCODING', seal) == 'embstr' then
    redis.call('DEL', seal)
  end
  local admitted_text, version_text = string.match(redis.call('MGET', seal)[1] or '', '^(%d+)!?(%d*)')
  if admitted_text ~= admitted_us_in(marker_text) then
    return true
  end
  return false, tonumber(version_text) or 0
end
