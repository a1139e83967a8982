-- An entry is one holder's lock on one key. A writer's is the key's field. With readers, that field counts them, and
-- each has a field of its own and a numbered place, so that no step depends on their number.

-- The plain key's value while readers hold it.
local READERS = 'readers#table'
-- The keeper of a lock that nobody may extend (T7).
local REVOKED = '!'

-- The count of a key's readers, or nil if it has none.
local function readers_of(key)
  local text = get(key)
  return text and not find(text, '\n', 1, true) and tonumber(text) or nil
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

local function read_entry(key, field)
  local holder, keeper, place, previous, born, first, ends, relied, bound, fence =
    match(get(field) or '', '^([^\n]*)\n(%S+) (%d+) (%S+) (%d+) (%d+) (%d+) (%d+) (%d+) (%d+)')
  return holder
    and {
      key = key,
      field = field,
      holder = holder,
      keeper = keeper,
      place = place + 0,
      previous = previous,
      born = born + 0,
      first = first + 0,
      ends = ends + 0,
      relied = relied + 0,
      bound = bound + 0,
      fence = fence + 0,
    }
end

local function own_entry(key, holder)
  local entry = read_entry(key, field_of(key, holder))
  return entry and entry.holder == holder and entry or nil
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
  if value and redis.pcall('GET', key) == value then
    call('DEL', key)
  end
end

-- Removes an entry that its holder has not released (T4).
local function remove(entry, least_mark)
  raise(max(mark + 1, least_mark or max(entry.relied, entry.bound)))
  delete_plain(entry.key, drop(entry.key, entry.field, entry.holder, entry.place))
end
