/** The scripts that run on a Redis node. `npm run lua` makes this file from those in lua/. */

/** See lua/admit.lua. */
export const ADMIT_SCRIPT: string = `
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function integer_text(number)
return string.format('%.0f', number)
end
local function split_marker(text)
local fields = {}
for field in string.gmatch((text or '') .. '|', '([^|]*)|') do
fields[#fields + 1] = field
end
return fields
end
local function read_history(server_info)
local is_cluster = string.find(server_info, '_mode:cluster', 1, true)
if not is_cluster and not string.find(server_info, '_mode:standalone', 1, true) then
return ''
end
local stats = redis.call('INFO', 'commandstats')
if not string.find(stats, 'cmdstat_info:', 1, true) then
return ''
end
local commands = { 'replicaof', 'slaveof', 'failover' }
if is_cluster then
commands = { 'cluster|failover', 'cluster|replicate', 'cluster|reset' }
end
local counts = {}
for _, command in ipairs(commands) do
counts[#counts + 1] = string.match(stats, 'cmdstat_' .. command .. ':calls=(%d+)') or '0'
end
local resets = string.match(stats, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)')
if not resets and not is_cluster then
resets = string.match(stats, 'cmdstat_config:(calls=%d+,usec=%d+)')
end
counts[#counts + 1] = resets or '-'
if is_cluster then
local cluster_info = redis.pcall('CLUSTER', 'INFO')
if
type(cluster_info) ~= 'string' or not string.find(cluster_info, 'cluster_stats_messages_sent:', 1, true)
then
return ''
end
counts[#counts + 1] = string.match(cluster_info, 'auth%-req_sent:(%d+)') or '0'
end
return table.concat(counts, '/')
end
local function has_stayed_primary(incarnation, old_history, server_info, replication_info, history)
local is_same_process = string.sub(incarnation, 1, 40) == string.match(server_info, 'run_id:(%x+)')
local is_primary = string.find(replication_info, 'role:master', 1, true)
local was_promoted = not string.find(replication_info, 'master_replid2:0000000000000000000000000000000000000000', 1, true)
return is_same_process and is_primary and not was_promoted and history ~= '' and history == old_history
end
local server_ids = ARGV[1]
local run_id = string.sub(server_ids, 1, 40)
local declared = ARGV[5]
local stale_after_us = ARGV[8] + 0
local resets_floor = ARGV[10] == '1'
local skips_info = ARGV[15] == '1'
local function number_at(marker, position)
return tonumber(marker[position]) or 0
end
local function read_info()
if skips_info then
return 'run_id:' .. run_id, 'role:master master_replid:' .. string.sub(server_ids, 40 + 2)
end
return redis.call('INFO', 'server'), redis.call('INFO', 'replication')
end
local function read_evicted_keys()
if skips_info then
return ARGV[16] + 0
end
return tonumber(string.match(redis.call('INFO', 'stats'), 'evicted_keys:(%d+)')) or 0
end
local function is_continuing(marker, server, now_us)
if #marker ~= 14 or string.sub(marker[3], 1, 40) ~= run_id then
return false
end
if marker[2] ~= server.replication_id then
local incarnation, old_history = marker[3], marker[4]
if
not has_stayed_primary(incarnation, old_history, server.info, server.replication_info, server.history)
then
return false
end
end
if number_at(marker, 5) < ARGV[6] + 0 then
return false
end
if stale_after_us ~= 0 and now_us - number_at(marker, 12) > stale_after_us then
return false
end
return ARGV[9] == '1' or server.evicted_keys <= number_at(marker, 11)
end
local function age_ttls(marker, now_us)
local ttl_ms = number_at(marker, 8)
if now_us >= number_at(marker, 10) and ttl_ms + number_at(marker, 9) > 0 then
marker[10] = integer_text(now_us + ttl_ms * 1000)
marker[9] = marker[8]
marker[8] = '0'
end
end
local function renew_marker(marker, server, now_us)
age_ttls(marker, now_us)
local since_us = number_at(marker, 5)
local floor = number_at(marker, 7)
local proposal_max = now_us + ARGV[3]
local young_since_us = ARGV[7] + 0
if young_since_us > since_us then
since_us = young_since_us
floor = math.max(floor, proposal_max)
end
if resets_floor then
floor = math.min(floor, proposal_max)
end
if declared == 'init' then
since_us = now_us
marker[6] = declared
end
marker[5] = integer_text(math.min(since_us, now_us))
marker[7] = integer_text(floor)
if stale_after_us > 0 then
marker[12] = integer_text(now_us)
end
local evicted_keys = math.min(server.evicted_keys, number_at(marker, 11))
marker[11] = integer_text(evicted_keys)
if ARGV[12] == marker[3] then
local forgot_ttl_ms = math.max(number_at(marker, 14), ARGV[13] + 0)
marker[14] = integer_text(forgot_ttl_ms)
end
marker[2] = server.replication_id
marker[4] = server.history
end
local function new_marker(old_marker, server, now_us)
local floor = now_us + ARGV[3]
if not resets_floor then
floor = math.max(floor, number_at(old_marker, 7))
end
local now_text = integer_text(now_us)
return {
[1] = '1',
[2] = server.replication_id,
[3] = server_ids .. ':' .. now_text,
[4] = server.history,
[5] = now_text,
[6] = declared,
[7] = integer_text(floor),
[8] = integer_text(number_at(old_marker, 8)),
[9] = integer_text(number_at(old_marker, 9)),
[10] = integer_text(number_at(old_marker, 10)),
[11] = integer_text(server.evicted_keys),
[12] = now_text,
[13] = ARGV[11],
[14] = '',
}
end
local now_us = read_time_us()
if redis.replicate_commands then
redis.replicate_commands()
end
local server_info, replication_info = read_info()
local replication_id = string.match(replication_info, 'master_replid:(%x+)')
local reported_ids = (string.match(server_info, 'run_id:(%x+)') or '') .. ':' .. replication_id
if reported_ids ~= server_ids or not string.find(replication_info, 'role:master', 1, true) then
return { now_us, 'U' }
end
local window_us = ARGV[2] + 0
if window_us > 0 and math.abs(ARGV[4] - now_us) > window_us then
return { now_us, 'C' }
end
local old_text = redis.call('MGET', KEYS[1])[1]
local marker = split_marker(old_text)
local is_marker = old_text and string.find(old_text, '^%d+|master_replid:')
if is_marker and marker[1] ~= '1' then
return { now_us, 'V', old_text }
end
local server = {
info = server_info,
replication_info = replication_info,
replication_id = 'master_replid:' .. replication_id,
evicted_keys = read_evicted_keys(),
history = ARGV[14] ~= '' and ARGV[14] or read_history(server_info),
}
local continues = is_continuing(marker, server, now_us)
local only_for = ARGV[17]
if only_for ~= '' and not (continues and marker[3] == only_for) then
return { now_us, 'U' }
end
if continues then
renew_marker(marker, server, now_us)
else
marker = new_marker(marker, server, now_us)
end
local text = table.concat(marker, '|')
redis.call('SET', KEYS[1], text)
return { now_us, 'A', text }
`;

