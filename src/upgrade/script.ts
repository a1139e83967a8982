/**
 * What a server does beside clients of 0.8.0, or with what they have left (U1 to U6). It runs before and after the table's script, which
 * knows nothing of it. stored.ts describes the format.
 * Kernel: one holder and rising fences depend on this file during an upgrade.
 */

/** The first argument of a call that takes the bridge. */
export const BRIDGE = "bridge";

/** U4. A marker's eighth field is the longest TTL that its clients wait out after a data loss. */
const RECORD_HORIZON = `
local function record_horizon(name, marker, ms)
  local before, ttl, after = string.match(marker, '^(1|' .. string.rep('[^|]*|', 6) .. ')(%d+)(|.*)')
  if ttl and ttl + 0 < ms + 0 then
    redis.pcall('SET', name, before .. ms .. after)
  end
end

local function text_of(name)
  local text = redis.pcall('GET', name)
  return type(text) == 'string' and text, text
end

local time = redis.call('TIME')
local now = time[1] * 1e6 + time[2]
`;

/*
 * KEYS  the table's script's, the marker, each key's record, each key's readers, and the ledger
 * ARGV  `bridge`, the client's horizon, and the table's script's
 * Reply  that script's, and for how many ms the client must go on using the bridge
 */
const KEYS_OF_BOTH = `
local call, try, find, match, max = redis.call, redis.pcall, string.find, string.match, math.max
local OLD_READERS, READERS, MARK = 'readers#shared', 'readers#table', 'holdfast:key:mark'
local TABLE, operation, count = KEYS[1], ARGV[3], (#KEYS - 3) / 3
local now_ms, marker = math.floor(now / 1000), text_of(KEYS[count + 2]) or ''
local names, words, keys, by_name, joined_ms = { TABLE }, {}, {}, {}, 0

local function digits(number)
  return string.format('%.0f', number)
end

-- What a slot's ledger has for a key. 0.8.0 takes any other state of that key for the loss of a move.
local function listed_for(key)
  local fence, ends, holder = match(text_of(key.record) or '', '^(%d+) ?(%d*) ?(.*)')
  fence = tonumber(fence) or 0
  return text_of(key.name) == holder and max(fence, (tonumber(ends) or 0) * 1000) + 1 or fence
end

local function keep_ledger()
  for name, key in pairs(by_name) do
    if key.is_listed then
      try('ZADD', KEYS[#KEYS], digits(listed_for(key)), name)
    end
  end
end

for at = 3, #ARGV do
  words[at - 2] = ARGV[at]
end
for at = 1, count do
  local name, record = KEYS[at + 1], KEYS[count + 2 + at]
  if not by_name[name] then
    local text, is_there = text_of(record)
    local fence, ends, holder = match(text or '', '^(%d+) ?(%d*) ?(.*)')
    local key = { name = name, record = record, readers = KEYS[2 * count + 2 + at], value = text_of(name) }
    -- Only a lock that its record names has an end. Another program's data under that name stays.
    key.fence, key.ends, key.is_foreign = tonumber(fence) or 0, key.value == holder and tonumber(ends), is_there and not fence
    key.is_listed = fence and find(TABLE, '{', 1, true) and tonumber(try('ZSCORE', KEYS[#KEYS], name)) == listed_for(key)
    by_name[name] = key
  end
  names[at + 1], keys[at] = name, by_name[name]
end

local function write_record(key, fence)
  key.fence = max(key.fence, fence)
  local lock = key.ends and ' ' .. digits(key.ends) .. ' ' .. key.value or ''
  -- Ten seconds after a fence, every proposal is larger. A record outlives the lock that it names.
  local ms = max(call('PTTL', key.record), (key.fence - now) / 1000 + 1e4, key.ends and call('PTTL', key.name) or 1)
  return key.is_foreign or try('SET', key.record, digits(key.fence) .. lock, 'PX', digits(ms))
end

-- U2
local function raise_record(key, fence)
  return fence > key.fence and write_record(key, fence)
end

-- The table's script then finds this value in place of the lock.
local function show(key, value, ms)
  key.left_ms = call('PTTL', key.name)
  call('DEL', key.name)
  return value and call('SET', key.name, value, 'PX', digits(max(1, ms)))
end

local function put_back(key, ms)
  return ms < 0 and call('SET', key.name, key.value) or call('SET', key.name, key.value, 'PX', digits(max(1, ms)))
end

local function end_of_reader(key, holder)
  return key.value == OLD_READERS and key.ends and tonumber(try('ZSCORE', key.readers, holder)) or 0
end

-- U5. To 0.8.0, all readers in the table are one more reader.
local function part_readers(key, adopted)
  if tonumber(call('HGET', TABLE, key.name)) then
    show(key, READERS, end_of_reader(key, READERS) - now_ms)
  else
    show(key, adopted, 1)
  end
  key.is_parted = true
end

local function join_readers(key)
  local ends = text_of(key.name) == READERS and now_ms + call('PTTL', key.name)
  call('ZREM', key.readers, READERS)
  local last = tonumber(call('ZRANGE', key.readers, -1, -1, 'WITHSCORES')[2]) or 0
  if last < now_ms then
    key.ends = nil
    return write_record(key, last * 1000)
  elseif ends then
    call('ZADD', key.readers, digits(ends), READERS)
    joined_ms = max(joined_ms, ends - now_ms)
  end
  key.ends = max(last, ends or 0)
  put_back(key, max(key.left_ms, key.ends - now_ms + 1))
  write_record(key, 0)
  call('PEXPIRE', key.readers, digits(max(call('PTTL', key.record), call('PTTL', key.readers))))
end
`;

