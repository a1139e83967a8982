--[[
  All that a server does is one script: the files of this folder, in the order of their names. The rules are numbered
  as in spec/algorithm.md, which also has the stored format.
  Kernel: one holder and rising fences depend on these files and on ../../rules.ts.

  KEYS  the table, then the locks' plain keys
  ARGV  the operation, then what ../calls.ts gives it
]]

local KEYS, ARGV, call, try, find = KEYS, ARGV, redis.call, redis.pcall, string.find

-- In a half moved slot, the locks' keys come as arguments, and the client sees to the plain keys (M8).
local is_apart = ARGV[1] == 'apart'
if is_apart then
  local last, absent = ARGV[2] + 2, { GET = false, MGET = {}, PTTL = -2, SET = true, DEL = 0 }
  KEYS, ARGV = { KEYS[1], unpack(ARGV, 3, last) }, { unpack(ARGV, last + 1) }
  call = function(command, ...)
    return absent[command] == nil and redis.call(command, ...) or absent[command] or false
  end
  try = function(command, ...)
    return absent[command] == nil and redis.pcall(command, ...)
  end
end

local TABLE, operation = KEYS[1], ARGV[1]

-- No lock may have a name that begins like these.
local HEAD, MARK, HORIZON = 'holdfast:key:head', 'holdfast:key:mark', 'holdfast:key:horizon'
local READER, PLACE = 'holdfast:key:reader:', 'holdfast:key:place:'
local WAITING, LINE = 'holdfast:key:waiting', 'holdfast:key:line:'

-- A usual release needs no head, and the time only in a cluster (T10).
local is_release = operation == 'give'
local stored = call('HMGET', TABLE, is_release and '' or HEAD, MARK, WAITING, unpack(KEYS, 2))
local head, stored_mark = stored[1], stored[2] or '0'
local time = (not is_release or find(TABLE, '{', 1, true)) and call('TIME')
-- A `take` ends with the head that the client knows, and with its process, unless the client checks that itself (T1).
local known_head, known_process = ARGV[#ARGV - 1], ARGV[#ARGV]
local info = operation == 'take' and known_process ~= '' and call('INFO', 'replication')
