--[[
  A key's mark in the ledger of its hash slot (ledger.lua).

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  mark_of
]]

--[[
  Input   a key's lock and its record, each false if it is absent
  Output  its fence; while the record names the lock, a time in µs beyond both that fence and the lock's end
]]
local function mark_of(lock, record)
  local fence_text, end_text, holder = string.match(record or '0', '^(%d*) ?(%d*) ?(.*)$')
  local fence = tonumber(fence_text) or 0
  return lock == holder and math.max(fence, (tonumber(end_text) or 0) * 1000) + 1 or fence
end