/*
 * Both builds wait in the line of 0.8.0. A line is only a hint, so its keys aren't declared, and each command may fail.
 * A score is the time since which a client waits. Its lowest bit marks a reader, and the next five are a reservation's length in 32 ms.
 */
const TURNS = `
local function line_of(key)
  return (string.gsub(key.record, 'fence$', 'line'))
end

local function is_reservation(value)
  return find(value or '', '^[^#]*#[^#.]*%+%d*$')
end

local function join_line(key, id, since, is_shared)
  if tonumber(try('ZADD', line_of(key), digits(since - since % 64 + (is_shared and 9 or 8)), id)) then
    try('PEXPIRE', line_of(key), '60000')
    try('SET', (string.gsub(KEYS[count + 2], 'node', 'waiting')), '1', 'PX', '60000')
  end
end

-- Only the names of 0.8.0's waiters end with a plus.
local function hand_on(key)
  for _, waiter in ipairs(try('ZRANGE', line_of(key), 0, 99)) do
    if find(waiter, '%+$') and try('ZREM', line_of(key), waiter) == 1 then
      if (tonumber(try('PUBLISH', 'holdfast:wake:' .. waiter, key.name)) or 0) > 0 then
        return try('SET', key.name, waiter, 'NX', 'PX', '128')
      end
    end
  end
end
`;

const READ = `
-- An entry as the table would have it. No adoption names its keeper.
local function entry_of(holder, place, ends)
  local fence = tonumber(match(holder, '#(%d+)%.[^#]*$')) or now
  return holder .. '\\n~ ' .. place .. ' ~ 0 ' .. digits(fence) .. ' ' .. digits(ends * 1000 + 999 - fence) .. ' - 0 0'
end

if operation == 'read' then
  local reply = table_script(names, words)
  for at, key in ipairs(keys) do
    local about = reply[at + 3]
    reply[2] = max(reply[2], key.fence)
    if key.ends and key.value == OLD_READERS then
      local members = call('ZRANGE', key.readers, 0, -1, 'WITHSCORES')
      for place = 1, #members, 2 do
        local holder, ends = members[place], members[place + 1] + 0
        about[#about + 1] = ends > 0 and holder ~= READERS and entry_of(holder, place, ends) or nil
      end
    elseif key.ends then
      about[#about + 1] = entry_of(key.value, 0, key.ends)
    end
    -- The entries say the rest. The other value is a reservation for a waiter.
    if key.ends or is_reservation(key.value) then
      about[1], about[2] = false, 0
    end
  end
  return { reply, 0 }
end
`;

/** U6. Only a lock that has not ended goes on, so nobody has had its key. */
const PROLONG = `
if operation == 'prolong' then
  local holder, ends = words[2], now_ms + words[3]
  for _, key in pairs(by_name) do
    local own_end = key.value == holder and key.ends or end_of_reader(key, holder)
    if own_end >= now_ms and own_end < ends then
      key.ends = max(key.ends, ends)
      put_back(key, max(call('PTTL', key.name), key.ends - now_ms + 1))
      write_record(key, 0)
      if key.value == OLD_READERS then
        call('ZADD', key.readers, digits(ends), holder)
        call('PEXPIRE', key.readers, digits(max(call('PTTL', key.record), call('PTTL', key.readers))))
      end
    end
  end
  keep_ledger()
  return { 0, 0 }
end
`;