/** See lua/forget.lua. */
export const FORGET_SCRIPT: string = `
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function integer_text(number)
return string.format('%.0f', number)
end
local function split_marker(text)
local fields = {}
for field in string.gmatch((text or '') .. '|', '([^|]*)|') do
fields[#fields + 1] = field
end
return fields
end
local function floor_for(lock, fence, end_ms, holder)
if not lock then
return fence
elseif lock == holder then
return math.max(fence, end_ms * 1000 + 1000000)
end
return nil
end
local now_us = read_time_us()
if redis.replicate_commands then
redis.replicate_commands()
end
local list_name = KEYS[2]
local is_short = ARGV[2] == '1'
local values = redis.call('MGET', unpack(KEYS))
local marker = split_marker(values[1])
if #marker ~= 14 or marker[1] ~= '1' then
return 0
end
local old_floor = marker[7] + 0
local new_floor = math.max(old_floor, math.min(ARGV[1] + 0, now_us))
local deleted, unlisted, postponed = {}, {}, {}
local forgotten_count = 0
local function forget_key(index)
for position = values[index] and index or index + 1, index + 2 do
deleted[#deleted + 1] = KEYS[position]
end
unlisted[#unlisted + 1] = KEYS[index]
forgotten_count = forgotten_count + 1
end
local function postpone(index, fence, needed_floor)
postponed[#postponed + 1] = integer_text(math.min(needed_floor, now_us + math.abs(now_us - fence)))
postponed[#postponed + 1] = KEYS[index]
end
local needs_new_floor = false
for index = 3, #KEYS, 3 do
local lock = values[index]
local fence_text, end_text, holder = string.match(values[index + 1] or '', '^(%d+) ?(%d*) ?(.*)$')
local fence = tonumber(fence_text) or 0
local needed_floor = floor_for(lock, fence, tonumber(end_text), end_text ~= '' and holder)
if fence == 0 then
unlisted[#unlisted + 1] = KEYS[index]
elseif needed_floor and needed_floor > new_floor then
postpone(index, fence, needed_floor)
elseif needed_floor and (is_short or not (lock or holder == 'readers#shared')) then
forget_key(index)
needs_new_floor = needs_new_floor or needed_floor > old_floor
end
end
if deleted[1] then
redis.call('DEL', unpack(deleted))
end
if needs_new_floor then
marker[7] = integer_text(new_floor)
redis.call('SET', KEYS[1], table.concat(marker, '|'))
end
if unlisted[1] then
redis.pcall('ZREM', list_name, unpack(unlisted))
end
if postponed[1] then
redis.pcall('ZADD', list_name, 'XX', unpack(postponed))
end
return forgotten_count
`;

/** See lua/inspect.lua. */
export const INSPECT_SCRIPT: string = `
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function integer_text(number)
return string.format('%.0f', number)
end
local other_type = { ok = 'another program (the key is not a string)' }
local function lock_of(name, value)
return value or (redis.call('PTTL', name) ~= -2 and other_type)
end
local function read_readers(readers_name, now_us)
local count = redis.pcall('ZCOUNT', readers_name, integer_text(math.floor(now_us / 1000)), '+inf')
if type(count) ~= 'number' or count == 0 then
return {}
end
local readers = redis.pcall('ZRANGE', readers_name, integer_text(-count), -1, 'WITHSCORES')
return readers.err and {} or readers
end
local now_us = read_time_us()
local reply = { now_us, redis.call('MGET', KEYS[1])[1] }
for index = 2, #KEYS, 3 do
local lock = lock_of(KEYS[index], redis.call('MGET', KEYS[index])[1])
local readers = lock == 'readers#shared' and read_readers(KEYS[index + 2], now_us) or {}
local lock_ttl_ms = redis.call('PTTL', KEYS[index])
local record = redis.call('GET', KEYS[index + 1])
reply[#reply + 1] = { lock, lock_ttl_ms, record, readers }
end
return reply
`;

/** See lua/lower-fences.lua. */
export const LOWER_FENCES_SCRIPT: string = `
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function integer_text(number)
return string.format('%.0f', number)
end
local function replace_record(name, record)
local ttl_ms = redis.call('PTTL', name)
redis.call('SET', name, record)
if ttl_ms > 0 then
redis.call('PEXPIRE', name, integer_text(ttl_ms))
end
end
local fence_max = read_time_us() + ARGV[1]
if redis.replicate_commands then
redis.replicate_commands()
end
local lowered_count = 0
for index, record in ipairs(redis.call('MGET', unpack(KEYS))) do
local fence_text, rest = string.match(record or '', '^(%d+)(.*)$')
local is_record = fence_text and (rest == '' or string.find(rest, '^ %d+ '))
if is_record and fence_text + 0 > fence_max then
replace_record(KEYS[index], integer_text(fence_max) .. rest)
lowered_count = lowered_count + 1
end
end
return lowered_count
`;

/** See lua/mandate.lua. */
export const MANDATE_SCRIPT: string = `
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function integer_text(number)
return string.format('%.0f', number)
end
local incarnation = ARGV[1]
local epoch = ARGV[2]
local now_us = read_time_us()
if redis.replicate_commands then
redis.replicate_commands()
end
local stored = redis.call('MGET', KEYS[1], KEYS[2])
local old_record, marker = stored[1], stored[2]
local old_incarnation, old_epoch, since_us, is_first =
string.match(old_record or '', '^([^|]*)|(%d+)|(%d+)|([01])$')
local start_us = now_us
if not old_incarnation then
is_first = '1'
start_us = math.min(tonumber(ARGV[3]) or now_us, now_us)
elseif old_incarnation ~= incarnation then
is_first = '1'
elseif old_epoch ~= epoch then
is_first = '0'
elseif tonumber(since_us) <= now_us then
return old_record
end
local window_us = ARGV[5] + 0
if window_us > 0 and math.abs(ARGV[4] - now_us) > window_us then
return 'C'
end
local record = table.concat({ incarnation, epoch, integer_text(start_us), is_first }, '|')
local present = string.match(marker or '', '^[^|]*|[^|]*|([^|]*)')
if not old_incarnation or old_incarnation ~= present or incarnation == present then
redis.call('SET', KEYS[1], record)
end
return record
`;

