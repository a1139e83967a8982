--[[
  Reads and writes the two strings that a node keeps for a key:

    the lock    `<holder>`, under the key's own name, as in any Redlock
    the record  `<fence> <end in ms> <holder>`, or only `<fence>`, under `{<key>}:fence`

  The fence is the largest proposal that the node has accepted. A lock ends at the time in its record, and
  Redis deletes it only later (N10).

  At maxmemory, Redis rejects a write only if it is the script's first. That decides the order of writes
  in all files: a grant begins with a write that may be rejected, and a release with one that never is.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  `call` (vote.lua) and keys (requests.lua), as arguments
  Gives  the table at the end
]]

-- include integer-text.lua

--[[
  Input   a key
  Output  its fence; 0 if it has no record; nil if another program's text is in place of the record
]]
local function fence_of(key)
  if not key.record then
    return 0
  end
  local digits = string.match(key.record, '^%d+')
  if digits and (#digits == FENCE_DIGITS or digits == key.record or string.find(key.record, '^%d+ %d+ ')) then
    return digits + 0
  end
end

--[[
  Who holds a key (N10).

  Input   the call; a key
  Output  the holder, or false if the key is free or its lock has ended.
          If the record names the lock, ended or not: also its end in ms, and the fence as text.
]]
local function holder_of(call, key)
  if not key.lock then
    return false
  end
  local fence_text, end_text, holder_position = string.match(key.record or '', '^(%d+) (%d+) ()')
  if not fence_text or string.sub(key.record, holder_position) ~= key.lock then
    -- Another library's lock, which lasts until Redis deletes it.
    return key.lock
  end
  local end_ms = end_text + 0
  return end_ms >= call.now_ms and key.lock, end_ms, fence_text
end

-- Formatted once for a whole batch, which saves 6% of each acquire.
local usual_end_text

--[[
  The times of a lock that begins now (N10).

  Input   the call; the lock's ttl in ms, or nothing for the usual one
  Output  as text, in ms: its end, the Redis expiry of the lock, and that of the record
]]
local function times_for(call, ttl_ms)
  if not ttl_ms then
    usual_end_text = usual_end_text or integer_text(call.now_ms + ARGV[CALL.ttlMs])
    return usual_end_text, ARGV[CALL.lockTtlMs], ARGV[CALL.recordTtlMs]
  end
  local extra_ms = ttl_ms - ARGV[CALL.ttlMs]
  local lock_ttl = integer_text(ARGV[CALL.lockTtlMs] + extra_ms)
  local record_ttl = integer_text(ARGV[CALL.recordTtlMs] + extra_ms)
  return integer_text(call.now_ms + ttl_ms), lock_ttl, record_ttl
end

-- The locks that are free, but not deleted yet. One DEL for all saves 7% of a release in a batch.
local freed = {}

-- Frees a key's lock. It is deleted before the next SET, or at the end of the call.
local function free_lock(key)
  key.lock = false
  freed[#freed + 1] = key.name
end

local function delete_freed()
  for first = 1, #freed, UNPACK_MAX do
    redis.call('DEL', unpack(freed, first, math.min(#freed, first + UNPACK_MAX - 1)))
  end
  freed = {}
end

-- The names of the keys that had no record before this call (N11).
local new_records = {}

--[[
  Writes a key's lock or record.

  Input   a key; 'lock' or 'record'; the new value; its Redis expiry in ms
  Output  an error message if the write failed
]]
local function set(key, part, value, ttl)
  -- The DEL comes first: it may name this key, and at maxmemory it lets the SET pass (R1).
  if freed[1] then
    delete_freed()
  end

  local name = part == 'lock' and key.name or key.record_name
  local result
  if key[part] then
    result = redis.pcall('SET', name, value, 'PX', ttl)
  else
    -- MGET shows a record of another type as absent. NX keeps it from being overwritten.
    result = redis.pcall('SET', name, value, 'PX', ttl, 'NX')
  end
  if not result then
    return 'the key ' .. name .. FOREIGN_VALUE
  elseif result.err then
    return result.err
  end
  if part == 'record' and not key.record then
    new_records[#new_records + 1] = key.name
  end
  key[part] = value
end

return {
  integer_text = integer_text,
  fence_of = fence_of,
  holder_of = holder_of,
  times_for = times_for,
  free_lock = free_lock,
  delete_freed = delete_freed,
  set = set,
  new_records = new_records,
}
