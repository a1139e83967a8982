--[[
  Checks the seal of a hash slot: a key without which the slot's marker doesn't count (D5).

  It holds the time in the incarnation's name. ADMIT builds it with APPEND, so Redis keeps it in the encoding `raw`.
  RESTORE makes so short a string an `embstr`, so a seal shows that it has been on another server, unless an ACL
  refuses OBJECT.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  admitted_us_in, lacks_seal
]]

local function admitted_us_in(marker_text)
  return string.match(marker_text, '^[^|]*|[^|]*|[^|]*:(%d+)|')
end

--[[
  Input   the slot's marker, or false; the name of its seal
  Output  whether the marker has been sealed, and that seal is gone
]]
local function lacks_seal(marker_text, seal)
  if not (marker_text and string.find(marker_text, SEALED, 1, true)) then
    return false
  end
  -- A seal that has traveled is deleted, so that a client's reading shows it too.
  if redis.pcall('OBJECT', 'ENCODING', seal) == 'embstr' then
    redis.call('DEL', seal)
  end
  return string.match(redis.call('MGET', seal)[1] or '', '^%d+') ~= admitted_us_in(marker_text)
end
