--[[
  Reads the fence in a key's record (store.lua).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  fence_of
]]

--[[
  Input   a record, or false
  Output  its fence; 0 if there is no record; nil if another program's text is in its place
]]
local function fence_of(record)
  if not record then
    return 0
  end
  local digits = string.match(record, '^%d+')
  if digits and (#digits == FENCE_DIGITS or digits == record or string.find(record, '^%d+ %d+ ')) then
    return digits + 0
  end
end
