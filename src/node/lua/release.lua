-- RELEASE (R1, R2): deletes the holder's locks, and raises the fences so that a late acquire is refused.
-- Returns  granted · notified · owing · owingNotified
function module(v, proposal, is_quiet)
  local tombstone, owes, notified = proposal + 0, false, false
  if tombstone > proposal_max then tombstone, owes = proposal_max, true end
  for i = first, last, 2 do -- R1
    local was_writer = values[i] == v
    if was_writer then values[i], freed[#freed + 1] = false, keys[i] end
    if (was_writer or shared[i] and readers.remove(i, v)) and values[2] and not is_quiet and not holder_of(i) then
      local is_heard, writer = use('queue').wake(i)
      notified = notified or is_heard
      if writer and not was_writer and string.sub(writer, -1) == KEEPABLE then set(i, writer, KEPT_FOR_WRITER_MS) end -- J7
    end
  end
  for i = first, last, 2 do -- R2
    local fence = string.sub(values[i + 1] or '', 1, FENCE_DIGITS) == proposal and tombstone or fence_of(i)
    if not fence then owes = true
    elseif fence < tombstone then
      local record, ttl, _, ends = whole(tombstone), ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs], holder_of(i)
      if ends then -- N10: the record keeps naming another holder's lock, and outlives it.
        record = record .. ' ' .. whole(ends) .. ' ' .. values[i]
        ttl = math.max(ttl + math.max(0, ends - now_ms), redis.call('PTTL', keys[i]))
      end
      if set(i + 1, record, whole(ttl)) then owes = true end
    end
    if shared[i] and not readers.note_released(i, v, tombstone) then owes = true end
  end
  if owes then return notified and STATUS.owingNotified or STATUS.owing end
  return notified and STATUS.notified or STATUS.granted
end
