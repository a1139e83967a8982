-- Grants the plain requests (one key, default fields) with which a call begins, before any function is created.
-- It never refuses: the first other case goes to the general rules. Figures: `npm run bench:profile -- --instructions`.
if is_admitted and now >= votes_from and is_in_window then
  -- Saves 20 % of the server's work for a lone acquire and release, 10 % in a full batch.
  while not values[last + 2] and (opcodes == PLAIN_ACQUIRE or match(opcodes, '^' .. PLAIN_ACQUIRE .. '.?(0?)', last) == '') do
    local i, v, proposal = last + 2, args[field], args[field + 1]
    local p, fence = proposal + 0, not values[i + 1] and 0 or tonumber(string.sub(values[i + 1], 1, FENCE_DIGITS))
    if not (fence and p > fence and p > floor and p <= proposal_max) then break end -- N4, N7, N8
    local record, done = proposal .. usual_end .. v, try('SET', keys[i], v, 'PX', args[CALL.lockTtlMs], 'NX') -- N6, N9
    if not (done and done.ok) then break end
    done = try('SET', keys[i + 1], record, 'PX', args[CALL.recordTtlMs], values[i + 1] and 'XX' or 'NX')
    if not (done and done.ok) then
      redis.call('DEL', keys[i])
      break
    end
    if i > #opcodes then return now end
    values[i], values[i + 1], last, field = v, record, i, field + BID_FIELDS
  end
  -- Saves 20 % of a full batch of extensions. The record has 16 digits of fence, then the end between blanks, then the holder.
  local now_text
  while values[last + 2] == args[field] and match(opcodes, '^' .. PLAIN_EXTEND .. '.?(0?)', last) == '' do
    now_text = now_text or string.format(' %.0f ', now_ms)
    local i, v, record = last + 2, args[field], values[last + 3] or ''
    local ends = string.sub(record, 17, 31)
    if string.sub(record, 32) ~= v or ends < now_text or ends > usual_end then break end -- N10, E3
    if values[2] and try('ZCARD', keys[queues]) ~= 0 then break end -- Q7
    if try('PEXPIRE', keys[i], args[CALL.lockTtlMs], 'GT') ~= 1 then break end
    record = string.sub(record, 1, FENCE_DIGITS) .. usual_end .. v
    try('SET', keys[i + 1], record, 'PX', args[CALL.recordTtlMs])
    if i > #opcodes then return now end
    values[i + 1], last, queues, field = record, i, queues + 1, field + 1
  end
end
