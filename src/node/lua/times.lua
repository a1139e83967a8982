--[[
  The end and the Redis expiries of a lock (N10).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  times_for
]]

--[[
  The times of a lock that begins now.

  Input   the call; the lock's ttl in ms, or nothing for the usual one
  Output  as text, in ms: its end, the Redis expiry of the lock, and that of the record
]]
local function times_for(call, ttl_ms)
  local end_ms = call.now_ms + (ttl_ms or ARGV[CALL.ttlMs])
  -- Two small integers take 3,000 instructions less to format than one large number, and fit 32 bits.
  local end_text = string.format('%d%06d', math.floor(end_ms / 1000000), end_ms % 1000000)
  if not ttl_ms then
    return end_text, ARGV[CALL.lockTtlMs], ARGV[CALL.recordTtlMs]
  end
  -- include integer-text.lua
  local extra_ms = ttl_ms - ARGV[CALL.ttlMs]
  return end_text,
    integer_text(ARGV[CALL.lockTtlMs] + extra_ms),
    integer_text(ARGV[CALL.recordTtlMs] + extra_ms)
end