const RELEASE = `
if operation ~= 'take' then
  for at, key in ipairs(keys) do
    if key.ends and key.value == OLD_READERS then
      call('ZREM', key.readers, operation == 'give' and words[at + 3] or words[2])
      if not key.is_parted then
        part_readers(key)
      end
    end
  end
  local reply = table_script(names, words)
  for name, key in pairs(by_name) do
    if key.is_parted then
      join_readers(key)
    elseif text_of(name) ~= key.value then
      key.ends = nil
    end
    raise_record(key, operation == 'give' and words[2] + 0 or 0)
    if operation == 'give' and find(words[3], '^%S+ %S+ 1') and key.value and not text_of(name) then
      hand_on(key)
    end
    -- A revocation has no fence, but its entry does.
    for _, field in ipairs(operation == 'revoke' and { name, 'holdfast:key:reader:' .. words[2] .. '\\n' .. name } or {}) do
      local first, bound, fence = match(call('HGET', TABLE, field) or '', '\\n! %d+ %S+ %d+ (%d+) %S+ %S+ (%S+) (%S+)')
      raise_record(key, first and first + (tonumber(fence) or tonumber(bound) or 0) or 0)
    end
  end
  keep_ledger()
  return { reply, joined_ms }
end
`;

/** U6. A backup or a first replica changes the replication ID. A marker also has the run ID and C12's counts, in this form. */
const LINEAGE = `
local function has_stayed_primary()
  local run_id, counts = match(marker, '^1|[^|]*|(%x+):[^|]*|([^|]+)|')
  local info = run_id and try('INFO', 'all')
  if type(info) ~= 'string' or not find(info, 'run_id:' .. run_id) or not find(info, 'cmdstat_info:') then
    return false
  end
  local is_cluster, found = find(info, '_mode:cluster'), {}
  local commands = is_cluster and 'cluster|failover cluster|replicate cluster|reset' or 'replicaof slaveof failover'
  for command in string.gmatch(commands, '%S+') do
    found[#found + 1] = match(info, 'cmdstat_' .. command .. ':calls=(%d+)') or '0'
  end
  local resets = match(info, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)')
  found[4] = resets or (not is_cluster and match(info, 'cmdstat_config:(calls=%d+,usec=%d+)')) or '-'
  local about = is_cluster and try('CLUSTER', 'INFO')
  found[5] = type(about) == 'string' and (match(about, 'auth%-req_sent:(%d+)') or '0') or nil
  return counts == table.concat(found, '/') and find(info, 'master_replid2:' .. string.rep('0', 40))
end
`;

const TAKE = `
local kind, shape, quarantine, horizon, lead, id = match(words[5], '^(%a+) (%a+) (%d+) (%d*) (%d+) %d (%S*)')
local head, mark = unpack(call('HMGET', TABLE, 'holdfast:key:head', MARK))
if not head or (words[4] ~= '' and now > words[4] + 0) then
  return { table_script(names, words), 0 }
end
local process, admitted, since, declared, floor, ttl, earlier =
  match(marker, '^1|master_replid:(%x+)|[^|]*:(%d+)|[^|]*|(%d+)|([^|]*)|(%d+)|(%d+)|(%d+)|')
local is_current = process and find(head, process, 1, true)

-- U3. A client knows the marker of only one slot.
local longest = process and max(ttl + 0, earlier + 0) * 1000 or 0
if find(TABLE, '{', 1, true) and quarantine ~= '0' and longest > quarantine + 0 then
  if not is_current or (declared ~= 'init' and now < since + longest) then
    words[5] = string.gsub(words[5], ' %d+', ' ' .. digits(longest + 2e6), 1)
  end
end

local stride = (#words - 7) / (count / #shape)
for at, key in ipairs(keys) do
  local from, position = 6 + math.floor((at - 1) / #shape) * stride, (at - 1) % #shape + 1
  local letter, holder = string.sub(shape, position, position), words[from]
  -- U1. The end counts as a fence, since this clock may be ahead.
  if key.ends and key.ends < now_ms then
    local ends = key.ends
    call('DEL', key.name)
    key.ends, key.value = nil, false
    write_record(key, ends * 1000)
  end
  -- 0.8.0 has reserved the key for this client, with or without its score.
  if key.value == id or match(key.value or '', '^(.+)' .. string.rep('%d', 16) .. '$') == id then
    call('DEL', key.name)
    key.value = false
  end
  key.lease_fence = max(key.lease_fence or 0, kind == 'lock' and 0 or words[from + 2] + 0)
  key.is_wanted_whole = key.is_wanted_whole or not find(letter, '[sr]')
  -- U6
  if find(letter, '[tr]') then
    local proposal = tonumber(match(words[from + 1], '@(%d+)$'))
    local is_vouched = not proposal or horizon == '' or (process and admitted + 0 < proposal and (is_current or has_stayed_primary()))
    key.is_barred = key.is_barred or not is_vouched or (letter == 'r' and end_of_reader(key, holder) < now_ms)
    key.adopted = key.adopted or ((letter == 'r' or key.value == holder) and holder)
  end
end

local least = tonumber(floor) or 0
for name, key in pairs(by_name) do
  if key.is_barred and key.value then
    show(key, false)
  elseif key.ends and key.value == OLD_READERS and not key.is_wanted_whole then
    part_readers(key, key.adopted)
  elseif key.ends and key.adopted then
    show(key, key.value, key.ends - now_ms)
  end
  -- U2. On a quorum, a mark that is too far ahead would cost the server its vote on every key.
  if lead == '0' or key.fence <= now + lead then
    least = max(least, key.fence)
  elseif kind == 'lock' then
    call('SET', name, 'a fence that is ahead', 'NX', 'PX', digits(math.min(1000, (key.fence - now - lead) / 1000 + 1)))
  end
end
if kind == 'lock' and least > (tonumber(mark) or 0) then
  call('HSET', TABLE, MARK, digits(least))
end

local reply = table_script(names, words)
for name, key in pairs(by_name) do
  local entry = call('HGET', TABLE, name)
  if key.is_parted then
    join_readers(key)
  elseif key.left_ms and not key.is_barred and find(entry or '', key.value .. '\\n', 1, true) == 1 then
    key.ends = nil
    write_record(key, 0)
  elseif key.left_ms then
    put_back(key, key.left_ms)
  end
  -- U2. A quorum's server learns the fence with the lease's next request.
  if entry and kind ~= 'lock' then
    raise_record(key, key.lease_fence)
  elseif entry and lead == '0' then
    raise_record(key, max(reply[1], reply[2] + 1))
  end
  if entry and kind == 'lock' and stride > 1 then
    try('ZREM', line_of(key), id)
  end
end
for at = 5, #reply, 5 do
  local key = reply[at + 1] == 'foreign' and keys[reply[at] * #shape + reply[at + 4] + 1]
  if key and key.ends then
    reply[at + 2], reply[at + 3] = key.value == OLD_READERS and READERS or key.value, key.ends - now_ms + 1
  end
  local since = key and stride > 1 and kind == 'lock' and match(words[7 + reply[at] * stride], '^(%d+) ')
  if since and (key.ends or is_reservation(key.value)) then
    join_line(key, id, since + 0, find(shape, '^s', reply[at + 4] + 1))
  end
end
keep_ledger()
record_horizon(KEYS[count + 2], marker, ARGV[2])
return { reply, joined_ms }
`;

