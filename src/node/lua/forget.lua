-- FORGET deletes the records of free keys, and raises the floor to cover their fences (N11).
--
-- KEYS   marker; lock and fence of every key
-- ARGV   the time in µs to which the floor may rise
-- Reply  the number of records deleted

-- include fields.lua
-- include now.lua
-- include effects.lua
local found = redis.call('MGET', unpack(KEYS))
local marker = fields_of(found[1])
if #marker ~= MARKER.count or marker[MARKER.version] ~= MARKER_VERSION then return 0 end
local floor = marker[MARKER.floor] + 0
local risen, has_risen, spent = math.max(floor, math.min(ARGV[1] + 0, now)), false, {}
for i = 2, #KEYS, 2 do
  local fence, rest = string.match(found[i + 1] or '', '^(%d+)(.*)$')
  fence = (fence or 0) + 0
  if fence > 0 and not found[i] and fence <= risen and string.match(rest, '^ %d+ (.*)$') ~= READERS then
    spent[#spent + 1] = KEYS[i + 1]
    if fence > floor then has_risen = true end
  end
end
if #spent == 0 then return 0 end
-- DEL comes first, so that this works at maxmemory.
local deleted = redis.call('DEL', unpack(spent))
if has_risen then
  marker[MARKER.floor] = string.format('%.0f', risen)
  redis.call('SET', KEYS[1], table.concat(marker, '|'))
end
return deleted
