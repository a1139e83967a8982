/** The scripts that run on a Redis node. `npm run lua` makes this file from those in lua/. */

/** See lua/vote.lua. */
export const VOTE_SCRIPT: string = `
if not ARGV[3] then local values, proposal = redis.call('MGET', KEYS[1], KEYS[2], KEYS[3]), ARGV[2]
if values[2] ~= ARGV[1] then return 0 end local fence = string.sub(values[3] or '', 1, 16)
if fence ~= proposal and (tonumber(fence) or 0) < proposal + 0 then return 0 end redis.call('DEL', KEYS[2])
if not values[1] then return 1 end
local function wake(lock_key, queue, only_readers) local notified, dead = false, 0 while dead < 8 do
if notified or only_readers then local since = redis.pcall('ZRANGE', queue, 0, 0, 'WITHSCORES')[2]
if not since or since % 2 == 0 then return notified end end local head = redis.pcall('ZPOPMIN', queue)
if not head[1] then return notified end
local heard = redis.pcall('PUBLISH', 'holdfast:wake:' .. head[1], lock_key)
if type(heard) ~= 'number' or heard == 0 then dead = dead + 1
elseif head[2] % 2 == 0 then return true, head[1] else notified = true end end return notified end
return wake(KEYS[2], KEYS[4]) and 2 or 1
end
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local keys, args, try, match = KEYS, ARGV, redis.pcall, string.match
local opcodes, window, proposal_max, now_ms = args[12], args[4], now + args[5], math.floor(now / 1000)
local is_in_window = window == '0' or math.abs(args[10] - now) <= window + 0
local values = redis.call('MGET', unpack(keys, 1, #opcodes + 2 < 4000 and #opcodes + 2 or 4000))
for i = 4000 + 1, #opcodes + 2 do values[i] = redis.call('MGET', keys[i])[1] end
local first, last, queues, field = 3, 1, #opcodes + 3, 12 + 1
local is_admitted, floor, votes_from, is_ttl_noted, usual_end
if opcodes == 'a2' or match(opcodes, '[aAeE]') then usual_end = string.format(' %.0f ', now_ms + args[6])
if values[1] == args[1] and (now <= args[11] + 0
or string.find(redis.call('INFO', 'replication'), string.sub(values[1], 3, 56), 1, true)) then
is_admitted, floor, votes_from, is_ttl_noted = true, args[2] + 0, args[3] + 0, true end
end
if is_admitted and now >= votes_from and is_in_window then
while not values[last + 2] and (opcodes == 'a2' or match(opcodes, '^a2.?(0?)', last) == '') do
local i, v, proposal = last + 2, args[field], args[field + 1]
local p, fence = proposal + 0, not values[i + 1] and 0 or tonumber(string.sub(values[i + 1], 1, 16))
if not (fence and p > fence and p > floor and p <= proposal_max) then break end
local record, done = proposal .. usual_end .. v, try('SET', keys[i], v, 'PX', args[7], 'NX')
if not (done and done.ok) then break end
done = try('SET', keys[i + 1], record, 'PX', args[8], values[i + 1] and 'XX' or 'NX')
if not (done and done.ok) then redis.call('DEL', keys[i]) break end if i > #opcodes then return now end
values[i], values[i + 1], last, field = v, record, i, field + 2 end local now_text
while values[last + 2] == args[field] and match(opcodes, '^e1.?(0?)', last) == '' do
now_text = now_text or string.format(' %.0f ', now_ms)
local i, v, record = last + 2, args[field], values[last + 3] or '' local ends = string.sub(record, 17, 31)
if string.sub(record, 32) ~= v or ends < now_text or ends > usual_end then break end
if values[2] and try('ZCARD', keys[queues]) ~= 0 then break end
if try('PEXPIRE', keys[i], args[7], 'GT') ~= 1 then break end
record = string.sub(record, 1, 16) .. usual_end .. v try('SET', keys[i + 1], record, 'PX', args[8])
if i > #opcodes then return now end values[i + 1], last, queues, field = record, i, queues + 1, field + 1 end
end
if redis.replicate_commands then redis.replicate_commands() end
local freed = {}
local function delete_freed()
for i = 1, #freed, 4000 do redis.call('DEL', unpack(freed, i, math.min(#freed, i + 4000 - 1))) end freed = {}
end
local function whole(x) return string.format('%.0f', x) end
local function set(i, text, ttl) if freed[1] then delete_freed() end local done
if values[i] then done = try('SET', keys[i], text, 'PX', ttl)
else done = try('SET', keys[i], text, 'PX', ttl, 'NX') end
if not done then return 'the key ' .. keys[i] .. ' holds something else: delete it, or use another lock name or keyPrefix' end
if done.err then return done.err end values[i] = text
end
local function fence_of(i) local record = values[i + 1] if not record then return 0 end
local digits = match(record, '^%d+')
if digits and (#digits == 16 or digits == record or string.find(record, '^%d+ %d+ ')) then return digits + 0 end
end
local function holder_of(i) local lock = values[i] if not lock then return false end
local fence, ends, recorded = match(values[i + 1] or '', '^(%d+) (%d+) (.*)$')
if recorded ~= lock then return lock end ends = ends + 0 return ends >= now_ms and lock, ends, fence
end
local shared, readers = {}, nil
local loaded = {}
local function use(name) if loaded[name] then return loaded[name] end local module if name == 97 then
local existed, usual_ttl, usual_lock_ttl, usual_record_ttl = {}, ARGV[6], ARGV[7], ARGV[8]
function module(v, proposal, waiter, since, ttl, leaves_others, from)
if waiter then waiter, since, ttl = waiter ~= '' and waiter, since ~= '' and since, ttl ~= '' and ttl end
local p, c, is_mine, is_repeat, held, holder = proposal + 0, floor, false, true, nil, nil
for i = first, last, 2 do local fence, lock, ends = fence_of(i), false, nil
if not fence then return 'E', 'the fence key ' .. keys[i + 1] .. ' holds something else: delete it, or use another lock name or keyPrefix' end
local was_granted = fence == p if shared[i] then
lock, fence, was_granted = readers.view(i, v, p, since or ARGV[10], waiter)
if not fence then return 'E', 'the key of the readers of ' .. keys[i] .. ' holds something else: delete it, or use another lock name or keyPrefix' end
elseif values[i] then lock, ends = holder_of(i) if not lock then fence = math.max(fence, ends * 1000) end end
if fence > c then c = fence end is_repeat = is_repeat and was_granted and lock == v
if lock == v then is_mine = true
elseif lock and lock ~= from and lock ~= waiter and not held then held, holder = i, lock end end
if is_repeat then return 'G' end if is_mine then return 'S', c end if held then
local rank = waiter and use('queue').join(held, waiter, since, leaves_others) or -1
local _, ends = holder_of(held) local remaining = ends and ends - now_ms or redis.call('PTTL', keys[held])
return 'H', {math.floor((held - first) / 2), holder, remaining, c, rank} end if p <= c then return 'S', c end
if not is_in_window or p > proposal_max then return 'C' end
local ends, lock_ttl, record_ttl = usual_end, usual_lock_ttl, usual_record_ttl if ttl then
ends = string.format(' %.0f ', now_ms + ttl)
lock_ttl, record_ttl = whole(lock_ttl - usual_ttl + ttl), whole(record_ttl - usual_ttl + ttl) end
local record, failure = proposal .. ends .. v, readers and readers.each(readers.open)
for i = first, last, 2 do existed[i], existed[i + 1] = values[i], values[i + 1]
if not values[i] then failure = failure or set(i, v, lock_ttl) end
if not values[i + 1] then failure = failure or set(i + 1, record, record_ttl) end end
for i = first, last, 2 do if not shared[i] then
if existed[i + 1] then failure = failure or set(i + 1, record, record_ttl) end
if existed[i] then failure = failure or set(i, v, lock_ttl) end end end
failure = failure or readers and readers.each(readers.add, v, p, ttl or usual_ttl) if failure then
for i = first, last, 2 do if not existed[i] and values[i] then values[i], freed[#freed + 1] = false, keys[i] end end
return 'E', failure end if waiter and values[2] then use('queue').remove(waiter) end
if ttl or not is_ttl_noted then use('marker').note_ttl(ttl or usual_ttl) end return 'G' end
elseif name == 114 then function module(v, proposal, is_quiet)
local tombstone, owes, notified = proposal + 0, false, false
if tombstone > proposal_max then tombstone, owes = proposal_max, true end for i = first, last, 2 do
local was_writer = values[i] == v if was_writer then values[i], freed[#freed + 1] = false, keys[i] end
if (was_writer or shared[i] and readers.remove(i, v)) and values[2] and not is_quiet and not holder_of(i) then
local is_heard, writer = use('queue').wake(i) notified = notified or is_heard
if writer and not was_writer and string.sub(writer, -1) == '+' then set(i, writer, 100) end end end
for i = first, last, 2 do
local fence = string.sub(values[i + 1] or '', 1, 16) == proposal and tombstone or fence_of(i)
if not fence then owes = true elseif fence < tombstone then
local record, ttl, _, ends = whole(tombstone), ARGV[8] - ARGV[6], holder_of(i) if ends then
record = record .. ' ' .. whole(ends) .. ' ' .. values[i]
ttl = math.max(ttl + math.max(0, ends - now_ms), redis.call('PTTL', keys[i])) end
if set(i + 1, record, whole(ttl)) then owes = true end end
if shared[i] and not readers.note_released(i, v, tombstone) then owes = true end end
if owes then return notified and 'P' or 'O' end return notified and 'W' or 'G' end elseif name == 101 then
local usual_ttl, usual_lock_ttl, usual_record_ttl = ARGV[6] + 0, ARGV[7], ARGV[8] local has_gt = true
local function keep(i, ttl) local moved = has_gt and try('PEXPIRE', keys[i], ttl, 'GT')
if moved == 1 then return end local kept = redis.call('PTTL', keys[i]) local longer = kept > ttl + 0 and kept
has_gt = moved == 0 if not has_gt then redis.call('PEXPIRE', keys[i], longer and whole(kept) or ttl) end
return longer end local ends, fences = {}, {} function module(v, own_ttl) for i = first, last, 2 do
local holder holder, ends[i - first + 1], fences[i - first + 1] = holder_of(i)
if holder ~= v and not (shared[i] and readers.has(i, v)) then
return 'X', {math.floor((i - first) / 2), holder} end end if not is_in_window then return 'C' end
local ttl, lock_ttl = usual_ttl, usual_lock_ttl
if own_ttl then ttl, lock_ttl = own_ttl + 0, whole(lock_ttl - usual_ttl + own_ttl) end
for i = first, last, 2 do local old_end = ends[i - first + 1]
local longer = keep(i, (old_end or shared[i]) and lock_ttl or whole(ttl))
if shared[i] then readers.extend(i, v, ttl) elseif old_end then
local new_end, record_ttl = usual_end, usual_record_ttl if own_ttl or longer or old_end > now_ms + ttl then
local left = math.max(ttl, old_end - now_ms)
new_end, record_ttl = string.format(' %.0f ', now_ms + left), whole(math.max(record_ttl - usual_ttl + left, longer or 0))
end set(i + 1, fences[i - first + 1] .. new_end .. v, record_ttl) end end
if own_ttl or not is_ttl_noted then use('marker').note_ttl(ttl) end
local waiters = values[2] and use('queue').longest() or 0 if waiters == 0 then return 'G' end
return 'N', waiters end elseif name == 115 then module = use('queue').stay
elseif name == 108 then module = use('queue').leave elseif name == 'queue' then
local function wake(lock_key, queue, only_readers) local notified, dead = false, 0 while dead < 8 do
if notified or only_readers then local since = redis.pcall('ZRANGE', queue, 0, 0, 'WITHSCORES')[2]
if not since or since % 2 == 0 then return notified end end local head = redis.pcall('ZPOPMIN', queue)
if not head[1] then return notified end
local heard = redis.pcall('PUBLISH', 'holdfast:wake:' .. head[1], lock_key)
if type(heard) ~= 'number' or heard == 0 then dead = dead + 1
elseif head[2] % 2 == 0 then return true, head[1] else notified = true end end return notified end
local function queue_of(i) return keys[i == first and queues or queues + math.floor((i - first) / 2)] end
local is_flagged = false
local function renew(queue) try('PEXPIRE', queue, '60000')
if not is_flagged then try('SET', keys[2], '1', 'PX', '60000') end is_flagged, values[2] = true, true end
local function leave(i, waiter) local was_queued, lock = try('ZREM', queue_of(i), waiter) == 1, holder_of(i)
if lock == waiter and try('DEL', keys[i]) == 1 then lock, values[i] = false, false end
if lock == 'readers#shared' and was_queued then return wake(keys[i], queue_of(i), true) end
return not lock and not was_queued and wake(keys[i], queue_of(i)) end module = {}
function module.wake(i, only_readers) return wake(keys[i], queue_of(i), only_readers) end
function module.remove(waiter) for i = first, last, 2 do try('ZREM', queue_of(i), waiter) end end
function module.longest() local longest = 0
for i = first, last, 2 do longest = math.max(longest, tonumber(try('ZCARD', queue_of(i))) or 0) end
return longest end function module.join(held, waiter, since, leaves_others)
local queue, rank = queue_of(held), nil
local size, score = tonumber(try('ZCARD', queue)), whole(since - since % 2 + (shared[held] and 1 or 0))
if size and size < 10000 and tonumber(try('ZADD', queue, score, waiter)) then renew(queue)
rank = tonumber(try('ZRANK', queue, waiter)) end
for i = first, last, 2 do if leaves_others == '1' and i ~= held then leave(i, waiter) end end return rank end
function module.leave(waiter) local notified = false
for i = first, last, 2 do notified = leave(i, waiter) or notified end return notified and 'W' or 'G' end
function module.stay(waiter, since) local queue, lock, is_recorded = keys[queues], holder_of(first)
if not lock or lock == waiter then return 'X', {0, lock} end
local added = since and is_recorded and try('ZADD', queue, 'NX', since, waiter)
local is_queued = added == 0 or added == 1 or tonumber(try('ZSCORE', queue, waiter))
if added == 1 and (tonumber(try('ZCARD', queue)) or 0) > 10000 then
is_queued = try('ZREM', queue, waiter) ~= 1 end if not is_queued then return 'X', {0, lock} end renew(queue)
return 'G' end elseif name == 'readers' then local fence_ttl, linger = ARGV[8] - ARGV[6], ARGV[7] - ARGV[6]
local function readers_of(i) return keys[queues + math.floor((last - first + 2 + i - first) / 2)] end
local function score_of(i, name) return try('ZSCORE', readers_of(i), name) end
local function stored_bound(i)
local score = string.match(values[i + 1] or '', '^%d+ %d+ (.*)$') == 'readers#shared' and tonumber(score_of(i, ''))
return score and -score end
local function bound_of(i) local fence, bound, holder, ends = fence_of(i), stored_bound(i), holder_of(i)
if bound then return math.min(bound, fence) end
return ends and not holder and math.max(fence, ends * 1000) or fence end
local function is_behind_writer(i, since, waiter) local queue = keys[queues + math.floor((i - first) / 2)]
local waiting = values[2] and try('ZRANGE', queue, 0, 100 - 1, 'WITHSCORES') or {} for j = 1, #waiting, 2 do
if waiting[j + 1] - since >= 0 then return false end if waiting[j + 1] % 2 == 0 and waiting[j] ~= waiter then
local heard = try('PUBSUB', 'NUMSUB', 'holdfast:wake:' .. waiting[j])
if heard.err or heard[2] ~= 0 then return true end end end end
local function last_end(i) return (redis.call('ZRANGE', readers_of(i), -1, -1, 'WITHSCORES')[2] or -1) + 0 end
local function write(i, fence) local left = last_end(i) - now_ms local lock_ttl = math.max(1, left + linger)
local record_ttl = whole(math.max(lock_ttl, math.max(0, left) + fence_ttl))
set(i, 'readers#shared', whole(lock_ttl))
if fence then set(i + 1, whole(fence) .. ' ' .. whole(now_ms + left) .. ' readers#shared', record_ttl) end
redis.call('PEXPIRE', readers_of(i), record_ttl) end module = {} function module.each(step, ...) local failure
for i = first, last, 2 do failure = failure or shared[i] and step(i, ...) end return failure end
function module.has(i, v) local ends = holder_of(i) == 'readers#shared' and tonumber(score_of(i, v))
return ends and ends >= now_ms end function module.view(i, v, p, since, waiter)
local score, lock = score_of(i, v), holder_of(i) if type(score) == 'table' then return nil end
local bound = bound_of(i) if score and module.has(i, v) then return v, bound, true end
if score and score + 0 < 0 then return v, math.max(bound, p), false end
local is_open = lock == 'readers#shared' and score_of(i, '') and not is_behind_writer(i, since, waiter)
return not is_open and lock, bound, false end function module.open(i)
local key, bound, is_read = readers_of(i), stored_bound(i), values[i] == 'readers#shared'
if is_read and bound then return end local score = whole(-math.max(1, bound or bound_of(i) or proposal_max))
local done = try('ZADD', key, score, '') if type(done) == 'table' then return done.err end
redis.call('PEXPIRE', key, whole(fence_ttl + linger)) redis.call('ZREMRANGEBYSCORE', key, '(' .. score, '(0')
if not is_read then redis.call('ZREMRANGEBYSCORE', key, 0, '+inf') end end function module.add(i, v, p, ttl)
local done = try('ZADD', readers_of(i), whole(now_ms + ttl), v)
if type(done) == 'table' then return done.err end
redis.call('ZREMRANGEBYSCORE', readers_of(i), 0, '(' .. whole(now_ms - linger))
write(i, math.max(fence_of(i), p)) end function module.extend(i, v, ttl)
local was_writer, _, ends = values[i] == v, holder_of(i)
if was_writer then module.open(i) else ends = score_of(i, v) + 0 end
redis.call('ZADD', readers_of(i), whole(math.max(now_ms + ttl, ends or 0)), v) write(i, fence_of(i))
if was_writer and values[2] then use('queue').wake(i, true) end end function module.remove(i, v)
local ends = values[i] == 'readers#shared' and tonumber(score_of(i, v))
if not ends or ends < 0 then return false end redis.call('ZREM', readers_of(i), v)
if last_end(i) < 0 then values[i], freed[#freed + 1] = false, keys[i] else write(i, fence_of(i)) end
return true end function module.note_released(i, v, tombstone)
local key, bound = readers_of(i), stored_bound(i)
if not bound or tombstone <= bound or (score_of(i, v) or 0) + 0 < 0 then return true end
if freed[1] then delete_freed() end
if type(try('ZADD', key, whole(-tombstone), v)) == 'table' then return false end
local function raise_bound(score) redis.call('ZREMRANGEBYSCORE', key, '(' .. score, '(0')
redis.call('ZADD', key, score, '') end
if bound < now - 2 * 10000000 then raise_bound(whole(-math.min(now - 10000000, fence_of(i)))) end
if redis.call('ZCOUNT', key, '-inf', '(0') > 1000 + 1 then local middle = math.floor(1000 / 2)
raise_bound(redis.call('ZRANGE', key, middle, middle, 'WITHSCORES')[2]) end return true end else
local function history_of(server) local is_cluster = string.find(server, '_mode:cluster', 1, true)
if not is_cluster and not string.find(server, '_mode:standalone', 1, true) then return '' end
local stats, calls = redis.call('INFO', 'commandstats'), {}
if not string.find(stats, 'cmdstat_info:', 1, true) then return '' end
for i, name in ipairs(is_cluster and {'cluster|failover', 'cluster|replicate', 'cluster|reset'} or {'replicaof', 'slaveof', 'failover'}) do
calls[i] = string.match(stats, 'cmdstat_' .. name .. ':calls=(%d+)') or '0' end
calls[4] = string.match(stats, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)') or not is_cluster and string.match(stats, 'cmdstat_config:(calls=%d+,usec=%d+)') or '-'
if is_cluster then local bus = redis.pcall('CLUSTER', 'INFO')
if type(bus) ~= 'string' or not string.find(bus, 'cluster_stats_messages_sent:', 1, true) then return '' end
calls[5] = string.match(bus, 'auth%-req_sent:(%d+)') or '0' end return table.concat(calls, '/') end
local function is_same_incarnation(inc, history, server, replication, history_now)
return string.sub(inc, 1, 40) == string.match(server, 'run_id:(%x+)')
and string.find(replication, 'role:master', 1, true)
and string.find(replication, 'master_replid2:0000000000000000000000000000000000000000', 1, true)
and history_now ~= '' and history_now == history end
local function fields_of(text) local fields = {}
for field in string.gmatch((text or '') .. '|', '([^|]*)|') do fields[#fields + 1] = field end return fields
end local replid, incarnation, history, since, declared, marker_floor, noted_ttl = string.match(
values[1] or '', '^1|([^|]*)|([^|]*)|([^|]*)|(%d+)|([^|]*)|(%d+)|(%d+)|')
local function write_field(field, text) local fields = fields_of(values[1]) fields[field] = text
local marker = table.concat(fields, '|') if redis.pcall('SET', keys[1], marker).ok then values[1] = marker end
end
local function is_unchanged() local replication = redis.call('INFO', 'replication')
if string.find(replication, replid, 1, true) then return true end local server = redis.call('INFO', 'server')
if not is_same_incarnation(incarnation, history, server, replication, history_of(server)) then return false end
write_field(2, string.match(replication, 'master_replid:%x+')) return true end module = {}
function module.admission() local known, silence = ARGV[1], ARGV[9] + 0
if incarnation ~= (string.match(known, '^[^|]*|[^|]*|([^|]*)') or known) then return false end
if now > ARGV[11] + 0 and not is_unchanged() then return false end
return true, marker_floor + 0, silence > 0 and declared ~= 'init' and since + silence or 0 end
function module.note_ttl(ttl) ttl = math.min(ttl + 0, 86400000) if ttl <= noted_ttl + 0 then return end
noted_ttl = ttl write_field(8, whole(ttl)) end end loaded[name] = module return module
end
local latest = {}
for i = 3, last, 2 do latest[keys[i]] = i end
local byte, count, statuses, reply = string.byte, math.floor(last / 2), '', nil
while last < #opcodes do local op, field_count, key_count, status, detail = nil, 0, 0, nil, nil
first, readers = last + 2, nil repeat local letter, digit, _, next_digit = byte(opcodes, last, last + 3)
last = last + 2 op, field_count, key_count = letter, field_count + digit - 48, key_count + 1
if letter < 97 then op, shared[last], readers = letter + 32, true, use('readers') end
local earlier = latest[keys[last]]
if earlier then values[last], values[last + 1] = values[earlier], values[earlier + 1] end
latest[keys[last]] = last until next_digit ~= 48 if op == 97 or op == 101 then
if is_admitted == nil then is_admitted, floor, votes_from = use('marker').admission() end
if not is_admitted then status = 'U' elseif now < votes_from then status, detail = 'Q', votes_from end end
if not status then local run = loaded[op] or use(op)
if field_count > 2 then status, detail = run(unpack(args, field, field + field_count - 1))
else status, detail = run(args[field], field_count == 2 and args[field + 1]) end end if status ~= 'G' then
statuses, reply = statuses .. string.rep('G', count - #statuses) .. status, reply or {now, '', ''}
reply[#reply + 1] = detail end count, field = count + 1, field + field_count
if readers then queues = queues + 2 * key_count
elseif op ~= 97 or field_count > 2 then queues = queues + key_count end
end
if freed[1] then delete_freed() end
local new_marker = is_admitted and values[1] ~= args[1] and values[1]
if not reply and not new_marker then return now end
reply = reply or {now}
reply[2], reply[3] = statuses .. string.rep('G', count - #statuses), new_marker or ''
return reply
`;

