-- What the scripts of this library need of Redis, for many servers in one interpreter. Time, INFO and the subscribers come with each script.

local stores, programs = {}, {}
local keys, now_us, now_ms, info, heard, told

local function found(key)
  local entry = keys[key]
  if entry and entry.ends and now_ms > entry.ends then
    keys[key], entry = nil, nil
  end
  return entry
end

local function wrong_type()
  error({err = 'WRONGTYPE Operation against a key holding the wrong kind of value'})
end

local function text_of(key)
  local entry = found(key)
  if entry and not entry.text then wrong_type() end
  return entry and entry.text or false
end

local function scores_of(key, is_new)
  local entry = found(key)
  if entry and not entry.scores then wrong_type() end
  if not entry and is_new then
    entry = {scores = {}}
    keys[key] = entry
  end
  return entry and entry.scores or {}
end

-- Members by their scores; those with the same score by name.
local function sorted(key)
  local members = {}
  for name, score in pairs(scores_of(key)) do members[#members + 1] = {name, score} end
  table.sort(members, function(a, b)
    if a[2] ~= b[2] then return a[2] < b[2] end
    return a[1] < b[1]
  end)
  return members
end

local function score_text(score) return string.format('%.17g', score) end

local function bound(text, infinite)
  if text == '-inf' then return -math.huge, false end
  if text == '+inf' then return math.huge, false end
  local is_open = string.sub(text, 1, 1) == '('
  return tonumber(is_open and string.sub(text, 2) or text), is_open
end

local function between(key, least, most)
  local low, is_low_open = bound(least)
  local high, is_high_open = bound(most)
  local chosen = {}
  for _, member in ipairs(sorted(key)) do
    local score = member[2]
    if (score > low or score == low and not is_low_open) and (score < high or score == high and not is_high_open) then
      chosen[#chosen + 1] = member
    end
  end
  return chosen
end

local function with_scores(members)
  local reply = {}
  for _, member in ipairs(members) do
    reply[#reply + 1] = member[1]
    reply[#reply + 1] = score_text(member[2])
  end
  return reply
end

local function remove(key, names)
  local scores, removed = scores_of(key), 0
  for _, name in ipairs(names) do
    if scores[name] then scores[name], removed = nil, removed + 1 end
  end
  if keys[key] and next(scores) == nil then keys[key] = nil end
  return removed
end

local commands = {}

function commands.TIME()
  return {string.format('%.0f', math.floor(now_us / 1000000)), string.format('%.0f', now_us % 1000000)}
end

function commands.INFO(section) return info[section] or '' end

function commands.GET(key) return text_of(key) end

function commands.MGET(...)
  local reply = {}
  for i, key in ipairs({...}) do
    local entry = found(key)
    reply[i] = entry and entry.text or false
  end
  return reply
end

function commands.SET(key, text, ...)
  local options, given = {}, {...}
  for i, word in ipairs(given) do options[word] = given[i + 1] or true end
  local old = found(key)
  if options.NX and old or options.XX and not old then return false end
  local ends = options.PX and now_ms + options.PX or options.KEEPTTL and old and old.ends or nil
  keys[key] = {text = text, ends = ends}
  return {ok = 'OK'}
end

function commands.DEL(...)
  local deleted = 0
  for _, key in ipairs({...}) do
    if found(key) then keys[key], deleted = nil, deleted + 1 end
  end
  return deleted
end

function commands.PEXPIRE(key, ttl, condition)
  local entry = found(key)
  if not entry then return 0 end
  local ends = now_ms + ttl
  if condition == 'GT' and (not entry.ends or ends <= entry.ends) then return 0 end
  if ends <= now_ms then keys[key] = nil else entry.ends = ends end
  return 1
end

function commands.PTTL(key)
  local entry = found(key)
  if not entry then return -2 end
  return entry.ends and entry.ends - now_ms or -1
end

function commands.ZADD(key, ...)
  local given, added = {...}, 0
  local condition = (given[1] == 'NX' or given[1] == 'XX') and table.remove(given, 1)
  local increments = given[1] == 'INCR' and table.remove(given, 1)
  local scores = scores_of(key, condition ~= 'XX')
  if increments then
    if condition == 'XX' and not scores[given[2]] then return false end
    scores[given[2]] = (scores[given[2]] or 0) + given[1]
    return score_text(scores[given[2]])
  end
  for i = 1, #given, 2 do
    local is_new = scores[given[i + 1]] == nil
    if condition ~= (is_new and 'XX' or 'NX') then
      scores[given[i + 1]] = tonumber(given[i])
      added = added + (is_new and 1 or 0)
    end
  end
  return added
end

function commands.ZREM(key, ...) return remove(key, {...}) end

function commands.ZCARD(key) return #sorted(key) end

function commands.ZSCORE(key, name)
  local score = scores_of(key)[name]
  return score and score_text(score) or false
end

function commands.ZRANK(key, name)
  for i, member in ipairs(sorted(key)) do
    if member[1] == name then return i - 1 end
  end
  return false
end

function commands.ZCOUNT(key, least, most) return #between(key, least, most) end

function commands.ZREMRANGEBYSCORE(key, least, most)
  local names = {}
  for i, member in ipairs(between(key, least, most)) do names[i] = member[1] end
  return remove(key, names)
end

function commands.ZRANGE(key, from, to, ...)
  if ... == 'BYSCORE' then return with_scores(between(key, from, to)) end
  local members, chosen = sorted(key), {}
  from, to = from + 0, to + 0
  if from < 0 then from = #members + from end
  if to < 0 then to = #members + to end
  for i = math.max(from, 0) + 1, math.min(to + 1, #members) do chosen[#chosen + 1] = members[i] end
  return with_scores(chosen)
end

function commands.ZPOPMIN(key, count)
  local members = {unpack(sorted(key), 1, tonumber(count or 1))}
  for _, member in ipairs(members) do remove(key, {member[1]}) end
  return with_scores(members)
end

function commands.PUBLISH(channel, message)
  told[#told + 1] = {channel, message}
  return heard[channel] or 0
end

function commands.PUBSUB(_, channel) return {channel, heard[channel] or 0} end

redis = {}

function redis.call(name, ...)
  local command, given = commands[name], {...}
  if not command then error({err = 'ERR unknown command ' .. name}) end
  for i, argument in ipairs(given) do
    if type(argument) == 'number' then given[i] = string.format('%.17g', argument) end
  end
  return command(unpack(given))
end

function redis.pcall(...)
  local is_done, reply = pcall(redis.call, ...)
  if is_done or type(reply) == 'table' then return reply end
  error(reply)
end

local function quoted(text)
  local safe = string.gsub(text, '[%c"\\]', function(char) return string.format('\\u%04x', string.byte(char)) end)
  return '"' .. safe .. '"'
end

-- As Redis answers a client, in JSON: numbers lose their fraction, and a list ends before the first nil.
local function json(reply)
  if type(reply) == 'number' then return string.format('%.0f', reply < 0 and math.ceil(reply) or math.floor(reply)) end
  if type(reply) == 'string' then return quoted(reply) end
  if type(reply) ~= 'table' then return reply and '1' or 'null' end
  if reply.err then return '{"error":' .. quoted(reply.err) .. '}' end
  if reply.ok then return quoted(reply.ok) end
  local parts = {}
  for i, part in ipairs(reply) do parts[i] = json(part) end
  return '[' .. table.concat(parts, ',') .. ']'
end

local function words(text)
  local list = {}
  for word in string.gmatch(text, '([^\1]*)\1') do list[#list + 1] = word end
  return list
end

local function pairs_of(text)
  local list, named = words(text), {}
  for i = 1, #list, 2 do named[list[i]] = tonumber(list[i + 1]) or list[i + 1] end
  return named
end

function learn(program, text) programs[program] = programs[program] or assert(loadstring(text)) end

-- Runs a script by its SHA, or a command by its name. Each word of a list ends with the character 1. Answers with the reply and the notices, as JSON.
function run(server, time, program, names, values, facts, listeners)
  stores[server] = stores[server] or {}
  keys, now_us, now_ms = stores[server], time, math.floor(time / 1000)
  info, heard, told = pairs_of(facts), pairs_of(listeners), {}
  KEYS, ARGV = words(names), words(values)
  local is_done, reply = pcall(programs[program] or function() return redis.call(program, unpack(ARGV)) end)
  if not is_done then reply = type(reply) == 'table' and reply or {err = 'ERR ' .. tostring(reply)} end
  return '[' .. json(reply) .. ',' .. json(told) .. ']'
end

function copy(from, to)
  stores[to] = {}
  for key, entry in pairs(stores[from] or {}) do
    local scores = entry.scores and {}
    for name, score in pairs(entry.scores or {}) do scores[name] = score end
    stores[to][key] = {text = entry.text, scores = scores, ends = entry.ends}
  end
end

function forget(server) stores[server] = nil end
