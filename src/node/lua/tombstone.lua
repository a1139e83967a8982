--[[
  Whether a release must raise a key's fence (R2).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  has_tombstone
]]

--[[
  Input   a record, or false; the proposal of a release, as text
  Output  true only if the fence is at least the proposal. Usually they are equal, which the texts show.
]]
local function has_tombstone(record, proposal)
  local fence_text = string.sub(record or '', 1, FENCE_DIGITS)
  return fence_text == proposal or (tonumber(fence_text) or 0) >= proposal + 0
end