/** See lua/admit.lua. */
export const ADMIT_SCRIPT: string = `
local function history_of(server) local is_cluster = string.find(server, '_mode:cluster', 1, true)
if not is_cluster and not string.find(server, '_mode:standalone', 1, true) then return '' end
local stats, calls = redis.call('INFO', 'commandstats'), {}
if not string.find(stats, 'cmdstat_info:', 1, true) then return '' end
for i, name in ipairs(is_cluster and {'cluster|failover', 'cluster|replicate', 'cluster|reset'} or {'replicaof', 'slaveof', 'failover'}) do
calls[i] = string.match(stats, 'cmdstat_' .. name .. ':calls=(%d+)') or '0' end
calls[4] = string.match(stats, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)') or not is_cluster and string.match(stats, 'cmdstat_config:(calls=%d+,usec=%d+)') or '-'
if is_cluster then local bus = redis.pcall('CLUSTER', 'INFO')
if type(bus) ~= 'string' or not string.find(bus, 'cluster_stats_messages_sent:', 1, true) then return '' end
calls[5] = string.match(bus, 'auth%-req_sent:(%d+)') or '0' end return table.concat(calls, '/')
end
local function is_same_incarnation(inc, history, server, replication, history_now)
return string.sub(inc, 1, 40) == string.match(server, 'run_id:(%x+)')
and string.find(replication, 'role:master', 1, true)
and string.find(replication, 'master_replid2:0000000000000000000000000000000000000000', 1, true)
and history_now ~= '' and history_now == history
end
local function fields_of(text) local fields = {}
for field in string.gmatch((text or '') .. '|', '([^|]*)|') do fields[#fields + 1] = field end return fields
end
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if redis.replicate_commands then redis.replicate_commands() end
local inc, window, lead, declared, resets = ARGV[1], ARGV[2] + 0, now + ARGV[3], ARGV[5], ARGV[10] == '1'
local skips_info, server, replication = ARGV[15] == '1', nil, nil
if skips_info then server, replication = 'run_id:' .. string.sub(inc, 1, 40), 'role:master master_replid:' .. string.sub(inc, 42)
else server, replication = redis.call('INFO', 'server'), redis.call('INFO', 'replication') end
local replid = string.match(replication, 'master_replid:(%x+)')
if (string.match(server, 'run_id:(%x+)') or '') .. ':' .. replid ~= inc or not string.find(replication, 'role:master', 1, true) then return {now, 'U'} end
if window > 0 and math.abs(ARGV[4] - now) > window then return {now, 'C'} end
local text = redis.call('MGET', KEYS[1])[1]
local m = fields_of(text)
if text and m[1] ~= '1' and string.find(text, '^%d+|master_replid:') then return {now, 'V', text} end
local function number(field) return tonumber(m[field]) or 0 end
local function whole(x) return string.format('%.0f', x) end
local evicted = skips_info and ARGV[16] + 0 or tonumber(string.match(redis.call('INFO', 'stats'), 'evicted_keys:(%d+)')) or 0
local history = ARGV[14] ~= '' and ARGV[14] or history_of(server)
local since, floor, evicted_then = number(5), number(7), number(11)
local is_same = #m == 14 and string.sub(m[3], 1, 40) == string.sub(inc, 1, 40)
and (m[2] == 'master_replid:' .. replid or is_same_incarnation(m[3], m[4], server, replication, history))
and since >= ARGV[6] + 0 and (ARGV[8] + 0 == 0 or now - number(12) <= ARGV[8] + 0)
and (ARGV[9] == '1' or evicted <= evicted_then)
if is_same then if now >= number(10) and number(8) + number(9) > 0 then m[10] = whole(now + number(8) * 1000)
m[9], m[8] = m[8], '0' end if ARGV[7] + 0 > since then floor = math.max(floor, lead) end
if resets then floor = math.min(floor, lead) end
since = declared == 'init' and now or math.min(math.max(since, ARGV[7] + 0), now)
if declared == 'init' then m[6] = declared end if ARGV[8] + 0 > 0 then m[12] = whole(now) end
evicted = math.min(evicted, evicted_then)
if ARGV[12] == m[3] then m[14] = whole(math.max(number(14), ARGV[13] + 0)) end
else floor, since = resets and lead or math.max(floor, lead), now
m = {'1', '', inc .. ':' .. whole(now), '', '', declared, '', whole(number(8)), whole(number(9)), whole(number(10)), '', whole(now), ARGV[11], ''}
end
m[2], m[4] = 'master_replid:' .. replid, history
m[5], m[7], m[11] = whole(since), whole(floor), whole(evicted)
text = table.concat(m, '|')
redis.call('SET', KEYS[1], text)
return {now, 'A', text}
`;

