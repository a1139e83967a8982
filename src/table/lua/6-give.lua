-- Releases a holder's lock on each key, unless another client has adopted it (T4, T6). Replies with the keys of which
-- a waiter has heard.
if is_release then
  local fence, keeper, from, wakes = ARGV[2] + 0, match(ARGV[3], '^(%S+) (%S+) (%d)')
  local freed, told, is_changed = {}, {}, false
  -- An entry that may hide a later holder's only ends, and the next client decides when it goes (T10).
  local function stays(entry)
    if (entry.place > 0 or entry.relied < now) and copied_by(entry) then
      entry.ends, entry.relied = math.min(entry.ends, now - 1), 0
      write_entry(entry)
      return true
    end
  end
  for at = 2, #KEYS do
    local key, holder = KEYS[at], ARGV[at + 2]
    local field = field_of(key, holder)
    local entrys_holder, entrys_keeper, place = match(get(field) or '', '^([^\n]*)\n(%S+) (%d+)')
    -- The plain key may have outlived its table.
    local value = holder
    if entrys_holder == holder then
      value = false
      if entrys_keeper == keeper or entrys_keeper == from then
        -- Only a cluster has read the time. A writer's plain key goes in any case, or it would outlast the entry.
        value = now and stays(read_entry(key, field)) and holder or drop(key, field, holder, place + 0)
        is_changed = true
      end
    end
    if value and values[at - 1] == value then
      freed[#freed + 1] = key
    end
  end
  if #freed > 0 then
    call('DEL', unpack(freed))
  elseif is_changed then
    allow_growth()
  end
  if not is_changed then
    return told
  end
  raise(max(mark + 1, fence))
  if waiting and wakes == '1' then
    time = time or call('TIME')
    now = time[1] * 1e6 + time[2]
    for at = 2, #KEYS do
      told[#told + 1] = not get(KEYS[at]) and wake(KEYS[at]) and KEYS[at] or nil
    end
    if waiting < now then
      set(WAITING, false)
    end
  end
  flush()
  return told
end
