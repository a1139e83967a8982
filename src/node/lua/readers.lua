-- The readers of a key (J2 to J6): a sorted set. A reader's score is its end in ms, a released reader's is minus its
-- proposal, and the empty name's is minus the bound.
local fence_ttl, linger = ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs], ARGV[CALL.lockTtlMs] - ARGV[CALL.ttlMs]
local function readers_of(i) return keys[queues + math.floor((last - first + 2 + i - first) / 2)] end
local function score_of(i, name) return try('ZSCORE', readers_of(i), name) end
-- J2: the stored bound, which counts only while the record names the readers.
local function stored_bound(i)
  local score = string.match(values[i + 1] or '', '^%d+ %d+ (.*)$') == READERS and tonumber(score_of(i, ''))
  return score and -score
end
local function bound_of(i)
  local fence, bound, holder, ends = fence_of(i), stored_bound(i), holder_of(i)
  if bound then return math.min(bound, fence) end
  return ends and not holder and math.max(fence, ends * 1000) or fence -- N4
end
local function is_behind_writer(i, since, waiter) -- J5
  local queue = keys[queues + math.floor((i - first) / 2)]
  local waiting = values[2] and try('ZRANGE', queue, 0, WRITERS_SOUGHT - 1, 'WITHSCORES') or {}
  for j = 1, #waiting, 2 do
    if waiting[j + 1] - since >= 0 then return false end
    if waiting[j + 1] % 2 == 0 and waiting[j] ~= waiter then
      local heard = try('PUBSUB', 'NUMSUB', NOTICE_CHANNEL .. waiting[j])
      if heard.err or heard[2] ~= 0 then return true end
    end
  end
end
-- Negative if no reader is left.
local function last_end(i) return (redis.call('ZRANGE', readers_of(i), -1, -1, 'WITHSCORES')[2] or -1) + 0 end
-- J3: the record ends with the last reader. Without a fence, it holds foreign text and is left alone.
local function write(i, fence)
  local left = last_end(i) - now_ms
  local lock_ttl = math.max(1, left + linger)
  -- The last end may be long past while the fence is recent.
  local record_ttl = whole(math.max(lock_ttl, math.max(0, left) + fence_ttl))
  set(i, READERS, whole(lock_ttl))
  if fence then set(i + 1, whole(fence) .. ' ' .. whole(now_ms + left) .. ' ' .. READERS, record_ttl) end
  redis.call('PEXPIRE', readers_of(i), record_ttl)
end
module = {}
-- Runs `step` for each shared key, up to the first error message.
function module.each(step, ...)
  local failure
  for i = first, last, 2 do failure = failure or shared[i] and step(i, ...) end
  return failure
end
function module.has(i, v)
  local ends = holder_of(i) == READERS and tonumber(score_of(i, v))
  return ends and ends >= now_ms
end
-- Returns the holder that blocks the reader (v if it is known already), the bound, and whether it was granted before.
function module.view(i, v, p, since, waiter)
  local score, lock = score_of(i, v), holder_of(i)
  if type(score) == 'table' then return nil end
  local bound = bound_of(i)
  if score and module.has(i, v) then return v, bound, true end
  if score and score + 0 < 0 then return v, math.max(bound, p), false end -- J4
  local is_open = lock == READERS and score_of(i, '') and not is_behind_writer(i, since, waiter)
  return not is_open and lock, bound, false
end
-- J3: sets the bound, and drops readers from before the last writer. ZADD comes first, so that maxmemory rejects the request.
function module.open(i)
  local key, bound, is_read = readers_of(i), stored_bound(i), values[i] == READERS
  if is_read and bound then return end
  -- If another program overwrote the record, now + B covers every fence.
  local score = whole(-math.max(1, bound or bound_of(i) or proposal_max))
  local done = try('ZADD', key, score, '')
  if type(done) == 'table' then return done.err end
  redis.call('PEXPIRE', key, whole(fence_ttl + linger))
  redis.call('ZREMRANGEBYSCORE', key, '(' .. score, '(0')
  if not is_read then redis.call('ZREMRANGEBYSCORE', key, 0, '+inf') end
end
function module.add(i, v, p, ttl)
  local done = try('ZADD', readers_of(i), whole(now_ms + ttl), v)
  if type(done) == 'table' then return done.err end
  redis.call('ZREMRANGEBYSCORE', readers_of(i), 0, '(' .. whole(now_ms - linger))
  write(i, math.max(fence_of(i), p))
end
-- E3. A writer becomes the first reader (J6).
function module.extend(i, v, ttl)
  local was_writer, _, ends = values[i] == v, holder_of(i)
  if was_writer then module.open(i) else ends = score_of(i, v) + 0 end
  redis.call('ZADD', readers_of(i), whole(math.max(now_ms + ttl, ends or 0)), v)
  write(i, fence_of(i))
  if was_writer and values[2] then use('queue').wake(i, true) end
end
-- J3: the last reader frees the key. Returns whether v was a reader.
function module.remove(i, v)
  local ends = values[i] == READERS and tonumber(score_of(i, v))
  if not ends or ends < 0 then return false end
  redis.call('ZREM', readers_of(i), v)
  if last_end(i) < 0 then values[i], freed[#freed + 1] = false, keys[i] else write(i, fence_of(i)) end
  return true
end
-- J4. Returns false if the server rejected the write.
function module.note_released(i, v, tombstone)
  local key, bound = readers_of(i), stored_bound(i)
  if not bound or tombstone <= bound or (score_of(i, v) or 0) + 0 < 0 then return true end
  if freed[1] then delete_freed() end
  if type(try('ZADD', key, whole(-tombstone), v)) == 'table' then return false end
  local function raise_bound(score)
    redis.call('ZREMRANGEBYSCORE', key, '(' .. score, '(0')
    redis.call('ZADD', key, score, '')
  end
  if bound < now - 2 * RELEASED_KEPT_US then raise_bound(whole(-math.min(now - RELEASED_KEPT_US, fence_of(i)))) end
  if redis.call('ZCOUNT', key, '-inf', '(0') > RELEASED_MAX + 1 then
    local middle = math.floor(RELEASED_MAX / 2)
    raise_bound(redis.call('ZRANGE', key, middle, middle, 'WITHSCORES')[2])
  end
  return true
end