/** See lua/mandate.lua. */
export const MANDATE_SCRIPT: string = `
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if redis.replicate_commands then redis.replicate_commands() end
local incarnation, epoch = ARGV[1], ARGV[2]
local text = redis.call('MGET', KEYS[1])[1]
local old_incarnation, old_epoch, since, is_first = string.match(text or '', '^([^|]*)|(%d+)|(%d+)|([01])$')
if old_incarnation ~= incarnation then is_first = '1'
elseif old_epoch ~= epoch then is_first = '0'
elseif tonumber(since) <= now then return text
end
text = table.concat({ incarnation, epoch, string.format('%.0f', now), is_first }, '|')
redis.call('SET', KEYS[1], text)
return text
`;

/** See lua/inspect.lua. */
export const INSPECT_SCRIPT: string = `
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
local reply = {now, redis.call('MGET', KEYS[1])[1]}
for i = 2, #KEYS, 3 do local lock, readers, present = redis.call('GET', KEYS[i]), {}, 0
if lock == 'readers#shared' then present = redis.pcall('ZCOUNT', KEYS[i + 2], string.format('%.0f', math.floor(now / 1000)), '+inf') end
if type(present) == 'number' and present > 0 then readers = redis.pcall('ZRANGE', KEYS[i + 2], string.format('-%.0f', present), -1, 'WITHSCORES') end
reply[#reply + 1] = {lock, redis.call('PTTL', KEYS[i]), redis.call('GET', KEYS[i + 1]), readers.err and {} or readers}
end
return reply
`;

