-- Released locks, which share one DEL.
local freed = {}
local function delete_freed()
  for i = 1, #freed, UNPACK_MAX do redis.call('DEL', unpack(freed, i, math.min(#freed, i + UNPACK_MAX - 1))) end
  freed = {}
end
local function whole(x) return string.format('%.0f', x) end
-- Returns an error message on failure. MGET shows a key of another type as absent: NX keeps it from being overwritten.
local function set(i, text, ttl)
  -- The DEL comes first: it may name this key, and at maxmemory it lets the SET pass (R1).
  if freed[1] then delete_freed() end
  local done
  if values[i] then done = try('SET', keys[i], text, 'PX', ttl)
  else done = try('SET', keys[i], text, 'PX', ttl, 'NX') end
  if not done then return 'the key ' .. keys[i] .. FOREIGN_VALUE end
  if done.err then return done.err end
  values[i] = text
end
-- The largest proposal accepted for a lock; nil if its fence key holds foreign text.
local function fence_of(i)
  local record = values[i + 1]
  if not record then return 0 end
  local digits = match(record, '^%d+')
  if digits and (#digits == FENCE_DIGITS or digits == record or string.find(record, '^%d+ %d+ ')) then return digits + 0 end
end
-- N10: the holder, or false if the key is free or its lock has ended. If the record names the lock, also its end and fence text.
local function holder_of(i)
  local lock = values[i]
  if not lock then return false end
  local fence, ends, recorded = match(values[i + 1] or '', '^(%d+) (%d+) (.*)$')
  if recorded ~= lock then return lock end
  ends = ends + 0
  return ends >= now_ms and lock, ends, fence
end
