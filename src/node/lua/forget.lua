--[[
  FORGET deletes what ended locks have left, and raises the floor to stand in for it (N11).

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (docs/audit.md).
  stored-keys.ts has the same rules.

  KEYS   1   the marker
         2   the list of records (record-list.lua)
         3…  three for each key: its lock, its record, and its readers
  ARGV   1   the time in µs to which the floor may rise
         2   '1' if room is short: expired locks and readers go too
  Reply  the number of records deleted
]]

-- include now.lua
-- include integer-text.lua
-- include fields.lua

--[[
  Input   a key's lock, or false if it is absent or of another type; the three fields of its record
  Output  the lowest floor that can stand in for the key, or nil if none can
]]
local function floor_for(lock, fence, end_ms, holder)
  if not lock then
    return fence
  elseif lock == holder then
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
local values = redis.call('MGET', unpack(KEYS))
local marker = split_marker(values[1])
if #marker ~= MARKER.count or marker[MARKER.version] ~= MARKER_VERSION then
  return 0
end

-- The floor never falls, and never rises above the node's time.
local old_floor = marker[MARKER.floor] + 0
local new_floor = math.max(old_floor, math.min(ARGV[1] + 0, now_us))

-- The arguments of DEL, and of the list's ZREM and ZADD.
local deleted, unlisted, postponed = {}, {}, {}
local forgotten_count = 0

local function forget_key(index)
  -- MGET shows a lock of another type as absent, and that one stays (N6).
  for position = values[index] and index or index + 1, index + 2 do
    deleted[#deleted + 1] = KEYS[position]
  end
  unlisted[#unlisted + 1] = KEYS[index]
  forgotten_count = forgotten_count + 1
end

-- Lists a key by its last use. A long lock may be released early, so it is due again at twice its age.
local function postpone(index, fence, needed_floor)
  postponed[#postponed + 1] = integer_text(math.min(needed_floor, now_us + math.abs(now_us - fence)))
  postponed[#postponed + 1] = KEYS[index]
end

local needs_new_floor = false
for index = 3, #KEYS, 3 do
  local lock = values[index]
  local fence_text, end_text, holder = string.match(values[index + 1] or '', '^(%d+) ?(%d*) ?(.*)$')
  local fence = tonumber(fence_text) or 0
  local needed_floor = floor_for(lock, fence, tonumber(end_text), end_text ~= '' and holder)
  if fence == 0 then
    unlisted[#unlisted + 1] = KEYS[index]
  elseif needed_floor and needed_floor > new_floor then
    postpone(index, fence, needed_floor)
  elseif needed_floor and (is_short or not (lock or holder == READERS)) then
    forget_key(index)
    needs_new_floor = needs_new_floor or needed_floor > old_floor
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

if unlisted[1] then
  redis.pcall('ZREM', list_name, unpack(unlisted))
end
if postponed[1] then
  redis.pcall('ZADD', list_name, 'XX', unpack(postponed))
end
return forgotten_count