/** See lua/forget.lua. */
export const FORGET_SCRIPT: string = `
local function fields_of(text) local fields = {}
for field in string.gmatch((text or '') .. '|', '([^|]*)|') do fields[#fields + 1] = field end return fields
end
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if redis.replicate_commands then redis.replicate_commands() end
local found = redis.call('MGET', unpack(KEYS))
local marker = fields_of(found[1])
if #marker ~= 14 or marker[1] ~= '1' then return 0 end
local floor = marker[7] + 0
local risen, has_risen, spent = math.max(floor, math.min(ARGV[1] + 0, now)), false, {}
for i = 2, #KEYS, 2 do local fence, rest = string.match(found[i + 1] or '', '^(%d+)(.*)$')
fence = (fence or 0) + 0
if fence > 0 and not found[i] and fence <= risen and string.match(rest, '^ %d+ (.*)$') ~= 'readers#shared' then
spent[#spent + 1] = KEYS[i + 1] if fence > floor then has_risen = true end end
end
if #spent == 0 then return 0 end
local deleted = redis.call('DEL', unpack(spent))
if has_risen then marker[7] = string.format('%.0f', risen)
redis.call('SET', KEYS[1], table.concat(marker, '|'))
end
return deleted
`;

/** See lua/spent.lua. */
export const SPENT_SCRIPT: string = `
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if redis.replicate_commands then redis.replicate_commands() end
local names, at = unpack(redis.call('ZPOPMIN', KEYS[1]))
if ARGV[1] ~= '' then redis.call('ZADD', KEYS[1], string.format('%.0f', now), ARGV[1]) end
local is_due = names and (at + ARGV[2] <= now or redis.call('ZCARD', KEYS[1]) >= 5000)
if names and not is_due then redis.call('ZADD', KEYS[1], at, names) end
redis.call('PEXPIRE', KEYS[1], 86400000)
return is_due and {at, names} or {}
`;

/** See lua/lower-fences.lua. */
export const LOWER_FENCES_SCRIPT: string = `
local time = redis.call('TIME')
local now = time[1] * 1000000 + time[2]
if redis.replicate_commands then redis.replicate_commands() end
local most, lowered = now + ARGV[1], 0
for i, text in ipairs(redis.call('MGET', unpack(KEYS))) do
local fence, lock = string.match(text or '', '^(%d+)(.*)$')
if fence and (lock == '' or string.find(lock, '^ %d+ ')) and fence + 0 > most then
local ttl = redis.call('PTTL', KEYS[i]) redis.call('SET', KEYS[i], string.format('%.0f', most) .. lock)
if ttl > 0 then redis.call('PEXPIRE', KEYS[i], string.format('%.0f', ttl)) end lowered = lowered + 1 end
end
return lowered
`;
