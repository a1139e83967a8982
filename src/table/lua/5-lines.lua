-- A line has the clients that wait for a key, oldest first (W1 to W3). It can delay a grant, but never allow one.
-- A waiter's mode is x or s for the lock that it wants, w if it only watches, and X or S while the key is reserved
-- for it. Without WAITING in the table, no line is read.

-- A line is one text. Parsing and writing all of it for each request would make a crowd's cost quadratic.
local function line_of(key)
  return waiting and get(LINE .. key) or ''
end

-- Iterates over the waiters that have not lapsed. `from` is a waiter's position in the text.
local function waiters_in(text)
  local rows = string.gmatch(text, '()(%d+) (%d+) (%d+) (%a) (%S+) ([^\n]*)\n')
  return function()
    for from, since, ends, claim, mode, id, owner in rows do
      if ends + 0 >= now then
        return {
          from = from,
          since = since + 0,
          ends = ends + 0,
          claim = claim,
          mode = mode,
          id = id,
          owner = owner,
        }
      end
    end
  end
end

local function row_of(each)
  if each.ends > (waiting or 0) then
    waiting = each.ends
    set(WAITING, format('%.0f', waiting))
  end
  return format('%.0f %.0f %s %s %s %s\n', each.since, each.ends, each.claim, each.mode, each.id, each.owner)
end

local function write_line(key, text)
  if text ~= line_of(key) then
    set(LINE .. key, text ~= '' and text)
  end
end

-- An empty message only asks whether the waiter listens.
local function tell(waiter, message)
  local listeners = try('PUBLISH', 'holdfast:wake:' .. waiter.id, message)
  return type(listeners) == 'number' and listeners > 0
end

-- W2. Returns whether a waiter has heard. With `is_soon`, the key is still held, but for less long than it was.
local function wake(key, is_soon)
  local is_free, rest, is_heard = is_soon or not get(key), {}, false
  local admits = is_free and '[xs]' or (readers_of(key) and 's')
  local text = line_of(key)
  local has_watchers = find(text, ' w ', 1, true)
  for waiter in waiters_in(text) do
    if not (admits or has_watchers) then
      rest[#rest + 1] = string.sub(text, waiter.from)
      break
    elseif waiter.mode == 'w' and is_free then
      tell(waiter, key)
    elseif waiter.mode == 'w' then
      rest[#rest + 1] = row_of(waiter)
    elseif not (admits and find(waiter.mode, admits)) then
      admits, rest[#rest + 1] = admits and waiter.mode == 'S' and 's', row_of(waiter)
    elseif tell(waiter, key) then
      is_heard, admits = true, waiter.mode == 's' and 's'
      if waiter.claim ~= '0' and not get(key) then
        waiter.mode, waiter.ends = string.upper(waiter.mode), now + waiter.claim * 1000
        rest[#rest + 1] = row_of(waiter)
      end
    end
  end
  write_line(key, table.concat(rest))
  return is_heard
end

-- The line without a client's place as a waiter, or as a watcher.
local function without(text, id, is_watcher)
  local at = find(text, ' ' .. id .. ' ', 1, true)
  while at do
    -- No row has more than 80 bytes before its ID.
    local before = at > 80 and string.sub(text, at - 80, at) or '\n' .. string.sub(text, 1, at)
    local start, mode = match(before, '\n(%d+ %d+ %d+ (%a) )$')
    if start and (mode == 'w') == is_watcher then
      return string.sub(text, 1, at - #start) .. string.sub(text, find(text, '\n', at, true) + 1)
    end
    at = find(text, ' ' .. id .. ' ', at + 1, true)
  end
  return text
end

-- By bisection: how many bytes belong to those that have waited at least since then.
local function bytes_before(text, since)
  local low, high = 0, #text
  while low < high do
    local middle = math.floor((low + high) / 2)
    local ending = middle == 0 and 0 or find(text, '\n', middle, true)
    if ending < #text and match(text, '^%d+', ending + 1) + 0 <= since then
      low = middle + 1
    else
      high = middle
    end
  end
  return low == 0 and 0 or find(text, '\n', low, true)
end

-- Replaces a client's place in a line by `place`, or only removes it (W1).
local function queue(key, id, mode, place)
  local text = without(line_of(key), id, mode == 'w')
  local first = waiters_in(text)()
  text = first and string.sub(text, first.from) or ''
  local since, stay, claim, owner = match(place, '^(%d+) (%d+) (%d+) (.*)')
  -- Clients beyond about 1,000 poll.
  if since and #text < 100000 then
    local waiter =
      { since = since + 0, ends = now + stay * 1000, claim = claim, mode = mode, id = id, owner = owner }
    local at = bytes_before(text, waiter.since)
    text = string.sub(text, 1, at) .. row_of(waiter) .. string.sub(text, at + 1)
  end
  write_line(key, text)
end
