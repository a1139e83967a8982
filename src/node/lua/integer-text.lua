--[[
  Writes fences, ends and ttls as text.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  integer_text
]]

-- Returns all digits of an integer. Lua's own conversion keeps only 14, and Redis passes large numbers
-- to commands with an exponent (from 1e+8 on in Redis 7.2.0 to 7.2.4).
local function integer_text(number)
  return string.format('%.0f', number)
end
