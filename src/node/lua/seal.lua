--[[
  The seal of a hash slot: a key without which the slot's marker doesn't count (D5).

  It holds the time in the incarnation's name, a `!`, and the version of the slot's ledger. The ledger has minus that
  version as the score of the member '', so the seal shows an old copy of it. SETRANGE leaves the seal in the encoding
  `raw`, and RESTORE makes so short a string an `embstr`, so it also shows that it has itself been on another server.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  admitted_us_in, lacks_seal
]]

local function admitted_us_in(marker_text)
  return string.match(marker_text, '^[^|]*|[^|]*|[^|]*:(%d+)|')
end

--[[
  A seal that doesn't count is deleted, so that a client's reading shows it too.

  Input   the slot's marker, or false; the name of its seal; the score of '' in its ledger, as redis.pcall returns it
  Output  whether the marker has been sealed, and that seal or its ledger is gone
]]
local function lacks_seal(marker_text, seal, ledger_score)
  if not (marker_text and string.find(marker_text, SEALED, 1, true)) then
    return false
  end
  local admitted_text, version_text = string.match(redis.call('MGET', seal)[1] or '', '^(%d+)!?(%d*)')
  if not admitted_text then
    return true
  end
  -- An ACL may refuse ZSCORE, SETRANGE or OBJECT. The first version is the time in the name.
  local version = tonumber(version_text) or admitted_text + 0
  local is_intact = admitted_text == admitted_us_in(marker_text)
    and (type(ledger_score) == 'table' or tonumber(ledger_score) == -version)
    and redis.pcall('OBJECT', 'ENCODING', seal) ~= 'embstr'
  if not is_intact then
    redis.call('DEL', seal)
  end
  return not is_intact
end