/** See lua/spent.lua. */
export const SPENT_SCRIPT: string = `
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function integer_text(number)
return string.format('%.0f', number)
end
local function add_to_list(list_name, names, time_text)
local entries, count = {}, 0
for position = 1, #names do
entries[count + 1] = time_text
entries[count + 2] = names[position]
count = count + 2
if count == 4000 or position == #names then
redis.pcall('ZADD', list_name, unpack(entries, 1, count))
count = 0
end
end
redis.pcall('PEXPIRE', list_name, '86400000')
end
local list_name = KEYS[1]
local function count_before(time_us)
redis.call('ZREM', list_name, list_name)
redis.call('ZADD', list_name, integer_text(time_us), list_name)
local count = redis.call('ZRANK', list_name, list_name)
redis.call('ZREM', list_name, list_name)
return count
end
local now_us = math.min(read_time_us(), ARGV[1] + 0)
if redis.replicate_commands then
redis.replicate_commands()
end
local excess = redis.call('ZCARD', list_name) - ARGV[2]
local is_short = excess > 0
local due_count = is_short and math.min(excess, count_before(now_us - ARGV[4]))
or count_before(now_us - ARGV[3])
local names, last_time = {}, 0
if due_count > 0 then
local entries = redis.call('ZPOPMIN', list_name, integer_text(math.min(due_count, 1000)))
for index = 1, #entries, 2 do
names[#names + 1] = entries[index]
end
last_time = entries[#entries]
add_to_list(list_name, names, integer_text(now_us))
end
return { is_short and 1 or 0, last_time, names }
`;

