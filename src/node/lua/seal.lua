--[[
  The seal of a hash slot: a key without which the slot's marker doesn't count (D5).

  It holds the time in the incarnation's name, a `!`, and the version of the slot's ledger (ledger.lua). A second `!`
  says that the version also stands in a key of its own.

  SETRANGE leaves both keys in the encoding `raw`, so they show a trip to another server, unless an ACL refuses OBJECT.
  RESTORE leaves no number `raw`. It makes the seal an `embstr`, but not on Redis 8.6 and later, or on Valkey 9.0.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  admitted_us_in, lacks_seal
]]

local function admitted_us_in(marker_text)
  return string.match(marker_text, '^[^|]*|[^|]*|[^|]*:(%d+)|')
end

--[[
  Input   the slot's marker, or false; the name of its seal; that of the version's key, if the call declares it
  Output  whether the marker has been sealed, and that seal is gone; if it is there, the ledger's version
]]
local function lacks_seal(marker_text, seal, version_key)
  if not (marker_text and string.find(marker_text, SEALED, 1, true)) then
    return false
  end
  local texts = redis.call('MGET', seal, version_key or seal)
  local admitted_text, version_text, has_copy = string.match(texts[1] or '', '^(%d+)!?(%d*)(!?)')
  local has_traveled
  if version_key and has_copy == '!' then
    local encoding = redis.pcall('OBJECT', 'ENCODING', version_key)
    -- A client that knows only the seal leaves the copy behind, but never ahead.
    has_traveled = (tonumber(texts[2]) or math.huge) > tonumber(version_text)
      or (type(encoding) == 'string' and encoding ~= 'raw')
  end
  -- Such a seal is deleted, so that a client's reading shows it too.
  if has_traveled or redis.pcall('OBJECT', 'ENCODING', seal) == 'embstr' then
    redis.call('DEL', seal)
    return true
  end
  if admitted_text ~= admitted_us_in(marker_text) then
    return true
  end
  return false, tonumber(version_text) or 0
end
