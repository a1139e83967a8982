--[[
  After a run of reserved turns, a key stays open to all clients for twice as long (Q10). The member
  OPEN_TIME of the key's queue stores that. format/queue.ts describes its score.

  Kernel: mutual exclusion (S1) depends on this file only in that it must leave locks alone (spec/audit.md).

  Takes  nothing
  Gives  may_reserve
]]

--[[
  Input   what is stored: the end of the open time in ms, or minus the length of the run, or nil;
          the last three inputs of may_reserve
  Output  what to store next
]]
local function after_offer(stored, now_us, since_us, proposal)
  local now_ms = math.floor(now_us / 1000)
  if stored and stored <= 0 then
    if not proposal then
      return stored
    end
    local run_ms = math.max(0, math.floor((now_us - proposal) / 1000)) - stored
    -- A run serves those that were waiting when it began, or it might never end.
    if since_us and now_us - since_us > 1000 * run_ms then
      return -run_ms
    end
    return now_ms + math.min(OPEN_TIME_FACTOR * run_ms, OPEN_TIME_MS_MAX)
  end
  if stored and stored > now_ms and stored <= now_ms + OPEN_TIME_MS_MAX then
    return stored
  end
  return since_us and 0
end

--[[
  Input   the Redis keys of a queue and of the waiting flag; the node's time; when the waiter that claims
          the key began to wait, if one does; the proposal of the lock that was just released, if one was
  Output  whether the claim may become a reservation
]]
local function may_reserve(queue_name, flag_name, now_us, since_us, proposal)
  -- This reads the score. The least ACL user of the manual may not run ZSCORE.
  local score = tonumber(redis.pcall('ZADD', queue_name, 'XX', 'INCR', '0', OPEN_TIME))
  local stored = after_offer(score and math.floor((score - OPEN_TIME_SCORE) / 2), now_us, since_us, proposal)
  if stored then
    local score_text = string.format('%.0f', OPEN_TIME_SCORE + 2 * stored)
    -- Another program's value in the queue's place must get no expiry.
    if tonumber(redis.pcall('ZADD', queue_name, score_text, OPEN_TIME)) then
      redis.pcall('PEXPIRE', queue_name, QUEUE_TTL_TEXT)
      redis.pcall('SET', flag_name, '1', 'PX', QUEUE_TTL_TEXT)
    end
  elseif score then
    redis.pcall('ZREM', queue_name, OPEN_TIME)
  end
  return since_us and stored <= 0
end
