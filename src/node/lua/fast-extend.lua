--[[
  A fast path of VOTE: grants the plain extensions at the start of a batch, before any module is loaded.
  A plain extension has one exclusive key and the usual ttl.

  It never refuses. It stops at the first request that it can't grant, and leaves that one and the rest to
  extend.lua, which has the general rules. vote.lua has checked the incarnation, its quarantine and the clock
  window (N1, N2, E1), and a marker that the client knows covers the usual ttl (N3).

  End to end, with 50 extensions in flight, it gives 1.3 times the extensions per second
  (benchmarks/costs.md).

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  Takes  KEYS and ARGV of vote.lua
  Gives  fast_extend
]]

--[[
  Input   the opcodes; the values of KEYS, which it updates; the node's time
  Output  the number of requests granted
]]
local function fast_extend(opcodes, values, now_ms)
  local has_waiters = values[2]
  -- Times as a record has them. They are of equal length, so they compare as text.
  local now_text = string.format(' %.0f ', now_ms)
  local end_text = string.format(' %.0f ', now_ms + ARGV[CALL.ttlMs])
  local granted_count = 0

  for position = 1, #opcodes, 2 do
    -- requests.lua describes the layout. Here each request has one key, one field and one queue.
    local letter, digit, _, next_digit = string.byte(opcodes, position, position + 3)
    if letter ~= OP.extend or digit ~= ZERO + 1 or next_digit == ZERO then
      break
    end
    local index = position + 2
    local holder = ARGV[CALL.count + 1 + granted_count]

    -- The lock is the holder's (E1). The record names it (N10).
    local old_record = values[index + 1] or ''
    if values[index] ~= holder or string.sub(old_record, RECORD_END_TO + 1) ~= holder then
      break
    end
    -- The lock hasn't ended (E1). Its end moves later (E3).
    local old_end_text = string.sub(old_record, FENCE_DIGITS + 1, RECORD_END_TO)
    if old_end_text < now_text or old_end_text > end_text then
      break
    end
    -- If the key has waiters, the reply needs a detail (Q7).
    if has_waiters and redis.pcall('ZCARD', KEYS[#opcodes + 3 + granted_count]) ~= 0 then
      break
    end

    -- The expiry moves later too (E3). Before Redis 7, GT is an error.
    if redis.pcall('PEXPIRE', KEYS[index], ARGV[CALL.lockTtlMs], 'GT') ~= 1 then
      break
    end
    local record = string.sub(old_record, 1, FENCE_DIGITS) .. end_text .. holder
    redis.pcall('SET', KEYS[index + 1], record, 'PX', ARGV[CALL.recordTtlMs])

    values[index + 1] = record
    granted_count = granted_count + 1
  end
  return granted_count
end
