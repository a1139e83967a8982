--[[
  A fast path of VOTE: grants the plain acquires at the start of a batch, before any module is loaded.
  A plain acquire has one exclusive key, the usual ttl and no waiter.

  It never refuses. It stops at the first request that it can't grant, and leaves that one and the rest to
  acquire.lua, which has the general rules. vote.lua has checked the incarnation, its quarantine and the clock
  window (N1, N2, N8), and a marker that the client knows covers the usual ttl (N3).

  End to end, on one node, it gives 1.1 times the locks per second with one lock in flight, and 1.2 times
  with 50 (benchmarks/costs.md).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  KEYS and ARGV of vote.lua
  Gives  fast_acquire
]]

--[[
  Input   the opcodes; the values of KEYS, which it updates; the node's time; the largest proposal allowed
  Output  the number of requests granted; the names of the keys that had no record
]]
local function fast_acquire(opcodes, values, now_ms, proposal_max)
  local granted_count = 0
  local new_records = {}
  local floor, end_text

  for position = 1, #opcodes, 2 do
    -- requests.lua describes the layout. Here each request has one key and two fields.
    local letter, digit, _, next_digit = string.byte(opcodes, position, position + 3)
    local is_plain = letter == OP.acquire and digit == ZERO + BID_FIELDS and next_digit ~= ZERO
    local index = position + 2
    -- The key has no lock (N6).
    if not is_plain or values[index] then
      break
    end

    local holder = ARGV[CALL.count + position]
    local proposal_text = ARGV[CALL.count + position + 1]
    local proposal = proposal_text + 0
    local old_record = values[index + 1]
    local fence = not old_record and 0 or tonumber(string.sub(old_record, 1, FENCE_DIGITS))
    floor = floor or ARGV[CALL.floor] + 0
    -- The proposal exceeds the fence and the floor (N4, N7). It is at most leadUs ahead (N8).
    if not (fence and proposal > fence and proposal > floor and proposal <= proposal_max) then
      break
    end

    -- Writes the lock (N9). NX fails if an earlier request of the batch took the key, or if it is of another
    -- type.
    local result = redis.pcall('SET', KEYS[index], holder, 'PX', ARGV[CALL.lockTtlMs], 'NX')
    if not (result and result.ok) then
      break
    end
    end_text = end_text or string.format(' %.0f ', now_ms + ARGV[CALL.ttlMs])
    local record = proposal_text .. end_text .. holder
    local condition = old_record and 'XX' or 'NX'
    result = redis.pcall('SET', KEYS[index + 1], record, 'PX', ARGV[CALL.recordTtlMs], condition)
    if not (result and result.ok) then
      redis.call('DEL', KEYS[index])
      break
    end

    if not old_record then
      new_records[#new_records + 1] = KEYS[index]
    end
    values[index] = holder
    values[index + 1] = record
    granted_count = granted_count + 1
  end
  return granted_count, new_records
end
