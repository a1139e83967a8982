--[[
  Moves the end of one writer's lock (E1, E3). No other code does.

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  Takes  nothing
  Gives  prolong and prolong_expiry
]]

-- include integer-text.lua

-- PEXPIRE has the option GT since Redis 7. The first failure turns it off for the rest of the call.
local has_gt_option = true

--[[
  Moves the Redis expiry of a lock, but never to an earlier time (E3).

  Input   the Redis key of a lock; the new expiry in ms, as text
  Output  the present expiry in ms, if that is longer and stays
]]
local function prolong_expiry(name, ttl)
  local moved = has_gt_option and redis.pcall('PEXPIRE', name, ttl, 'GT')
  if moved == 1 then
    return nil
  end
  has_gt_option = moved == 0

  local present_ttl_ms = redis.call('PTTL', name)
  local is_longer = present_ttl_ms > ttl + 0
  if not has_gt_option then
    -- It writes even if nothing changes, so that at maxmemory the record's SET is not the first write.
    redis.call('PEXPIRE', name, is_longer and integer_text(present_ttl_ms) or ttl)
  end
  return is_longer and present_ttl_ms or nil
end

--[[
  The expiry moves first, since PEXPIRE works at maxmemory.

  Input   the call; the position of a lock that the holder has; the holder; the lock's end and fence, if its
          record names it; the ttl in ms, and its three times of times.lua
  Output  nothing
]]
local function prolong(call, at, holder, old_end_ms, fence_text, ttl_ms, end_text, lock_ttl, record_ttl)
  if not old_end_ms then
    -- Another library's lock has no record, and ends by its expiry (N10).
    prolong_expiry(KEYS[at], integer_text(ttl_ms))
    return
  end

  local longer_ttl_ms = prolong_expiry(KEYS[at], lock_ttl)
  if longer_ttl_ms or old_end_ms > call.now_ms + ttl_ms then
    -- A later end stays (E3). The record lives at least as long as the lock (N10).
    local remaining_ms = math.max(ttl_ms, old_end_ms - call.now_ms)
    local fence_ttl_ms = ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs]
    end_text = integer_text(call.now_ms + remaining_ms)
    record_ttl = integer_text(math.max(remaining_ms + fence_ttl_ms, longer_ttl_ms or 0))
  end
  local record = fence_text .. ' ' .. end_text .. ' ' .. holder
  redis.call('SET', KEYS[at + 1], record, 'PX', record_ttl)
  values[at + 1] = record
end
