--[[
  Reads who holds a key (N10).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  holder_of
]]

--[[
  Input   the call; the position of a lock
  Output  the holder, or false if the key is free or its lock has ended.
          If the record names the lock, ended or not: also its end in ms, and the fence as text.
]]
local function holder_of(call, at)
  local lock = values[at]
  if not lock then
    return false
  end
  local fence_text, end_text, holder_position = string.match(values[at + 1] or '', '^(%d+) (%d+) ()')
  if not fence_text or string.sub(values[at + 1], holder_position) ~= lock then
    -- Another library's lock, which lasts until Redis deletes it.
    return lock
  end
  local end_ms = end_text + 0
  return end_ms >= call.now_ms and lock, end_ms, fence_text
end
