--[[
  Frees a key (R1).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  free_lock
]]

-- The lock at this position is deleted before the key is used again, or at the end of the call (freed.lua).
local function free_lock(call, at)
  values[at] = false
  local freed = call.freed
  if freed then
    freed[#freed + 1] = KEYS[at]
  else
    call.freed = { KEYS[at] }
  end
end
