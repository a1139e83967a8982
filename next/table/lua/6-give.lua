-- Releases a holder's lock on each key, unless another client has adopted it (T4, T6). Replies with the keys of which
-- a waiter has heard.
if is_release then
  local fence, keeper, from, wakes = ARGV[2] + 0, match(ARGV[3], '^(%S+) (%S+) (%d)')
  local freed, told, is_changed = {}, {}, false
  for at = 2, #KEYS do
    local key, holder = KEYS[at], ARGV[at + 2]
    local field = field_of(key, holder)
    local entrys_holder, entrys_keeper, place = match(get(field) or '', '^([^\n]*)\n(%S+) (%d+)')
    -- The plain key may have outlived its table.
    local value = holder
    if entrys_holder == holder then
      value = false
      if entrys_keeper == keeper or entrys_keeper == from then
        value, is_changed = drop(key, field, holder, place + 0), true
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
    time = call('TIME')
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
