--[[
  Acquires, extends, adopts or keeps locks of one shape (T1 to T6).

  Reply  the time, the mark, the head if the client has another, and why the whole call was refused. Requests
         follow with their position, the word of a refusal, and three details. One that is left out was granted like
         the last that was, or as a new lock.
]]
if operation == 'take' then
  local kind, shape, quarantine, horizon, lead, needs_plain, id, reckoning =
    match(ARGV[5], '^(%a+) (%a+) (%d+) (%d*) (%d+) (%d) (%S*) (.*)')
  local used, process = match(head or '', '^1|([01])|([^|]*)')
  local is_new, takes_over = kind == 'lock', find(shape, '[tr]')
  local may_create = kind ~= 'confirm' and kind ~= 'adopt' and (kind ~= 'mend' or used == '0')
  local reply = { now, mark, false, false }
  local function finish(word)
    flush()
    reply[2], reply[3], reply[4] = mark, head ~= known_head and head, word or false
    return reply
  end

  if not process or (info and not find(info, process, 1, true)) then
    return finish('changed')
  elseif ARGV[4] ~= '' and now > ARGV[4] + 0 then
    return finish('late')
  elseif not is_new then
    allow_growth()
  elseif used == '0' then
    -- T2
    local date = match(head, '^1|0|[^|]*|[^|]*|(%d*)')
    local lasts = quarantine + 0
    for _, other in ipairs(stored_horizons()) do
      lasts = max(lasts, other.since <= (tonumber(date) or 0) and other.ms * 1000 or 0)
    end
    if quarantine ~= '0' and (date == '' or now < date + lasts) then
      return finish('quarantined')
    end
    raise(math.min(now, match(head, '@(%d+)%+') or now) + (lead == '0' and 1e6 or lead))
  end
  -- C8. A time that the client doesn't expect shows a fault, so its own clock is in doubt too.
  local expected, slack, doubt = match(reckoning, '(.+),(.+),(.+)')
  local reckoned = expected and expected - (math.abs(now - expected) > slack + 0 and doubt or 0) or now

  -- T3. On a quorum, the lock's next request brings the fence. Until then, only a bound on it is known.
  local function new_entry(ttl, keeper, fence)
    local ends = now + ttl * 1000
    local bound = fence > 0 and fence or (lead == '0' and max(now, mark + 1) or now + lead + 1)
    return {
      keeper = keeper,
      place = 0,
      previous = keeper,
      born = mark,
      first = now,
      ends = ends,
      relied = horizon == '' and ends or math.min(ends, now + horizon * 1000),
      bound = bound,
      fence = (fence > 0 or lead == '0') and bound or 0,
    }
  end

  -- T3. The client's own reckoning of the time keeps a jump of this clock from ending a lock.
  local function has_expired(entry)
    return entry.ends < now and entry.relied < reckoned
  end

  -- T10. Until then, a holder that the entry hides may rely on the key.
  local function hides_until(entry)
    return horizon ~= '' and (copied_by(entry) or -math.huge) + horizon * 1000 or 0
  end

  -- Removes the entries that need not stay. Returns the one that is left in the way, and the holder's own (T3).
  local function clear(key, holder, is_shared, fence)
    if not get(key) then
      return
    end
    local own = own_entry(key, holder)
    if own and has_expired(own) and own.keeper ~= REVOKED then
      if hides_until(own) >= now then
        return own
      end
      own = remove(own)
    end
    while get(key) and not own and not (is_shared and readers_of(key)) do
      local other = readers_of(key) and reader_at(key, readers_of(key)) or read_entry(key, key)
      if used == '0' and other.fence < fence then
        remove(other, fence)
      elseif (has_expired(other) and hides_until(other) < now) or other.keeper == REVOKED then
        remove(other)
      else
        return other
      end
    end
    return nil, own
  end

  -- Whether the request may have this entry, which is its holder's (T6).
  local function is_keeper(own, claim, request)
    if own.place > 0 and not claim.is_shared then
      return false
    elseif own.keeper == request.keeper or own.keeper == request.from then
      return true
    end
    local has_lapsed = kind == 'adopt' and own.keeper ~= REVOKED and own.relied < math.min(now, reckoned)
    if has_lapsed then
      raise(max(mark + 1, own.relied))
      own.taken = mark
    end
    return has_lapsed
  end

  -- The refusal of a new lock for the sake of an earlier waiter (W3).
  local function defer(key, is_shared, place)
    local since = tonumber(match(place, '^%d+')) or math.huge
    for other in waiters_in(line_of(key)) do
      if other.since >= since then
        return
      elseif other.id ~= id then
        if other.mode == 'X' or (other.mode == 'S' and not is_shared) then
          return 'reserved', other.owner, math.ceil((other.ends - now) / 1000)
        elseif other.mode == 'x' and readers_of(key) and tell(other, '') then
          return 'held', READERS, call('PTTL', key)
        end
      end
    end
  end

  -- Returns a refusal with its details. Otherwise the plain key is set, and `claim` says what was there (T5).
  local function examine(claim, request)
    local key, holder = claim.key, request.holder
    local other, own = clear(key, holder, claim.is_shared, may_create and request.fence or 0)
    if other then
      local left = other.ends >= now and other.ends - now
        or max(other.relied - reckoned, hides_until(other) - now)
      return other.fence > 0 and 'held' or 'voted',
        other.place > 0 and READERS or other.holder,
        math.ceil(left / 1000)
    elseif own and (is_new or not is_keeper(own, claim, request)) then
      return own.keeper == REVOKED and 'revoked' or 'kept'
    elseif not own and not may_create then
      return 'missing'
    elseif is_new and waiting then
      local word, detail, left = defer(key, claim.is_shared, request.place)
      if word then
        return word, detail, left
      end
    end
    claim.own = own
    claim.value = claim.is_shared and READERS or holder
    claim.is_created = not takes_over and call('SET', key, claim.value, 'NX', 'PX', request.ttl)
    if claim.is_created then
      claim.is_broken = (own or readers_of(key)) and needs_plain == '1' and not is_apart
      return
    end
    local value = try('GET', key)
    local is_of_readers = value == READERS and (readers_of(key) or (claim.is_shared and not is_new))
    if not (is_of_readers or (value == holder and (takes_over or not is_new))) then
      return value and 'foreign' or 'missing', type(value) == 'string' and value, call('PTTL', key)
    end
  end

  -- All new exclusive locks of a call have the same.
  local usual_tail

  -- Returns the entry's `born`. For a lease, it is also new if it was taken from another keeper (T6).
  local function grant(claim, request)
    local key, entry = claim.key, claim.own
    if is_new and (claim.is_shared or used == '0') then
      -- So no earlier move makes the new entry pass for a copy (T10). A usual lock can't afford that.
      copied_by({ first = now })
    end
    if is_new and not claim.is_shared and not takes_over then
      usual_tail = usual_tail or tail_of(new_entry(request.ttl, FIRST, 0))
      return set(key, request.holder .. usual_tail)
    end
    local fresh = new_entry(request.ttl, request.keeper, request.fence)
    fresh.key, fresh.field, fresh.holder = key, key, request.holder
    entry = entry or fresh
    if claim.is_broken then
      raise(mark + 1)
      entry.born = mark
      for place = 1, readers_of(key) or 0 do
        local reader = reader_at(key, place)
        reader.born = mark
        write_entry(reader)
      end
    end
    if entry.keeper ~= request.keeper then
      entry.previous, entry.keeper = entry.keeper, request.keeper
    end
    if kind == 'keep' then
      entry.ends, entry.relied = fresh.ends, 0
    else
      entry.ends, entry.relied = max(entry.ends, fresh.ends), max(entry.relied, fresh.relied)
    end
    entry.fence = max(entry.fence, request.fence)
    if claim.is_shared and entry.place == 0 then
      entry.place = (readers_of(key) or 0) + 1
      entry.field = reader_field(key, entry.holder)
      set(key, tostring(entry.place))
      set(place_field(key, entry.place), entry.holder)
    end
    write_entry(entry)
    local left = math.ceil((entry.ends - now) / 1000)
    local others_left = (takes_over or (readers_of(key) or 0) > 1) and call('PTTL', key) or 1
    call('SET', key, claim.value, 'PX', format('%.0f', max(left, others_left)))
    return kind ~= 'adopt' and entry.taken and max(entry.born, entry.taken) or entry.born
  end

  -- Keeps the line of a granted key. Returns how many other clients wait in it.
  local function tend_line(claim, request)
    if request.place ~= '' then
      queue(claim.key, id, 'x', '')
    elseif kind == 'keep' or (claim.own and claim.own.place > 0) then
      wake(claim.key, kind == 'keep')
    end
    local count = 0
    for other in waiters_in(is_new and '' or line_of(claim.key)) do
      count = count + ((other.id == id or other.mode == 'w') and 0 or 1)
    end
    return count
  end

  local size, request = #shape, { fence = 0, keeper = FIRST, place = '' }
  local count = (#KEYS - 1) / size
  local stride = (#ARGV - 7) / count
  local function is_shared_at(at)
    local letter = string.sub(shape, at, at)
    return letter == 's' or letter == 'r'
  end

  -- The reply has one mark, so that must stand before a lone server computes the first fence from it.
  for at = 2, is_new and #KEYS or 0 do
    if stored[at + 2] then
      clear(KEYS[at], ARGV[6 + stride * math.floor((at - 2) / size)], is_shared_at((at - 2) % size + 1), 0)
    end
  end

  local is_granted
  for index = granted, count - 1 do
    local from = 6 + index * stride
    request.holder, request.ttl = ARGV[from], is_new and ARGV[3] or ARGV[from + 1]
    if not is_new then
      request.fence, request.keeper, request.from = ARGV[from + 2] + 0, ARGV[from + 3], ARGV[from + 4]
      raise(request.fence)
    elseif takes_over then
      request.keeper = ARGV[from + 1]
    elseif stride > 1 then
      request.place = ARGV[from + 1]
    end
    local claims, born, waiters, word, detail, left = {}, 0, 0, nil, nil, nil
    for at = 1, size do
      claims[at] = { key = KEYS[1 + index * size + at], is_shared = is_shared_at(at) }
      word, detail, left = examine(claims[at], request)
      if word then
        break
      end
    end
    for _, claim in ipairs(claims) do
      if not word then
        born = max(born, grant(claim, request) or 0)
        waiters = waiters + (waiting and tend_line(claim, request) or 0)
      elseif claim.is_created then
        call('DEL', claim.key)
      end
    end
    if word and word ~= 'foreign' and request.place ~= '' then
      queue(claims[#claims].key, id, claims[#claims].is_shared and 's' or 'x', request.place)
    end
    is_granted = is_granted or not word
    if word or not is_new then
      local length = #reply
      reply[length + 1], reply[length + 2], reply[length + 3] = index, word or false, detail or false
      reply[length + 4], reply[length + 5] = left or born, word and #claims - 1 or waiters
    end
  end
  if is_new and is_granted and used == '0' and shape ~= 'p' then
    head = '1|1' .. string.sub(head, 4)
    set(HEAD, head)
  end
  return finish()
end
