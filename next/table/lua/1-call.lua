--[[
  All that a server does is one script: the files of this folder, in the order of their names. The rules are numbered
  as in spec/next, which also has the stored format.
  Kernel: one holder and rising fences depend on these files and on ../../rules.ts.

  KEYS  the table, then the locks' plain keys
  ARGV  the operation, then what ../calls.ts gives it
]]

local call, find, format, match, max = redis.call, string.find, string.format, string.match, math.max
local TABLE, operation = KEYS[1], ARGV[1]

-- No lock may have a name that begins like these.
local HEAD, MARK, HORIZON = 'holdfast:key:head', 'holdfast:key:mark', 'holdfast:key:horizon'
local READER, PLACE = 'holdfast:key:reader:', 'holdfast:key:place:'
local WAITING, LINE = 'holdfast:key:waiting', 'holdfast:key:line:'

local stored = call('HMGET', TABLE, HEAD, MARK, WAITING, unpack(KEYS, 2))
local head, mark, waiting = stored[1], tonumber(stored[2]) or 0, tonumber(stored[3])

local now
local function read_time()
  local time = call('TIME')
  now = time[1] * 1e6 + time[2]
end

-- The keeper of a lock that nobody has adopted.
local FIRST = '-'

-- An entry's text after its holder. Lua's own conversion keeps only 14 digits.
local function tail_of(e)
  local layout = '\n%s %d %s %.0f %.0f %.0f %.0f %.0f %.0f'
  return format(layout, e.keeper, e.place, e.previous, e.born, e.first, e.ends, e.relied, e.bound, e.fence)
end

-- For `take`: its arguments, the parts of the head, and why it grants nothing (T1).
local kind, known_head, checks_id, quarantine, deadline, reckoned, horizon, lead, needs_plain, id, shape
local date, used, refusal
if operation ~= 'give' then
  read_time()
end
if operation == 'take' then
  kind, known_head, checks_id, quarantine, deadline, reckoned, horizon, lead, needs_plain, id, shape =
    unpack(ARGV, 2, 12)
  local process
  date, used, process = match(head or '', '^1|[^|]*|(%d*)|([01])|([^|]*)|')
  if not process or (checks_id == '1' and not find(call('INFO', 'replication'), process, 1, true)) then
    refusal = 'changed'
  elseif deadline ~= '' and now > deadline + 0 then
    refusal = 'late'
  end
end

-- T3. On a quorum, the lock's next request brings the fence. Until then, only a bound on it is known.
local function new_entry(ttl, keeper, fence)
  local ends = now + ttl * 1000
  local bound = fence > 0 and fence or (lead == '0' and max(now, mark + 1) or now + lead + 1)
  return {
    keeper = keeper,
    place = 0,
    previous = keeper,
    born = mark,
    first = now,
    ends = ends,
    relied = horizon == '' and ends or math.min(ends, now + horizon * 1000),
    bound = bound,
    fence = (fence > 0 or lead == '0') and bound or 0,
  }
end
