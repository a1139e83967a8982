-- A line has the clients that wait for a key, oldest first (W1 to W3). It can delay a grant, but never allow one.
-- A waiter's mode is x or s for the lock that it wants, w if it only watches, and X or S while the key is reserved
-- for it. Without WAITING in the table, no line is read.

local function read_line(key)
  local line, pattern = {}, '(%d+) (%d+) (%d+) (%a) (%S+) ([^\n]*)\n'
  for since, ends, claim, mode, id, owner in string.gmatch(waiting and get(LINE .. key) or '', pattern) do
    if ends + 0 >= now then
      line[#line + 1] =
        { since = since + 0, ends = ends + 0, claim = claim, mode = mode, id = id, owner = owner }
    end
  end
  return line
end

local function write_line(key, line)
  local texts = {}
  for at, each in ipairs(line) do
    texts[at] =
      format('%.0f %.0f %s %s %s %s\n', each.since, each.ends, each.claim, each.mode, each.id, each.owner)
    if each.ends > (waiting or 0) then
      waiting = each.ends
      set(WAITING, format('%.0f', waiting))
    end
  end
  if #line > 0 or (waiting and get(LINE .. key)) then
    set(LINE .. key, #line > 0 and table.concat(texts))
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
  for _, waiter in ipairs(read_line(key)) do
    if waiter.mode == 'w' and is_free then
      tell(waiter, key)
    elseif waiter.mode == 'w' then
      rest[#rest + 1] = waiter
    elseif not (admits and find(waiter.mode, admits)) then
      admits, rest[#rest + 1] = admits and waiter.mode == 'S' and 's', waiter
    elseif tell(waiter, key) then
      is_heard, admits = true, waiter.mode == 's' and 's'
      if waiter.claim ~= '0' and not get(key) then
        waiter.mode, waiter.ends, rest[#rest + 1] =
          string.upper(waiter.mode), now + waiter.claim * 1000, waiter
      end
    end
  end
  write_line(key, rest)
  return is_heard
end

-- Replaces a client's place in a line by `place`, or only removes it (W1).
local function queue(key, id, mode, place)
  local line = {}
  for _, other in ipairs(read_line(key)) do
    line[#line + 1] = (other.id ~= id or (other.mode == 'w') ~= (mode == 'w')) and other or nil
  end
  local since, stay, claim, owner = match(place, '^(%d+) (%d+) (%d+) (.*)')
  -- Clients beyond this many poll.
  if since and #line < 1000 then
    local at = #line + 1
    while at > 1 and line[at - 1].since > since + 0 do
      at = at - 1
    end
    local waiter =
      { since = since + 0, ends = now + stay * 1000, claim = claim, mode = mode, id = id, owner = owner }
    table.insert(line, at, waiter)
  end
  write_line(key, line)
end
