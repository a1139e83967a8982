--[[
  The scripts' only clock.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  read_time_us
]]

-- Returns the node's time in µs. A script reads it once.
local function read_time_us()
  local time = redis.call('TIME')
  return time[1] * 1000000 + time[2]
end
