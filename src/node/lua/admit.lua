-- ADMIT continues the node's incarnation (A1) or begins a new one (A2). node-admission.ts has the same rules.
--
-- KEYS   marker
-- ARGV   ADMIT (opcodes.ts)
-- Reply  {now in µs, STATUS, marker}: admitted · otherVersion; without the marker: unadmitted · clock

-- include incarnation.lua
-- include now.lua
-- include effects.lua
local inc, window, lead, declared, resets = ARGV[ADMIT.incarnation], ARGV[ADMIT.windowUs] + 0, now + ARGV[ADMIT.leadUs], ARGV[ADMIT.declared], ARGV[ADMIT.resetsFloor] == '1'
local skips_info, server, replication = ARGV[ADMIT.skipsInfo] == '1', nil, nil
if skips_info then server, replication = 'run_id:' .. string.sub(inc, 1, 40), 'role:master master_replid:' .. string.sub(inc, 42)
else server, replication = redis.call('INFO', 'server'), redis.call('INFO', 'replication') end
local replid = string.match(replication, 'master_replid:(%x+)')
if (string.match(server, 'run_id:(%x+)') or '') .. ':' .. replid ~= inc or not string.find(replication, 'role:master', 1, true) then return {now, STATUS.unadmitted} end
if window > 0 and math.abs(ARGV[ADMIT.tauUs] - now) > window then return {now, STATUS.clock} end
local text = redis.call('MGET', KEYS[1])[1]
local m = fields_of(text)
if text and m[MARKER.version] ~= MARKER_VERSION and string.find(text, '^%d+|' .. REPLICATION_ID_PREFIX) then return {now, STATUS.otherVersion, text} end
local function number(field) return tonumber(m[field]) or 0 end
local function whole(x) return string.format('%.0f', x) end
local evicted = skips_info and ARGV[ADMIT.evictedKeys] + 0 or tonumber(string.match(redis.call('INFO', 'stats'), 'evicted_keys:(%d+)')) or 0
local history = ARGV[ADMIT.history] ~= '' and ARGV[ADMIT.history] or history_of(server)
local since, floor, evicted_then = number(MARKER.sinceUs), number(MARKER.floor), number(MARKER.evictedKeys)
local is_same = #m == MARKER.count and string.sub(m[MARKER.incarnation], 1, 40) == string.sub(inc, 1, 40)
  and (m[MARKER.replicationId] == REPLICATION_ID_PREFIX .. replid or is_same_incarnation(m[MARKER.incarnation], m[MARKER.history], server, replication, history))
  and since >= ARGV[ADMIT.notBeforeUs] + 0 and (ARGV[ADMIT.staleAfterUs] + 0 == 0 or now - number(MARKER.contactUs) <= ARGV[ADMIT.staleAfterUs] + 0)
  and (ARGV[ADMIT.allowEviction] == '1' or evicted <= evicted_then)
if is_same then -- A1
  if now >= number(MARKER.turnUs) and number(MARKER.ttlMs) + number(MARKER.earlierTtlMs) > 0 then -- N3
    m[MARKER.turnUs] = whole(now + number(MARKER.ttlMs) * 1000)
    m[MARKER.earlierTtlMs], m[MARKER.ttlMs] = m[MARKER.ttlMs], '0'
  end
  if ARGV[ADMIT.youngSinceUs] + 0 > since then floor = math.max(floor, lead) end
  if resets then floor = math.min(floor, lead) end
  since = declared == 'init' and now or math.min(math.max(since, ARGV[ADMIT.youngSinceUs] + 0), now)
  if declared == 'init' then m[MARKER.declared] = declared end
  if ARGV[ADMIT.staleAfterUs] + 0 > 0 then m[MARKER.contactUs] = whole(now) end
  evicted = math.min(evicted, evicted_then)
  if ARGV[ADMIT.forgotOf] == m[MARKER.incarnation] then m[MARKER.forgotTtlMs] = whole(math.max(number(MARKER.forgotTtlMs), ARGV[ADMIT.forgotTtlMs] + 0)) end
else -- A2
  floor, since = resets and lead or math.max(floor, lead), now
  m = {MARKER_VERSION, '', inc .. ':' .. whole(now), '', '', declared, '', whole(number(MARKER.ttlMs)), whole(number(MARKER.earlierTtlMs)), whole(number(MARKER.turnUs)), '', whole(now), ARGV[ADMIT.options], ''}
end
m[MARKER.replicationId], m[MARKER.history] = REPLICATION_ID_PREFIX .. replid, history
m[MARKER.sinceUs], m[MARKER.floor], m[MARKER.evictedKeys] = whole(since), whole(floor), whole(evicted)
text = table.concat(m, '|')
redis.call('SET', KEYS[1], text)
return {now, STATUS.admitted, text}
