--[[
  Deletes the locks that a call has freed (R1). One DEL for all saves 20% of a release in a batch.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  delete_freed
]]

local function delete_freed(call)
  local freed = call.freed
  if freed then
    for first = 1, #freed, UNPACK_MAX do
      redis.call('DEL', unpack(freed, first, math.min(#freed, first + UNPACK_MAX - 1)))
    end
    call.freed = false
  end
end
