-- An entry is one holder's lock on one key. A writer's is the key's field. With readers, that field counts them, and
-- each has a field of its own and a numbered place, so that no step depends on their number.

-- The plain key's value while readers hold it.
local READERS = 'readers#table'
-- The keepers of a lock that nobody has adopted, and of one that nobody may extend (T7).
local FIRST, REVOKED = '-', '!'
local RESTORES = 'holdfast:key:restores'

-- The count of a key's readers, or nil if it has none.
local function readers_of(key)
  return tonumber(get(key))
end

local function reader_field(key, holder)
  return READER .. holder .. '\n' .. key
end

local function place_field(key, place)
  return PLACE .. place .. '\n' .. key
end

-- The field in which this holder's entry would be.
local function field_of(key, holder)
  return readers_of(key) and reader_field(key, holder) or key
end

-- An entry's later times are stored as their distance from its first grant, and as `-` if they are 0.
local function time_after(first, distance)
  return distance == '-' and 0 or first + distance
end

local function distance_from(first, us)
  return us == 0 and '-' or format('%.0f', us - first)
end

local function read_entry(key, field)
  local holder, keeper, place, previous, born, first, ends, relied, bound, fence, taken =
    match(get(field) or '', '^([^\n]*)\n(%S+) (%d+) (%S+) (%d+) (%d+) (%S+) (%S+) (%S+) (%S+) ?(%d*)')
  first = tonumber(first)
  return holder
    and {
      key = key,
      field = field,
      holder = holder,
      keeper = keeper,
      place = place + 0,
      previous = previous,
      born = born + 0,
      first = first,
      ends = time_after(first, ends),
      relied = time_after(first, relied),
      bound = time_after(first, bound),
      fence = time_after(first, fence),
      taken = tonumber(taken),
    }
end

local function own_entry(key, holder)
  local entry = read_entry(key, field_of(key, holder))
  return entry and entry.holder == holder and entry or nil
end

-- An entry's text after its holder. Lua's own conversion keeps only 14 digits.
local function tail_of(e)
  local words = { format('\n%s %d %s %.0f %.0f', e.keeper, e.place, e.previous, e.born, e.first) }
  for at, us in ipairs({ e.ends, e.relied, e.bound, e.fence }) do
    words[at + 1] = distance_from(e.first, us)
  end
  words[#words + 1] = e.taken and format('%.0f', e.taken)
  return table.concat(words, ' ')
end

local function write_entry(entry)
  set(entry.field, entry.holder .. tail_of(entry))
end

local function reader_at(key, place)
  return own_entry(key, get(place_field(key, place)))
end

-- Deletes an entry, and moves the last reader into its place. Returns the plain key's value if no entry is left.
local function drop(key, field, holder, place)
  if place == 0 then
    set(key, false)
    return holder
  end
  local last = reader_at(key, readers_of(key))
  local left = last.place - 1
  set(place_field(key, last.place), false)
  if last.place ~= place then
    last.place = place
    write_entry(last)
    set(place_field(key, place), last.holder)
  end
  set(field, false)
  set(key, left > 0 and tostring(left))
  return left == 0 and READERS
end

-- A key of another type gives a table, which equals no value.
local function delete_plain(key, value)
  if value and try('GET', key) == value then
    call('DEL', key)
  end
end

-- T10. A repair of a cluster may have restored an old copy of this table, in which the entry hides a later one. Returns since
-- when no key has been restored on this server, if the entry is older than that.
local restored_by
local function copied_by(entry)
  if not restored_by and find(TABLE, '{', 1, true) then
    local count, statistics = 0, try('INFO', 'commandstats')
    for calls in
      string.gmatch(type(statistics) == 'string' and statistics or '', 'cmdstat_restore[%a-]*:calls=(%d+)')
    do
      count = count + calls
    end
    local known, since = match(get(RESTORES) or '0 0', '(%d+) (%d+)')
    restored_by = count == known + 0 and since + 0 or now
    if restored_by ~= since + 0 then
      set(RESTORES, format('%.0f %.0f', count, now))
    end
  end
  return restored_by and entry.first < restored_by and restored_by
end

-- Removes an entry that its holder has not released (T4). A sweep leaves a writer's plain key to expire, since it may be another user's.
local function remove(entry, least_mark, is_swept)
  raise(max(mark + 1, least_mark or max(entry.relied, entry.bound)))
  local value = drop(entry.key, entry.field, entry.holder, entry.place)
  local left = value ~= READERS and not is_swept and try('PTTL', entry.key)
  -- Another library may have set its own value again, for longer.
  if value == READERS or (left and left >= 0 and left <= max(0, entry.ends - now) / 1000 + 2) then
    delete_plain(entry.key, value)
  end
end
