--[[
  FORGET deletes what ended locks have left, and raises the floor to stand in for it (N11).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  KEYS   1     the marker
         2     the list of records (record-list.lua)
         3…    the lock of each key
         then  their records, and then their readers
  ARGV   1     the time in µs to which the floor may rise
         2     '1' if room is short: expired locks and readers go too
         3…    two for each of the list's entries that hold these keys: the entry, and its number of names
  Reply  the number of records deleted
]]

-- include now.lua
-- include integer-text.lua
-- include fields.lua
-- include list-entry.lua

-- Returns the holder and the end in ms of the last lock, if the record has them.
local function last_lock_in(record)
  local end_ms, holder = string.match(record, '^%d+ (%d+) (.*)$')
  return holder, end_ms
end

--[[
  Input   a key's lock, or false if it is absent or of another type; its record; its fence
  Output  the lowest floor that can stand in for the key, or nil if none can
]]
local function floor_for(lock, record, fence)
  if not lock then
    return fence
  end
  local holder, end_ms = last_lock_in(record)
  if lock == holder then
    -- This clock may be ahead, and the lock still valid (N4). A proposal may run ahead of the clock (N8), so
    -- only a floor that far beyond the end keeps the key closed until then.
    return math.max(fence, end_ms * 1000 + FORGOTTEN_LEAD_US)
  end
  -- Any other value is another library's lock, or a reservation (N10).
  return nil
end

local now_us = read_time_us()
-- include effects.lua

local list_name = KEYS[2]
local is_short = ARGV[2] == '1'
local key_count = math.floor((#KEYS - 2) / 3)
local values = redis.call('MGET', unpack(KEYS, 1, 2 + 2 * key_count))
local marker = split_marker(values[1])
if #marker ~= MARKER.count or marker[MARKER.version] ~= MARKER_VERSION then
  return 0
end

-- The floor never falls, and never rises above the node's time.
local old_floor = marker[MARKER.floor] + 0
local new_floor = math.max(old_floor, math.min(ARGV[1] + 0, now_us))

-- The arguments of DEL, and of the list's ZADD.
local deleted, relisted = {}, {}
local deleted_count, forgotten_count = 0, 0

local function forget_key(index)
  deleted[deleted_count + 1] = KEYS[index + key_count]
  deleted[deleted_count + 2] = KEYS[index + 2 * key_count]
  deleted_count = deleted_count + 2
  -- MGET shows a lock of another type as absent, and that one stays (N6).
  if values[index] then
    deleted_count = deleted_count + 1
    deleted[deleted_count] = KEYS[index]
  end
  forgotten_count = forgotten_count + 1
end

-- Gives a key an entry of its own.
local function relist(index, time_us)
  relisted[#relisted + 1] = integer_text(time_us - time_us % 1000)
  relisted[#relisted + 1] = escaped(KEYS[index])
end

local needs_new_floor = false
for index = 3, 2 + key_count do
  local lock = values[index]
  local record = values[index + key_count] or ''
  local fence = (string.match(record, '^%d+') or 0) + 0
  local needed_floor = floor_for(lock, record, fence)
  if fence == 0 then
    -- The record is gone already.
  elseif needed_floor and needed_floor > new_floor then
    -- By its last use. A long lock may be released early, so it is due again at twice its age.
    relist(index, math.min(needed_floor, now_us + math.abs(now_us - fence)))
  elseif needed_floor and (is_short or not (lock or last_lock_in(record) == READERS)) then
    forget_key(index)
    needs_new_floor = needs_new_floor or needed_floor > old_floor
  else
    relist(index, now_us)
  end
end

-- DEL comes first, so that this works at maxmemory.
if deleted[1] then
  redis.call('DEL', unpack(deleted))
end
if needs_new_floor then
  marker[MARKER.floor] = integer_text(new_floor)
  redis.call('SET', KEYS[1], table.concat(marker, '|'))
end

-- Another client may have removed an entry, and its part of the tally, already. An entry of one name has no part.
local further_count, single_entries = 0, {}
for position = 3, #ARGV, 2 do
  local entry, name_count = ARGV[position], ARGV[position + 1]
  if name_count == '1' then
    single_entries[#single_entries + 1] = entry
  elseif redis.pcall('ZREM', list_name, entry) == 1 then
    further_count = further_count + name_count - 1
  end
end
if single_entries[1] then
  redis.pcall('ZREM', list_name, unpack(single_entries))
end
if further_count > 0 then
  local tally = redis.pcall('ZADD', list_name, 'INCR', integer_text(further_count), LIST_TALLY)
  if (tonumber(tally) or 0) >= 0 then
    redis.pcall('ZREM', list_name, LIST_TALLY)
  end
end
if ARGV[3] and relisted[1] then
  redis.pcall('ZADD', list_name, unpack(relisted))
  redis.pcall('PEXPIRE', list_name, LIST_TTL_TEXT)
end
return forgotten_count
