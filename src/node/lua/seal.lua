--[[
  Checks the seal of a hash slot: a key without which the slot's marker doesn't count (D5).

  ADMIT builds it with APPEND, so Redis keeps it in the encoding `raw`. RESTORE makes so short a string an `embstr`,
  so a seal shows that it has been on another server. If an ACL refuses OBJECT, only its absence shows.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  is_intact
]]

-- A seal that has traveled is deleted, so that a client's reading shows it too.
local function is_intact(seal)
  local encoding = redis.pcall('OBJECT', 'ENCODING', seal)
  if encoding == 'embstr' then
    redis.call('DEL', seal)
  end
  return encoding == 'raw' or redis.call('MGET', seal)[1]
end