/** Of a call's keys after the table, and its arguments: those that the table's script gets. */
export function withoutBridge(keys: string[], args: string[]): [keys: string[], args: string[]] {
  return args[0] === BRIDGE ? [keys.slice(0, (keys.length - 2) / 3), args.slice(2)] : [keys, args];
}

/** A call that doesn't begin with `BRIDGE` runs only the table's script. */
export function withBridge(tableScript: string): string {
  return `local function table_script(KEYS, ARGV)
${tableScript}
end
if ARGV[1] ~= '${BRIDGE}' then return table_script(KEYS, ARGV) end
${compact(RECORD_HORIZON + KEYS_OF_BOTH + TURNS + READ + PROLONG + RELEASE + LINEAGE + TAKE)}`;
}

/**
 * Tells 0.8.0 of this client's horizon (U4) and its list of servers (U7). Replies with the time and the record of clients.
 *
 * KEYS  the marker, and the record of clients if that is to be written
 * ARGV  the horizon, the ID of the client's note, and the ID and the open JSON of its list if that is in use
 */
export const ANNOUNCE: string = compact(`${RECORD_HORIZON}
record_horizon(KEYS[1], text_of(KEYS[1]) or '', ARGV[1])
if not KEYS[2] then
  return { now, '' }
end
local stamp = string.format('%.0f', now)
local lines, first = { ARGV[2] .. '\\t' .. stamp }, stamp
for line, id in string.gmatch(text_of(KEYS[2]) or '', '(([^\\t\\n]*)\\t[^\\n]*)') do
  local since, last = string.match(line, '"firstUs":(%d+),"lastUs":(%d+)')
  if id == ARGV[3] then
    first = last and now < last + 12e6 + ARGV[1] * 1000 and since or stamp
  elseif id ~= ARGV[2] and #lines < 47 then
    lines[#lines + 1] = line
  end
end
if ARGV[3] then
  table.insert(lines, 2, ARGV[3] .. '\\t' .. ARGV[4] .. ',"firstUs":' .. first .. ',"lastUs":' .. stamp .. '}')
end
local text = table.concat(lines, '\\n')
redis.pcall('SET', KEYS[2], text, 'PX', '2592000000')
return { now, text }`);

function compact(lua: string): string {
  return lua.replaceAll(/^ *--.*\n|^ +/gm, "");
}
