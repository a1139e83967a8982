-- EXTEND (E1 to E3, J6): moves the end of all keys or none.
-- Returns  granted · awaited, number of waiters · missing, {key, holder} · clock
local usual_ttl, usual_lock_ttl, usual_record_ttl = ARGV[CALL.ttlMs] + 0, ARGV[CALL.lockTtlMs], ARGV[CALL.recordTtlMs]
local has_gt = true -- Since Redis 7.
-- E3. Returns the key's ttl if it was longer. Runs before the record is written, since PEXPIRE needs no memory.
local function keep(i, ttl)
  local moved = has_gt and try('PEXPIRE', keys[i], ttl, 'GT')
  if moved == 1 then return end
  local kept = redis.call('PTTL', keys[i])
  local longer = kept > ttl + 0 and kept
  has_gt = moved == 0
  if not has_gt then redis.call('PEXPIRE', keys[i], longer and whole(kept) or ttl) end
  return longer
end
local ends, fences = {}, {}
function module(v, own_ttl)
  for i = first, last, 2 do
    local holder
    holder, ends[i - first + 1], fences[i - first + 1] = holder_of(i)
    if holder ~= v and not (shared[i] and readers.has(i, v)) then -- E1, E2
      return STATUS.missing, {math.floor((i - first) / 2), holder}
    end
  end
  if not is_in_window then return STATUS.clock end
  local ttl, lock_ttl = usual_ttl, usual_lock_ttl
  if own_ttl then ttl, lock_ttl = own_ttl + 0, whole(lock_ttl - usual_ttl + own_ttl) end
  for i = first, last, 2 do
    local old_end = ends[i - first + 1]
    -- N10: the lock of another library has no record, and ends by its expiry.
    local longer = keep(i, (old_end or shared[i]) and lock_ttl or whole(ttl))
    if shared[i] then readers.extend(i, v, ttl)
    elseif old_end then
      local new_end, record_ttl = usual_end, usual_record_ttl
      if own_ttl or longer or old_end > now_ms + ttl then -- E3
        local left = math.max(ttl, old_end - now_ms)
        new_end, record_ttl = string.format(' %.0f ', now_ms + left), whole(math.max(record_ttl - usual_ttl + left, longer or 0))
      end
      set(i + 1, fences[i - first + 1] .. new_end .. v, record_ttl)
    end
  end
  if own_ttl or not is_ttl_noted then use('marker').note_ttl(ttl) end -- N3
  local waiters = values[2] and use('queue').longest() or 0 -- Q7
  if waiters == 0 then return STATUS.granted end
  return STATUS.awaited, waiters
end
