-- Redis doesn't undo a script that fails. So changes of the table wait in `changed`, and `flush` writes them together.

local format, match, max = string.format, string.match, math.max
local mark, waiting, now = stored_mark + 0, tonumber(stored[3]), time and time[1] * 1e6 + time[2]

-- The fields that this call has read or changed; false for one that is missing.
local fields, changed = {}, {}
for at = 2, #KEYS do
  fields[KEYS[at]] = stored[at + 2]
end
for at = 2, granted + 1 do
  fields[KEYS[at]] = nil
end

local function get(field)
  if fields[field] == nil then
    fields[field] = call('HGET', TABLE, field)
  end
  return fields[field]
end

local function set(field, text)
  fields[field], changed[field] = text, text
end

local function raise(least)
  if least > mark then
    mark = least
    set(MARK, format('%.0f', mark))
  end
end

-- The horizons in use: in ms, until when, and since when a client has relied on each (C9).
local function stored_horizons()
  local horizons = {}
  for ms, ends, since in string.gmatch(get(HORIZON) or '', '(%d+) (%d+) (%d+)') do
    horizons[#horizons + 1] = ends + 0 >= now and { ms = ms + 0, ends = ends + 0, since = since + 0 } or nil
  end
  return horizons
end

-- Lua's stack limits the arguments of one command.
local function in_parts(command, words)
  for at = 1, #words, 2000 do
    call(command, TABLE, unpack(words, at, math.min(#words, at + 1999)))
  end
end

-- The mark rises before an entry goes.
local function flush()
  local written, deleted = {}, {}
  for field, text in pairs(changed) do
    if text then
      local size = #written
      written[size + 1], written[size + 2] = field, text
    else
      deleted[#deleted + 1] = field
    end
  end
  in_parts('HSET', written)
  in_parts('HDEL', deleted)
end

-- At maxmemory, Redis refuses a write that may grow only if it is the script's first (T8).
local function allow_growth()
  call('HDEL', TABLE, '')
end
