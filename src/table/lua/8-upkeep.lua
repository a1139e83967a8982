-- The operations that no usual lock needs.

local CURSOR, LISTS, RUNS = 'holdfast:key:cursor', 'holdfast:key:lists', 'holdfast:key:runs'
local operations = {}

-- Replies with the time, the mark and the head. Each key follows with its plain value, that one's TTL, its line and
-- its entries.
function operations.read()
  local reply = { now, mark, head }
  for at = 2, #KEYS do
    local key = KEYS[at]
    local value = try('GET', key)
    local about =
      { type(value) == 'table' and 0 or value, value and call('PTTL', key) or 0, false, get(key) or nil }
    about[3] = waiting and get(LINE .. key) or false
    for place = 1, readers_of(key) or 0 do
      about[3 + place] = get(reader_at(key, place).field)
    end
    reply[at + 2] = about
  end
  return reply
end

-- Joins a key's line, or leaves it and lets the next waiter in (W1, W2).
function operations.queue()
  local id, mode, place = unpack(ARGV, 2)
  allow_growth()
  queue(KEYS[2], id, mode, place)
  if place == '' then
    wake(KEYS[2])
  end
  flush()
end

-- Sets a plain key that is no lock, such as a job's schedule.
function operations.note()
  allow_growth()
  call('SET', KEYS[2], ARGV[2], 'PX', ARGV[3])
end

-- Edits a holder's entry of each key.
local function edit_entries(holder, edit)
  allow_growth()
  for at = 2, #KEYS do
    local entry = own_entry(KEYS[at], holder)
    if entry and edit(entry) then
      write_entry(entry)
    end
  end
  flush()
end

-- After an adoption that has failed (T6). An entry that it has created goes, and leaves the plain key to its library (C11).
function operations.disown()
  edit_entries(ARGV[2], function(entry)
    if entry.keeper ~= ARGV[3] then
      return false
    elseif entry.previous == entry.keeper then
      raise(mark + 1)
      drop(entry.key, entry.field, entry.holder, entry.place)
      return false
    end
    entry.keeper = entry.previous
    return true
  end)
end

-- A release without the fence (T7).
function operations.revoke()
  for at = 2, #KEYS do
    delete_plain(KEYS[at], ARGV[2])
  end
  edit_entries(ARGV[2], function(entry)
    entry.keeper, entry.ends, entry.relied = REVOKED, math.min(entry.ends, now), 0
    if readers_of(entry.key) == 1 then
      delete_plain(entry.key, READERS)
    end
    wake(entry.key, true)
    return true
  end)
end

-- Removes ended entries and waiters among the next fields (T9). Replies with the number of entries.
function operations.sweep()
  local deadline, reckoned, kept, crowd, step =
    ARGV[2], tonumber(ARGV[3]) or now, ARGV[4] + 0, ARGV[5] + 0, ARGV[6]
  if not head or (deadline ~= '' and now > deadline + 0) then
    return 0
  end
  local before = call('HLEN', TABLE) > crowd and now or now - kept
  local page, count = call('HSCAN', TABLE, get(CURSOR) or '0', 'COUNT', step), 0
  allow_growth()
  for at = 1, #page[2], 2 do
    local field = page[2][at]
    local is_reader = string.sub(field, 1, #READER) == READER
    if string.sub(field, 1, #LINE) == LINE then
      set(field, waiters_in(line_of(string.sub(field, #LINE + 1)))() and get(field) or false)
    elseif field ~= LISTS then
      local entry = read_entry(is_reader and match(field, '\n(.*)') or field, field)
      if
        entry
        and entry.ends < before
        and entry.relied < reckoned
        and (copied_by(entry) or 0) < now - kept
      then
        remove(entry, nil, true)
        count = count + 1
      end
    end
  end
  set(CURSOR, page[1] ~= '0' and page[1])
  if waiting and waiting < now then
    set(WAITING, false)
  end
  flush()
  return count
end

-- Replaces the head, if it is the one that the client has read (T1). Replies with the time and the head.
function operations.amend()
  local read_head, next_head, resets_mark = unpack(ARGV, 2)
  if (head or '') == read_head then
    -- A name that ends in `@` is new, and gets its time and its first mark. So a request that runs twice gives two names.
    if find(next_head, '@|') then
      mark = resets_mark == '1' and 0 or mark
      raise(mark + 1)
      next_head = string.gsub(next_head, '@|', format('@%.0f+%.0f|', now, mark), 1)
    end
    head = next_head
    allow_growth()
    set(HEAD, head)
    flush()
  end
  return { now, head }
end

-- Stores a horizon, unless one is in use that is longer and no younger (C9).
local function note_horizon(horizons, ms, since, ends)
  for _, each in ipairs(horizons) do
    if each.ms == ms then
      each.since, each.ends = math.min(each.since, since), ends
    end
    if each.ms >= ms and each.since <= since then
      return
    end
  end
  horizons[#horizons + 1] = { ms = ms, since = since, ends = ends }
end

-- For `ok-to-stop`: each quarantine, and when a client with it last ran. A shorter one stays only if that was later.
local function note_runs(text, latest)
  local runs, rows = {}, {}
  for row, ms, ran in string.gmatch((get(RUNS) or '') .. text, '((%d+) (%d+)\n)') do
    runs[#runs + 1] = { row = row, ms = ms + 0, ran = ran + 0 }
  end
  table.sort(runs, function(a, b)
    return a.ms > b.ms or (a.ms == b.ms and a.ran > b.ran)
  end)
  for _, run in ipairs(runs) do
    if run.ran > latest then
      latest, rows[#rows + 1] = run.ran, run.row
    end
  end
  set(RUNS, #rows > 0 and table.concat(rows))
end

-- Notes a client's horizons (C9) and its list of servers (C10). Replies with the lists that were in use before that one.
function operations.enlist()
  local id, list, lasts = ARGV[4], ARGV[5], ARGV[6] + 0
  allow_growth()
  note_runs(ARGV[7], now - ARGV[8])
  local horizons, rows = stored_horizons(), {}
  for ms, since in string.gmatch(ARGV[2], '(%d+) (%d+)') do
    note_horizon(horizons, ms + 0, since + 0, now + ARGV[3])
  end
  for at, each in ipairs(horizons) do
    rows[at] = format('%.0f %.0f %.0f\n', each.ms, each.ends, each.since)
  end
  set(HORIZON, #rows > 0 and table.concat(rows))
  local earlier, texts, is_listed = {}, {}, false
  for ends, others_id, others_list in string.gmatch(get(LISTS) or '', '(%d+) (%S+) ([^\n]*)\n') do
    if ends + 0 >= now and others_id == id then
      is_listed, texts[#texts + 1] = true, format('%.0f %s %s\n', max(ends + 0, now + lasts), id, list)
    elseif ends + 0 >= now then
      texts[#texts + 1] = format('%s %s %s\n', ends, others_id, others_list)
      earlier[#earlier + 1] = not is_listed and { others_list, ends - now } or nil
    end
  end
  if not is_listed and lasts > 0 then
    texts[#texts + 1] = format('%.0f %s %s\n', now + lasts, id, list)
  end
  set(LISTS, #texts > 0 and table.concat(texts))
  flush()
  return earlier
end

return operations[operation]() or 0
