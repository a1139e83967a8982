--[[
  A fast path of VOTE: grants the plain releases at the start of a batch, before any module is loaded.
  A plain release has one exclusive key, which its holder still has, and whose fence is its proposal.

  It stops at the first other request, and leaves that one and the rest to release.lua, which has the
  general rules. vote.lua has checked that no key has waiters (Q3).

  End to end, with 10 locks in flight, it gives 1.1 times the locks per second
  (benchmarks/costs.md).

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  Takes  KEYS and ARGV of vote.lua
  Gives  fast_release
]]

--[[
  Input   the opcodes; the values of KEYS, which it updates; the largest proposal allowed
  Output  the number of requests granted
]]
local function fast_release(opcodes, values, proposal_max)
  local lock_names = {}

  for position = 1, math.min(#opcodes, UNPACK_MAX), 2 do
    -- requests.lua describes the layout. Here each request has one key and two fields.
    local letter, digit, _, next_digit = string.byte(opcodes, position, position + 3)
    if letter ~= OP.release or digit ~= ZERO + BID_FIELDS or next_digit == ZERO then
      break
    end
    local index = position + 2
    local holder = ARGV[CALL.count + position]
    local proposal_text = ARGV[CALL.count + position + 1]

    -- Only the holder's own lock is deleted (R1).
    if values[index] ~= holder then
      break
    end
    -- The fence is the whole tombstone already (R2).
    local fence_text = string.sub(values[index + 1] or '', 1, FENCE_DIGITS)
    if fence_text ~= proposal_text or proposal_text + 0 > proposal_max then
      break
    end

    values[index] = false
    lock_names[#lock_names + 1] = KEYS[index]
  end

  if #lock_names > 0 then
    redis.call('DEL', unpack(lock_names))
  end
  return #lock_names
end
