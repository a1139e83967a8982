--[[
  All that a server does is one script: the files of this folder, in the order of their names. The rules are numbered
  as in spec/next, which also has the stored format.
  Kernel: one holder and rising fences depend on these files and on ../../rules.ts.

  KEYS  the table, then the locks' plain keys
  ARGV  the operation, then what ../calls.ts gives it
]]

local call, find = redis.call, string.find
local TABLE, operation = KEYS[1], ARGV[1]

-- No lock may have a name that begins like these.
local HEAD, MARK, HORIZON = 'holdfast:key:head', 'holdfast:key:mark', 'holdfast:key:horizon'
local READER, PLACE = 'holdfast:key:reader:', 'holdfast:key:place:'
local WAITING, LINE = 'holdfast:key:waiting', 'holdfast:key:line:'

-- A usual release needs neither the head nor the time.
local is_release = operation == 'give'
local stored = call('HMGET', TABLE, is_release and '' or HEAD, MARK, WAITING, unpack(KEYS, 2))
local head, stored_mark = stored[1], stored[2] or '0'
local time = not is_release and call('TIME')
-- A `take` ends with the head that the client knows, and with its process, unless the client checks that itself (T1).
local known_head, known_process = ARGV[#ARGV - 1], ARGV[#ARGV]
local info = operation == 'take' and known_process ~= '' and call('INFO', 'replication')
