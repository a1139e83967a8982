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

-- A usual release needs neither the head nor the time.
local is_release = operation == 'give'
local stored = call('HMGET', TABLE, is_release and '' or HEAD, MARK, WAITING, unpack(KEYS, 2))
local head, mark, waiting = stored[1], tonumber(stored[2]) or 0, tonumber(stored[3])
local time = not is_release and call('TIME')
local now = time and time[1] * 1e6 + time[2]

-- For `take`: whether the incarnation is used, and why it grants nothing (T1).
local used, refusal
if operation == 'take' then
  local checks_id, deadline, process = ARGV[3], ARGV[4]
  used, process = match(head or '', '^1|([01])|([^|]*)')
  if not process or (checks_id == '1' and not find(call('INFO', 'replication'), process, 1, true)) then
    refusal = 'changed'
  elseif deadline ~= '' and now > deadline + 0 then
    refusal = 'late'
  end
end