/** See lua/vote.lua. */
export const VOTE_SCRIPT: string = `
if not ARGV[3] then
local lock_name = KEYS[2]
local holder = ARGV[1]
local proposal = ARGV[2]
local values = redis.call('MGET', KEYS[1], lock_name, KEYS[3])
local has_waiters = values[1]
local lock = values[2]
local record = values[3]
if lock ~= holder then
return 0
end
local fence_text = string.sub(record or '', 1, 16)
if fence_text ~= proposal and (tonumber(fence_text) or 0) < proposal + 0 then
return 0
end
redis.call('DEL', lock_name)
if not has_waiters then
return 1
end
local function reservation_for(waiter, score)
local steps = math.floor(score % 64 / 2)
if steps > 0 and string.sub(waiter, -2) == '++' then
return waiter .. string.format('%.0f', score + 0), string.format('%.0f', steps * 32)
end
end
local function wake(lock_name, queue_name, only_readers)
local has_notified_reader = false
local reservation, reserved_ms
local dead_count = 0
while dead_count < 8 do
if has_notified_reader or only_readers then
local next_score = redis.pcall('ZRANGE', queue_name, 0, 0, 'WITHSCORES')[2]
if not next_score or next_score % 2 == 0 then
break
end
end
local popped = redis.pcall('ZPOPMIN', queue_name)
local waiter, score = popped[1], popped[2]
if not waiter then
break
end
local listener_count = redis.pcall('PUBLISH', 'holdfast:wake:' .. waiter, lock_name)
if type(listener_count) ~= 'number' or listener_count == 0 then
dead_count = dead_count + 1
else
local value, ttl_ms = reservation_for(waiter, score)
if value and ttl_ms + 0 > (reserved_ms or 0) + 0 then
reservation, reserved_ms = value, ttl_ms
end
if score % 2 == 0 then
return true, reservation, reserved_ms, waiter
end
has_notified_reader = true
end
end
return has_notified_reader, reservation, reserved_ms
end
local is_notified, reservation, reserved_ms = wake(lock_name, KEYS[4])
if reservation then
redis.pcall('SET', lock_name, reservation, 'PX', reserved_ms, 'NX')
end
return is_notified and 2 or 1
end
local function read_time_us()
local time = redis.call('TIME')
return time[1] * 1000000 + time[2]
end
local function read_values(count)
if count <= 4000 then
return redis.call('MGET', unpack(KEYS, 1, count))
end
local values = redis.call('MGET', unpack(KEYS, 1, 4000))
for index = 4000 + 1, count do
values[index] = redis.call('MGET', KEYS[index])[1]
end
return values
end
local function is_current_marker(marker, now_us)
if marker ~= ARGV[1] then
return false
end
if now_us <= ARGV[11] + 0 then
return true
end
local replication_id = string.sub(marker, 3, 56)
return string.find(redis.call('INFO', 'replication'), replication_id, 1, true) ~= nil
end
local now_us = read_time_us()
local now_ms = math.floor(now_us / 1000)
local window_us = ARGV[4]
local is_in_window = window_us == '0' or math.abs(ARGV[10] - now_us) <= window_us + 0
local proposal_max = now_us + ARGV[5]
local opcodes = ARGV[12]
local values = read_values(2 + #opcodes)
local is_marker_known = string.find(opcodes, '[aAeE]') and is_current_marker(values[1], now_us)
if redis.replicate_commands then
redis.replicate_commands()
end
local function list_new_records(names)
if names[1] and KEYS[#KEYS] == KEYS[1] .. ':{records}' then
local function add_to_list(list_name, names, time_text)
local entries, count = {}, 0
for position = 1, #names do
entries[count + 1] = time_text
entries[count + 2] = names[position]
count = count + 2
if count == 4000 or position == #names then
redis.pcall('ZADD', list_name, unpack(entries, 1, count))
count = 0
end
end
redis.pcall('PEXPIRE', list_name, '86400000')
end
local tau_text = ARGV[10]
add_to_list(KEYS[#KEYS], names, tau_text + 0 <= now_us and tau_text or string.format('%.0f', now_us))
end
end
local first_letter = string.byte(opcodes)
local may_grant = is_marker_known and now_us >= ARGV[3] + 0 and is_in_window
local has_waiters = values[2]
local granted_count = 0
if first_letter == 97 and may_grant then
local function fast_acquire(opcodes, values, now_ms, proposal_max)
local granted_count = 0
local new_records = {}
local floor, end_text
for position = 1, #opcodes, 2 do
local letter, digit, _, next_digit = string.byte(opcodes, position, position + 3)
local is_plain = letter == 97 and digit == 48 + 2 and next_digit ~= 48
local index = position + 2
if not is_plain or values[index] then
break
end
local holder = ARGV[12 + position]
local proposal_text = ARGV[12 + position + 1]
local proposal = proposal_text + 0
local old_record = values[index + 1]
local fence = not old_record and 0 or tonumber(string.sub(old_record, 1, 16))
floor = floor or ARGV[2] + 0
if not (fence and proposal > fence and proposal > floor and proposal <= proposal_max) then
break
end
local result = redis.pcall('SET', KEYS[index], holder, 'PX', ARGV[7], 'NX')
if not (result and result.ok) then
break
end
end_text = end_text or string.format(' %.0f ', now_ms + ARGV[6])
local record = proposal_text .. end_text .. holder
local condition = old_record and 'XX' or 'NX'
result = redis.pcall('SET', KEYS[index + 1], record, 'PX', ARGV[8], condition)
if not (result and result.ok) then
redis.call('DEL', KEYS[index])
break
end
if not old_record then
new_records[#new_records + 1] = KEYS[index]
end
values[index] = holder
values[index + 1] = record
granted_count = granted_count + 1
end
return granted_count, new_records
end
local new_records
granted_count, new_records = fast_acquire(opcodes, values, now_ms, proposal_max)
list_new_records(new_records)
elseif first_letter == 101 and may_grant then
local function fast_extend(opcodes, values, now_ms)
local has_waiters = values[2]
local now_text = string.format(' %.0f ', now_ms)
local end_text = string.format(' %.0f ', now_ms + ARGV[6])
local granted_count = 0
for position = 1, #opcodes, 2 do
local letter, digit, _, next_digit = string.byte(opcodes, position, position + 3)
if letter ~= 101 or digit ~= 48 + 1 or next_digit == 48 then
break
end
local index = position + 2
local holder = ARGV[12 + 1 + granted_count]
local old_record = values[index + 1] or ''
if values[index] ~= holder or string.sub(old_record, 31 + 1) ~= holder then
break
end
local old_end_text = string.sub(old_record, 16 + 1, 31)
if old_end_text < now_text or old_end_text > end_text then
break
end
if has_waiters and redis.pcall('ZCARD', KEYS[#opcodes + 3 + granted_count]) ~= 0 then
break
end
if redis.pcall('PEXPIRE', KEYS[index], ARGV[7], 'GT') ~= 1 then
break
end
local record = string.sub(old_record, 1, 16) .. end_text .. holder
redis.pcall('SET', KEYS[index + 1], record, 'PX', ARGV[8])
values[index + 1] = record
granted_count = granted_count + 1
end
return granted_count
end
granted_count = fast_extend(opcodes, values, now_ms)
elseif first_letter == 114 and not has_waiters then
local function fast_release(opcodes, values, proposal_max)
local lock_names = {}
for position = 1, math.min(#opcodes, 4000), 2 do
local letter, digit, _, next_digit = string.byte(opcodes, position, position + 3)
if letter ~= 114 or digit ~= 48 + 2 or next_digit == 48 then
break
end
local index = position + 2
local holder = ARGV[12 + position]
local proposal_text = ARGV[12 + position + 1]
if values[index] ~= holder then
break
end
local fence_text = string.sub(values[index + 1] or '', 1, 16)
if fence_text ~= proposal_text or proposal_text + 0 > proposal_max then
break
end
values[index] = false
lock_names[#lock_names + 1] = KEYS[index]
end
if #lock_names > 0 then
redis.call('DEL', unpack(lock_names))
end
return #lock_names
end
granted_count = fast_release(opcodes, values, proposal_max)
end
local is_done = 2 * granted_count == #opcodes
if is_done then
return now_us
end
local load_module
local function run_module(name)
if name == 'store' then
local function integer_text(number)
return string.format('%.0f', number)
end
local function fence_of(key)
if not key.record then
return 0
end
local digits = string.match(key.record, '^%d+')
if digits and (#digits == 16 or digits == key.record or string.find(key.record, '^%d+ %d+ ')) then
return digits + 0
end
end
local function holder_of(call, key)
if not key.lock then
return false
end
local fence_text, end_text, holder_position = string.match(key.record or '', '^(%d+) (%d+) ()')
if not fence_text or string.sub(key.record, holder_position) ~= key.lock then
return key.lock
end
local end_ms = end_text + 0
return end_ms >= call.now_ms and key.lock, end_ms, fence_text
end
local usual_end_text
local function times_for(call, ttl_ms)
if not ttl_ms then
usual_end_text = usual_end_text or integer_text(call.now_ms + ARGV[6])
return usual_end_text, ARGV[7], ARGV[8]
end
local extra_ms = ttl_ms - ARGV[6]
local lock_ttl = integer_text(ARGV[7] + extra_ms)
local record_ttl = integer_text(ARGV[8] + extra_ms)
return integer_text(call.now_ms + ttl_ms), lock_ttl, record_ttl
end
local freed = {}
local function free_lock(key)
key.lock = false
freed[#freed + 1] = key.name
end
local function delete_freed()
for first = 1, #freed, 4000 do
redis.call('DEL', unpack(freed, first, math.min(#freed, first + 4000 - 1)))
end
freed = {}
end
local new_records = {}
local function set(key, part, value, ttl)
if freed[1] then
delete_freed()
end
local name = part == 'lock' and key.name or key.record_name
local result
if key[part] then
result = redis.pcall('SET', name, value, 'PX', ttl)
else
result = redis.pcall('SET', name, value, 'PX', ttl, 'NX')
end
if not result then
return 'the key ' .. name .. ' holds something else: delete it, or use another lock name or keyPrefix'
elseif result.err then
return result.err
end
if part == 'record' and not key.record then
new_records[#new_records + 1] = key.name
end
key[part] = value
end
return {
integer_text = integer_text,
fence_of = fence_of,
holder_of = holder_of,
times_for = times_for,
free_lock = free_lock,
delete_freed = delete_freed,
set = set,
new_records = new_records,
}
elseif name == 'acquire' then
local store = load_module('store')
local function examine_keys(call, keys, holder, proposal, waiter, since_us, from)
local largest_fence = call.admission.floor
local holds_a_key = false
local is_duplicate = true
local held
for position = 1, #keys do
local key = keys[position]
local fence = store.fence_of(key)
if not fence then
return 'the fence key ' .. key.record_name .. ' holds something else: delete it, or use another lock name or keyPrefix'
end
local key_holder, end_ms = store.holder_of(call, key)
local was_granted = fence == proposal
if key.is_shared then
local readers = load_module('readers')
key_holder, fence, was_granted = readers.view(call, key, holder, proposal, waiter, since_us)
if not fence then
return 'the key of the readers of ' .. key.name .. ' holds something else: delete it, or use another lock name or keyPrefix'
end
elseif end_ms and not key_holder then
fence = math.max(fence, end_ms * 1000)
end
if fence > largest_fence then
largest_fence = fence
end
local is_own = key_holder == holder
holds_a_key = holds_a_key or is_own
is_duplicate = is_duplicate and is_own and was_granted
local may_be_reserved = key_holder and not end_ms and (waiter or key.is_shared)
key.has_yielded = may_be_reserved and load_module('queue').yields(call, key, waiter, since_us)
local is_free = not key_holder or key_holder == from or key_holder == waiter or key.has_yielded
if not is_free and not is_own and not held then
held = { position = position, holder = key_holder, end_ms = end_ms }
end
end
return nil, largest_fence, holds_a_key, is_duplicate, held
end
local function write_locks(call, keys, holder, proposal_text, ttl_ms)
local end_text, lock_ttl, record_ttl = store.times_for(call, ttl_ms)
local record = proposal_text .. ' ' .. end_text .. ' ' .. holder
local failure
for position = 1, #keys do
local key = keys[position]
key.is_new = not key.lock
if key.is_new and not failure then
failure = store.set(key, 'lock', holder, lock_ttl)
end
if not key.record and not failure then
failure = store.set(key, 'record', record, record_ttl)
end
end
for position = 1, #keys do
local key = keys[position]
if not key.is_shared and key.record ~= record and not failure then
failure = store.set(key, 'record', record, record_ttl)
end
if not key.is_shared and not key.is_new and not failure then
failure = store.set(key, 'lock', holder, lock_ttl)
end
end
return failure
end
local function take_keys(call, keys, holder, proposal_text, ttl_ms)
local readers
for position = 1, #keys do
if keys[position].is_shared then
readers = load_module('readers')
end
end
local failure = readers and readers.open_all(call, keys)
if failure then
return failure
end
failure = write_locks(call, keys, holder, proposal_text, ttl_ms)
if readers and not failure then
failure = readers.add_to_all(call, keys, holder, proposal_text + 0, ttl_ms)
end
if failure then
for _, key in ipairs(keys) do
if key.is_new and key.lock then
store.free_lock(key)
end
end
end
return failure
end
local function acquire(call, keys, holder, proposal_text, waiter, since_us, ttl_ms, leaves_others, from)
local proposal = proposal_text + 0
waiter = waiter ~= '' and waiter
since_us = since_us ~= '' and since_us
ttl_ms = ttl_ms ~= '' and ttl_ms
local message, largest_fence, holds_a_key, is_duplicate, held =
examine_keys(call, keys, holder, proposal, waiter, since_us, from)
if message then
return 'E', message
end
if is_duplicate then
return 'G'
elseif holds_a_key then
return 'S', largest_fence
end
if held then
local key = keys[held.position]
local rank = waiter and load_module('queue').join(call, keys, key, waiter, since_us, leaves_others)
local remaining_ms = held.end_ms and held.end_ms - call.now_ms or redis.call('PTTL', key.name)
return 'H', { held.position - 1, held.holder, remaining_ms, largest_fence, rank or -1 }
end
if proposal <= largest_fence then
if waiter then
load_module('queue').claim(call, keys, waiter, since_us)
end
return 'S', largest_fence
end
if not call.is_in_window or proposal > call.proposal_max then
return 'C'
end
for position = 1, #keys do
if keys[position].has_yielded then
load_module('queue').put_back(call, keys[position], waiter)
end
end
local failure = take_keys(call, keys, holder, proposal_text, ttl_ms)
if failure then
return 'E', failure
end
if waiter and call.has_waiters then
load_module('queue').remove(keys, waiter)
end
if ttl_ms or not call.is_marker_known then
load_module('marker').note_ttl(call, ttl_ms or ARGV[6])
end
return 'G'
end
return acquire
elseif name == 'release' then
local store = load_module('store')
local function raise_fence(call, key, tombstone)
local fence = store.fence_of(key)
if not fence then
return false
elseif fence >= tombstone then
return true
end
local record = store.integer_text(tombstone)
local record_ttl_ms = ARGV[8] - ARGV[6]
local _, end_ms = store.holder_of(call, key)
if end_ms then
local remaining_ms = math.max(0, end_ms - call.now_ms)
record = record .. ' ' .. store.integer_text(end_ms) .. ' ' .. key.lock
record_ttl_ms = math.max(record_ttl_ms + remaining_ms, redis.call('PTTL', key.name))
end
local failure = store.set(key, 'record', record, store.integer_text(record_ttl_ms))
return not failure
end
local function release_key(call, key, holder, is_quiet)
local was_writer = key.lock == holder
if was_writer then
store.free_lock(key)
elseif not (key.is_shared and load_module('readers').remove(call, key, holder)) then
return false
end
local other_holder, end_ms = store.holder_of(call, key)
if is_quiet or not call.has_waiters or other_holder then
return false
end
local is_notified, reservation, reserved_ms, writer = load_module('queue').wake(key.name, key.queue_name)
if writer and not reservation and not was_writer and string.sub(writer, -1) == '+' then
reservation, reserved_ms = writer, 100
end
if reservation then
if end_ms then
raise_fence(call, key, end_ms * 1000)
end
store.set(key, 'lock', reservation, reserved_ms)
end
return is_notified
end
local function release(call, keys, holder, proposal, is_quiet)
local is_notified = false
for position = 1, #keys do
if release_key(call, keys[position], holder, is_quiet) then
is_notified = true
end
end
local tombstone = proposal + 0
local is_owing = false
if tombstone > call.proposal_max then
tombstone = call.proposal_max
is_owing = true
end
for position = 1, #keys do
local key = keys[position]
local has_tombstone = string.sub(key.record or '', 1, 16) == proposal
if not has_tombstone and not raise_fence(call, key, tombstone) then
is_owing = true
end
if key.is_shared and not load_module('readers').note_released(call, key, holder, tombstone) then
is_owing = true
end
end
if is_owing then
return is_notified and 'P' or 'O'
end
return is_notified and 'W' or 'G'
end
return release
elseif name == 'extend' then
local store = load_module('store')
local usual_ttl_ms = ARGV[6] + 0
local has_gt_option = true
local function prolong_expiry(key, ttl)
local moved = has_gt_option and redis.pcall('PEXPIRE', key.name, ttl, 'GT')
if moved == 1 then
return nil
end
has_gt_option = moved == 0
local present_ttl_ms = redis.call('PTTL', key.name)
local is_longer = present_ttl_ms > ttl + 0
if not has_gt_option then
redis.call('PEXPIRE', key.name, is_longer and store.integer_text(present_ttl_ms) or ttl)
end
return is_longer and present_ttl_ms or nil
end
local function extend_key(call, key, holder, own_ttl_ms, old_end_ms, fence_text)
local ttl_ms = own_ttl_ms and own_ttl_ms + 0 or usual_ttl_ms
local end_text, lock_ttl, record_ttl = store.times_for(call, own_ttl_ms)
if key.is_shared then
prolong_expiry(key, lock_ttl)
load_module('readers').extend(call, key, holder, ttl_ms)
return
end
if not old_end_ms then
prolong_expiry(key, store.integer_text(ttl_ms))
return
end
local longer_ttl_ms = prolong_expiry(key, lock_ttl)
if longer_ttl_ms or old_end_ms > call.now_ms + ttl_ms then
local remaining_ms = math.max(ttl_ms, old_end_ms - call.now_ms)
local fence_ttl_ms = ARGV[8] - usual_ttl_ms
end_text = store.integer_text(call.now_ms + remaining_ms)
record_ttl = store.integer_text(math.max(remaining_ms + fence_ttl_ms, longer_ttl_ms or 0))
end
store.set(key, 'record', fence_text .. ' ' .. end_text .. ' ' .. holder, record_ttl)
end
local function extend(call, keys, holder, own_ttl_ms)
local ends = {}
local fences = {}
for position = 1, #keys do
local key = keys[position]
local key_holder, end_ms, fence_text = store.holder_of(call, key)
if key_holder ~= holder and not (key.is_shared and load_module('readers').has(call, key, holder)) then
return 'X', { position - 1, key_holder }
end
ends[position] = end_ms
fences[position] = fence_text
end
if not call.is_in_window then
return 'C'
end
for position = 1, #keys do
extend_key(call, keys[position], holder, own_ttl_ms, ends[position], fences[position])
end
if own_ttl_ms or not call.is_marker_known then
load_module('marker').note_ttl(call, own_ttl_ms or usual_ttl_ms)
end
local waiter_count = call.has_waiters and load_module('queue').longest(keys) or 0
if waiter_count > 0 then
return 'N', waiter_count
end
return 'G'
end
return extend
elseif name == 'queue' then
local store = load_module('store')
local function reservation_for(waiter, score)
local steps = math.floor(score % 64 / 2)
if steps > 0 and string.sub(waiter, -2) == '++' then
return waiter .. string.format('%.0f', score + 0), string.format('%.0f', steps * 32)
end
end
local function wake(lock_name, queue_name, only_readers)
local has_notified_reader = false
local reservation, reserved_ms
local dead_count = 0
while dead_count < 8 do
if has_notified_reader or only_readers then
local next_score = redis.pcall('ZRANGE', queue_name, 0, 0, 'WITHSCORES')[2]
if not next_score or next_score % 2 == 0 then
break
end
end
local popped = redis.pcall('ZPOPMIN', queue_name)
local waiter, score = popped[1], popped[2]
if not waiter then
break
end
local listener_count = redis.pcall('PUBLISH', 'holdfast:wake:' .. waiter, lock_name)
if type(listener_count) ~= 'number' or listener_count == 0 then
dead_count = dead_count + 1
else
local value, ttl_ms = reservation_for(waiter, score)
if value and ttl_ms + 0 > (reserved_ms or 0) + 0 then
reservation, reserved_ms = value, ttl_ms
end
if score % 2 == 0 then
return true, reservation, reserved_ms, waiter
end
has_notified_reader = true
end
end
return has_notified_reader, reservation, reserved_ms
end
local is_flag_renewed = false
local function renew(call, key)
redis.pcall('PEXPIRE', key.queue_name, '60000')
if not is_flag_renewed then
redis.pcall('SET', KEYS[2], '1', 'PX', '60000')
is_flag_renewed = true
end
call.has_waiters = true
end
local function claimant_of(call, key)
local holder, end_ms = store.holder_of(call, key)
if type(holder) == 'string' and not end_ms then
return string.match(holder, '^([^#]*#[^#.]*%+%+)(%d+)$')
end
end
local function offer(key)
local is_notified, reservation, reserved_ms = wake(key.name, key.queue_name)
if reservation and not key.lock then
store.set(key, 'lock', reservation, reserved_ms)
end
return is_notified
end
local function leave_queue(call, key, waiter)
local was_queued = redis.pcall('ZREM', key.queue_name, waiter) == 1
local holder = store.holder_of(call, key)
if (holder == waiter or claimant_of(call, key) == waiter) and redis.pcall('DEL', key.name) == 1 then
key.lock = false
return offer(key)
end
if holder == 'readers#shared' and was_queued then
return (wake(key.name, key.queue_name, true))
end
if not holder and not was_queued then
return offer(key)
end
return false
end
local function score_in(key, since_us)
return since_us - since_us % 2 + (key.is_shared and 1 or 0)
end
local function enqueue(call, key, waiter, score)
local name = key.queue_name
local length = tonumber(redis.pcall('ZCARD', name))
if not length or length >= 10000 then
return nil
end
if tonumber(redis.pcall('ZADD', name, store.integer_text(score), waiter)) then
renew(call, key)
return tonumber(redis.pcall('ZRANK', name, waiter))
end
end
local function is_reserved_from(call, key, waiter, since_us)
local claimant, score = claimant_of(call, key)
return claimant and waiter and (claimant == waiter or score_in(key, since_us) < score + 0)
end
local function yields(call, key, waiter, since_us)
if is_reserved_from(call, key, waiter, since_us) then
return true
end
local _, score = claimant_of(call, key)
local is_among_readers = key.is_shared and score and score % 2 == 1
return is_among_readers and not load_module('readers').is_behind_writer(call, key, waiter, since_us)
end
local function put_back(call, key, waiter)
local claimant, score = claimant_of(call, key)
if claimant and claimant ~= waiter then
enqueue(call, key, claimant, score + 0)
end
end
local function claim(call, keys, waiter, since_us, held_key)
for _, key in ipairs(keys) do
local score = score_in(key, since_us)
local reservation, reserved_ms = reservation_for(waiter, score)
local rank = reservation and key ~= held_key and enqueue(call, key, waiter, score)
if rank and rank > 0 and not key.lock then
offer(key)
elseif rank and (not key.lock or is_reserved_from(call, key, waiter, since_us)) then
put_back(call, key, waiter)
store.set(key, 'lock', reservation, reserved_ms)
end
end
end
local function join(call, keys, held_key, waiter, since_us, leaves_others)
local rank = enqueue(call, held_key, waiter, score_in(held_key, since_us))
if leaves_others == '1' then
for _, key in ipairs(keys) do
if key ~= held_key then
leave_queue(call, key, waiter)
end
end
elseif keys[2] then
claim(call, keys, waiter, since_us, held_key)
end
return rank
end
local function remove(keys, waiter)
for _, key in ipairs(keys) do
redis.pcall('ZREM', key.queue_name, waiter)
end
end
local function longest(keys)
local length = 0
for _, key in ipairs(keys) do
length = math.max(length, tonumber(redis.pcall('ZCARD', key.queue_name)) or 0)
end
return length
end
local function leave(call, keys, waiter)
local status = 'G'
for position = 1, #keys do
if leave_queue(call, keys[position], waiter) then
status = 'W'
end
end
return status
end
local function stay(call, key, waiter, score)
local holder, end_ms = store.holder_of(call, key)
if not holder or holder == waiter or claimant_of(call, key) == waiter then
return 'X', { 0, holder }
end
local added = score and end_ms and redis.pcall('ZADD', key.queue_name, 'NX', score, waiter)
local is_queued = added == 0 or added == 1 or tonumber(redis.pcall('ZSCORE', key.queue_name, waiter))
if added == 1 and (tonumber(redis.pcall('ZCARD', key.queue_name)) or 0) > 10000 then
is_queued = redis.pcall('ZREM', key.queue_name, waiter) ~= 1
end
if not is_queued then
return 'X', { 0, holder }
end
renew(call, key)
return 'G'
end
return {
wake = wake,
join = join,
yields = yields,
put_back = put_back,
claim = claim,
remove = remove,
longest = longest,
leave = leave,
stay = stay,
}
elseif name == 'readers' then
local store = load_module('store')
local integer_text = store.integer_text
local fence_ttl_ms = ARGV[8] - ARGV[6]
local linger_ms = ARGV[7] - ARGV[6]
local function score_of(key, member)
return redis.pcall('ZSCORE', key.readers_name, member)
end
local function last_end_of(key)
local score = redis.call('ZRANGE', key.readers_name, -1, -1, 'WITHSCORES')[2]
return (score or -1) + 0
end
local function stored_bound_of(key)
if string.match(key.record or '', '^%d+ %d+ (.*)$') ~= 'readers#shared' then
return nil
end
local score = tonumber(score_of(key, ''))
return score and -score
end
local function bound_of(call, key)
local fence = store.fence_of(key)
local stored_bound = stored_bound_of(key)
if stored_bound then
return math.min(stored_bound, fence)
end
local holder, end_ms = store.holder_of(call, key)
if end_ms and not holder then
return math.max(fence, end_ms * 1000)
end
return fence
end
local function is_behind_writer(call, key, waiter, since_us)
if not call.has_waiters then
return false
end
since_us = since_us or ARGV[10]
local entries = redis.pcall('ZRANGE', key.queue_name, 0, 100 - 1, 'WITHSCORES')
for index = 1, #entries, 2 do
local other_waiter, score = entries[index], entries[index + 1]
if score - since_us >= 0 then
return false
end
local is_writer = score % 2 == 0
if is_writer and other_waiter ~= waiter then
local subscribers = redis.pcall('PUBSUB', 'NUMSUB', 'holdfast:wake:' .. other_waiter)
if subscribers.err or subscribers[2] ~= 0 then
return true
end
end
end
return false
end
local function write_lock_and_record(call, key, fence)
local end_ms = last_end_of(key)
local remaining_ms = end_ms - call.now_ms
local lock_ttl_ms = math.max(1, remaining_ms + linger_ms)
local record_ttl = integer_text(math.max(lock_ttl_ms, math.max(0, remaining_ms) + fence_ttl_ms))
store.set(key, 'lock', 'readers#shared', integer_text(lock_ttl_ms))
if fence then
store.set(key, 'record', integer_text(fence) .. ' ' .. integer_text(end_ms) .. ' readers#shared', record_ttl)
end
redis.call('PEXPIRE', key.readers_name, record_ttl)
end
local function has(call, key, holder)
local end_ms = store.holder_of(call, key) == 'readers#shared' and tonumber(score_of(key, holder))
return end_ms and end_ms >= call.now_ms
end
local function view(call, key, holder, proposal, waiter, since_us)
local score = score_of(key, holder)
if type(score) == 'table' then
return nil
end
local bound = bound_of(call, key)
if score and has(call, key, holder) then
return holder, bound, true
end
if score and score + 0 < 0 then
return holder, math.max(bound, proposal), false
end
local key_holder = store.holder_of(call, key)
if key_holder == 'readers#shared' and score_of(key, '') and not is_behind_writer(call, key, waiter, since_us) then
return false, bound, false
end
return key_holder, bound, false
end
local function open(call, key)
local stored_bound = stored_bound_of(key)
local has_readers = key.lock == 'readers#shared'
if has_readers and stored_bound then
return nil
end
local bound = stored_bound or bound_of(call, key) or call.proposal_max
local score = integer_text(-math.max(1, bound))
local result = redis.pcall('ZADD', key.readers_name, score, '')
if type(result) == 'table' then
return result.err
end
redis.call('PEXPIRE', key.readers_name, integer_text(fence_ttl_ms + linger_ms))
redis.call('ZREMRANGEBYSCORE', key.readers_name, '(' .. score, '(0')
if not has_readers then
redis.call('ZREMRANGEBYSCORE', key.readers_name, 0, '+inf')
end
end
local function open_all(call, keys)
for _, key in ipairs(keys) do
local failure = key.is_shared and open(call, key)
if failure then
return failure
end
end
end
local function add_to_all(call, keys, holder, proposal, ttl_ms)
local end_text = integer_text(call.now_ms + (ttl_ms or ARGV[6]))
for _, key in ipairs(keys) do
if key.is_shared then
local result = redis.pcall('ZADD', key.readers_name, end_text, holder)
if type(result) == 'table' then
return result.err
end
redis.call('ZREMRANGEBYSCORE', key.readers_name, 0, '(' .. integer_text(call.now_ms - linger_ms))
write_lock_and_record(call, key, math.max(store.fence_of(key), proposal))
end
end
end
local function extend(call, key, holder, ttl_ms)
local was_writer = key.lock == holder
local old_end_ms
if was_writer then
local _, recorded_end_ms = store.holder_of(call, key)
old_end_ms = recorded_end_ms or 0
open(call, key)
else
old_end_ms = score_of(key, holder) + 0
end
redis.call('ZADD', key.readers_name, integer_text(math.max(call.now_ms + ttl_ms, old_end_ms)), holder)
write_lock_and_record(call, key, store.fence_of(key))
if was_writer and call.has_waiters then
load_module('queue').wake(key.name, key.queue_name, true)
end
end
local function remove(call, key, holder)
local end_ms = key.lock == 'readers#shared' and tonumber(score_of(key, holder))
if not end_ms or end_ms < 0 then
return false
end
redis.call('ZREM', key.readers_name, holder)
if last_end_of(key) < 0 then
store.free_lock(key)
else
write_lock_and_record(call, key, store.fence_of(key))
end
return true
end
local function raise_bound(key, score)
redis.call('ZREMRANGEBYSCORE', key.readers_name, '(' .. score, '(0')
redis.call('ZADD', key.readers_name, score, '')
end
local function note_released(call, key, holder, tombstone)
local bound = stored_bound_of(key)
if not bound or tombstone <= bound or (score_of(key, holder) or 0) + 0 < 0 then
return true
end
store.delete_freed()
if type(redis.pcall('ZADD', key.readers_name, integer_text(-tombstone), holder)) == 'table' then
return false
end
if bound < call.now_us - 2 * 10000000 then
raise_bound(key, integer_text(-math.min(call.now_us - 10000000, store.fence_of(key))))
end
if redis.call('ZCOUNT', key.readers_name, '-inf', '(0') > 1000 + 1 then
local middle = math.floor(1000 / 2)
raise_bound(key, redis.call('ZRANGE', key.readers_name, middle, middle, 'WITHSCORES')[2])
end
return true
end
return {
has = has,
is_behind_writer = is_behind_writer,
view = view,
open_all = open_all,
add_to_all = add_to_all,
extend = extend,
remove = remove,
note_released = note_released,
}
elseif name == 'marker' then
local store = load_module('store')
local function split_marker(text)
local fields = {}
for field in string.gmatch((text or '') .. '|', '([^|]*)|') do
fields[#fields + 1] = field
end
return fields
end
local function read_history(server_info)
local is_cluster = string.find(server_info, '_mode:cluster', 1, true)
if not is_cluster and not string.find(server_info, '_mode:standalone', 1, true) then
return ''
end
local stats = redis.call('INFO', 'commandstats')
if not string.find(stats, 'cmdstat_info:', 1, true) then
return ''
end
local commands = { 'replicaof', 'slaveof', 'failover' }
if is_cluster then
commands = { 'cluster|failover', 'cluster|replicate', 'cluster|reset' }
end
local counts = {}
for _, command in ipairs(commands) do
counts[#counts + 1] = string.match(stats, 'cmdstat_' .. command .. ':calls=(%d+)') or '0'
end
local resets = string.match(stats, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)')
if not resets and not is_cluster then
resets = string.match(stats, 'cmdstat_config:(calls=%d+,usec=%d+)')
end
counts[#counts + 1] = resets or '-'
if is_cluster then
local cluster_info = redis.pcall('CLUSTER', 'INFO')
if
type(cluster_info) ~= 'string' or not string.find(cluster_info, 'cluster_stats_messages_sent:', 1, true)
then
return ''
end
counts[#counts + 1] = string.match(cluster_info, 'auth%-req_sent:(%d+)') or '0'
end
return table.concat(counts, '/')
end
local function has_stayed_primary(incarnation, old_history, server_info, replication_info, history)
local is_same_process = string.sub(incarnation, 1, 40) == string.match(server_info, 'run_id:(%x+)')
local is_primary = string.find(replication_info, 'role:master', 1, true)
local was_promoted = not string.find(replication_info, 'master_replid2:0000000000000000000000000000000000000000', 1, true)
return is_same_process and is_primary and not was_promoted and history ~= '' and history == old_history
end
local function parse_marker(text)
local replication_id, incarnation, history, since_us, declared, floor, ttl_ms =
string.match(text or '', '^1|([^|]*)|([^|]*)|([^|]*)|(%d+)|([^|]*)|(%d+)|(%d+)|')
return {
replication_id = replication_id,
incarnation = incarnation,
history = history,
since_us = since_us,
declared = declared,
floor = floor,
ttl_ms = ttl_ms,
}
end
local marker
local function write_field(call, position, value)
local fields = split_marker(call.marker)
fields[position] = value
local text = table.concat(fields, '|')
if redis.pcall('SET', KEYS[1], text).ok then
call.marker = text
end
end
local function is_continuing(call)
local replication_info = redis.call('INFO', 'replication')
if string.find(replication_info, marker.replication_id, 1, true) then
return true
end
local server_info = redis.call('INFO', 'server')
local history = read_history(server_info)
if not has_stayed_primary(marker.incarnation, marker.history, server_info, replication_info, history) then
return false
end
write_field(call, 2, string.match(replication_info, 'master_replid:%x+'))
return true
end
local function read_admission(call)
marker = marker or parse_marker(call.marker)
local known_incarnation = string.match(ARGV[1], '^[^|]*|[^|]*|([^|]*)') or ARGV[1]
if marker.incarnation ~= known_incarnation then
return { is_admitted = false }
end
if call.now_us > ARGV[11] + 0 and not is_continuing(call) then
return { is_admitted = false }
end
local quarantine_us = ARGV[9] + 0
local has_quarantine = quarantine_us > 0 and marker.declared ~= 'init'
return {
is_admitted = true,
votes_from_us = has_quarantine and marker.since_us + quarantine_us or 0,
floor = marker.floor + 0,
}
end
local function note_ttl(call, granted_ttl_ms)
marker = marker or parse_marker(call.marker)
local ttl_ms = math.min(granted_ttl_ms + 0, 86400000)
if ttl_ms > marker.ttl_ms + 0 then
marker.ttl_ms = ttl_ms
write_field(call, 8, store.integer_text(ttl_ms))
end
end
return { read_admission = read_admission, note_ttl = note_ttl }
end
end
local modules = {}
function load_module(name)
if not modules[name] then
modules[name] = run_module(name)
end
return modules[name]
end
local other_type = { ok = 'another program (the key is not a string)' }
local function lock_of(name, value)
return value or (redis.call('PTTL', name) ~= -2 and other_type)
end
local function each_request(opcodes, values)
local keys_by_name = {}
local next_opcode = 1
local next_set = #opcodes + 3
local next_field = 12 + 1
return function()
if next_opcode > #opcodes then
return nil
end
local operation
local keys = {}
local field_count = 0
local has_shared_key = false
repeat
local letter, digit, _, next_digit = string.byte(opcodes, next_opcode, next_opcode + 3)
local index = next_opcode + 2
local name = KEYS[index]
local is_shared = letter < 97
local key = keys_by_name[name]
if key then
key.is_shared = is_shared
else
key = {
name = name,
record_name = KEYS[index + 1],
lock = lock_of(name, values[index]),
record = values[index + 1],
is_shared = is_shared,
}
keys_by_name[name] = key
end
keys[#keys + 1] = key
operation = is_shared and letter + 32 or letter
field_count = field_count + digit - 48
has_shared_key = has_shared_key or is_shared
next_opcode = next_opcode + 2
until next_digit ~= 48
if has_shared_key or operation ~= 97 or field_count > 2 then
for position = 1, #keys do
keys[position].queue_name = KEYS[next_set]
next_set = next_set + 1
end
end
if has_shared_key then
for position = 1, #keys do
keys[position].readers_name = KEYS[next_set]
next_set = next_set + 1
end
end
local first_field = next_field
next_field = next_field + field_count
return operation, keys, first_field, next_field - 1
end
end
local call = {
now_us = now_us,
now_ms = now_ms,
is_in_window = is_in_window,
proposal_max = proposal_max,
is_marker_known = is_marker_known,
marker = values[1],
has_waiters = has_waiters,
admission = nil,
}
local function check_admission(call)
if not call.admission and call.is_marker_known then
call.admission = {
is_admitted = true,
votes_from_us = ARGV[3] + 0,
floor = ARGV[2] + 0,
}
elseif not call.admission then
call.admission = load_module('marker').read_admission(call)
end
if not call.admission.is_admitted then
return 'U'
end
if call.now_us < call.admission.votes_from_us then
return 'Q', call.admission.votes_from_us
end
end
local function run_request(call, operation, keys, ...)
if operation == 114 then
return load_module('release')(call, keys, ...)
elseif operation == 108 then
return load_module('queue').leave(call, keys, ...)
elseif operation == 115 then
return load_module('queue').stay(call, keys[1], ...)
end
local refusal, detail = check_admission(call)
if refusal then
return refusal, detail
elseif operation == 97 then
return load_module('acquire')(call, keys, ...)
elseif operation == 101 then
return load_module('extend')(call, keys, ...)
end
end
local reply = { now_us, '', '' }
local statuses = ''
local is_all_granted = true
for operation, keys, first_field, last_field in each_request(opcodes, values) do
local status, detail
if #statuses < granted_count then
status = 'G'
else
status, detail = run_request(call, operation, keys, unpack(ARGV, first_field, last_field))
end
statuses = statuses .. status
if status ~= 'G' then
is_all_granted = false
reply[#reply + 1] = detail
end
end
local store = load_module('store')
store.delete_freed()
list_new_records(store.new_records)
local is_admitted = is_marker_known or (call.admission and call.admission.is_admitted)
local has_new_marker = is_admitted and call.marker ~= ARGV[1]
if is_all_granted and not has_new_marker then
return now_us
end
reply[2] = statuses
reply[3] = has_new_marker and call.marker or ''
return reply
`;
