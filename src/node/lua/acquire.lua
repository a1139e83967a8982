-- ACQUIRE and EXCHANGE (N3 to N9, X1): grants all keys or none.
-- Returns  granted · held, {key, holder, remaining ms, fence, rank in the queue or -1} · stale, fence · clock · error, message
local existed, usual_ttl, usual_lock_ttl, usual_record_ttl = {}, ARGV[CALL.ttlMs], ARGV[CALL.lockTtlMs], ARGV[CALL.recordTtlMs]
function module(v, proposal, waiter, since, ttl, leaves_others, from)
  if waiter then waiter, since, ttl = waiter ~= '' and waiter, since ~= '' and since, ttl ~= '' and ttl end
  local p, c, is_mine, is_repeat, held, holder = proposal + 0, floor, false, true, nil, nil
  for i = first, last, 2 do
    local fence, lock, ends = fence_of(i), false, nil
    if not fence then return STATUS.error, 'the fence key ' .. keys[i + 1] .. FOREIGN_VALUE end
    local was_granted = fence == p
    if shared[i] then
      lock, fence, was_granted = readers.view(i, v, p, since or ARGV[CALL.tauUs], waiter)
      if not fence then return STATUS.error, 'the key of the readers of ' .. keys[i] .. FOREIGN_VALUE end
    elseif values[i] then
      lock, ends = holder_of(i)
      if not lock then fence = math.max(fence, ends * 1000) end
    end
    if fence > c then c = fence end -- N4
    is_repeat = is_repeat and was_granted and lock == v
    if lock == v then is_mine = true
    elseif lock and lock ~= from and lock ~= waiter and not held then held, holder = i, lock end -- X1, J7
  end
  if is_repeat then return STATUS.granted end -- N5
  if is_mine then return STATUS.stale, c end
  if held then -- N6
    local rank = waiter and use('queue').join(held, waiter, since, leaves_others) or -1
    local _, ends = holder_of(held)
    local remaining = ends and ends - now_ms or redis.call('PTTL', keys[held])
    return STATUS.held, {math.floor((held - first) / 2), holder, remaining, c, rank}
  end
  if p <= c then return STATUS.stale, c end -- N7
  if not is_in_window or p > proposal_max then return STATUS.clock end -- N8

  local ends, lock_ttl, record_ttl = usual_end, usual_lock_ttl, usual_record_ttl
  if ttl then
    ends = string.format(' %.0f ', now_ms + ttl)
    lock_ttl, record_ttl = whole(lock_ttl - usual_ttl + ttl), whole(record_ttl - usual_ttl + ttl)
  end
  local record, failure = proposal .. ends .. v, readers and readers.each(readers.open)
  -- N9. New keys first: only these can be of another type, and then no existing key has changed yet.
  for i = first, last, 2 do
    existed[i], existed[i + 1] = values[i], values[i + 1]
    if not values[i] then failure = failure or set(i, v, lock_ttl) end
    if not values[i + 1] then failure = failure or set(i + 1, record, record_ttl) end
  end
  for i = first, last, 2 do
    if not shared[i] then
      if existed[i + 1] then failure = failure or set(i + 1, record, record_ttl) end
      if existed[i] then failure = failure or set(i, v, lock_ttl) end
    end
  end
  failure = failure or readers and readers.each(readers.add, v, p, ttl or usual_ttl)
  if failure then -- The fences stay, which is safe.
    for i = first, last, 2 do if not existed[i] and values[i] then values[i], freed[#freed + 1] = false, keys[i] end end
    return STATUS.error, failure
  end
  if waiter and values[2] then use('queue').remove(waiter) end -- Q2
  if ttl or not is_ttl_noted then use('marker').note_ttl(ttl or usual_ttl) end -- N3
  return STATUS.granted
end
