--[[
  The ledger of a hash slot: a sorted set that scores each key with its mark (mark.lua), as VOTE last left it.

  A resharding moves a slot key by key, so one that is undone can lose a lock, or bring an old one back. The ledger
  is a single key, so it is either complete or gone. A key that doesn't show its mark may have lost data (D5).

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss
  (spec/audit.md).

  Takes  nothing
  Gives  the table at the end
]]

-- include integer-text.lua
-- include mark.lua
-- include seal.lua

local seal, ledger = KEYS[#KEYS - 1], KEYS[#KEYS]
-- By the position of a lock: the mark that its keys showed at the start of the call, and the one in the ledger.
local shown, stored = {}, {}

-- Returns the mark that a key shows. Readers end with the last one in their set, if the request declares it (J3).
local function read_mark(at)
  local record = values[at + 1]
  if values[at] == READERS and record and string.byte(ARGV[CALL.opcodes], at - 2) < LOWER_CASE_A then
    local readers_name = string.gsub(KEYS[at + 1], FENCE_SUFFIX .. '$', READERS_SUFFIX)
    local last_end_text = redis.pcall('ZRANGE', readers_name, -1, -1, 'WITHSCORES')[2]
    if tonumber(last_end_text) ~= tonumber(string.match(record, '^%d+ (%d+)')) then
      return mark_of(false, record)
    end
  end
  return mark_of(values[at], record)
end

-- Returns whether this server's counts of commands leave it possible that a key has left it, or has come back.
local function may_have_moved_keys()
  local stats = redis.pcall('INFO', 'commandstats')
  if type(stats) ~= 'string' or not string.find(stats, 'cmdstat_info:') then
    return true
  end
  -- Redis 6.2 counts all CONFIG subcommands as one, so any of them is taken for a reset.
  for _, command in ipairs({ 'migrate', 'restore', 'config|resetstat', 'config:' }) do
    if string.find(stats, 'cmdstat_' .. command) then
      return true
    end
  end
end

--[[
  Compares the call's keys with their marks. If one lacks a mark that lies in the future, the incarnation ends: its
  seal is deleted, and the call sees no marker. On a server that has moved no key, only a manual DEL can have done
  that, which frees the key (N10).

  Input   the position in KEYS of the last record; the node's time
  Output  the largest past mark that its key lacks, which the call's fences must exceed; or 0
]]
local function check(records_end, now_us)
  local ledger_score = redis.pcall('ZSCORE', ledger, '')
  local lacked_us, lacks_lock = 0, false
  -- An ACL may refuse ZSCORE.
  for at = 3, type(ledger_score) == 'table' and 0 or records_end, 2 do
    local mark = tonumber(redis.call('ZSCORE', ledger, KEYS[at])) or 0
    shown[at], stored[at] = read_mark(at), mark
    if mark ~= shown[at] and mark > now_us then
      lacks_lock = true
    elseif mark ~= shown[at] then
      lacked_us = math.max(lacked_us, mark)
    end
  end
  if lacks_lock and may_have_moved_keys() then
    redis.call('DEL', seal)
  end
  values[1] = not lacks_seal(values[1], seal, ledger_score) and values[1]
  return lacked_us
end

--[[
  Stores the mark of each key that the call has changed, but lowers none that its key lacked. A mark lasts as long as
  a record would (N10, N11).

  Input   the position in KEYS of the last record; the node's time; the marker's floor, or false
  Output  nothing
]]
local function update(records_end, now_us, floor)
  local added_count = 0
  -- The last position of a key has its present values.
  local is_done = {}
  for at = records_end - 1, 3, -2 do
    local name, mark = KEYS[at], mark_of(values[at], values[at + 1])
    local is_new = shown[at] and mark ~= shown[at] and (stored[at] == shown[at] or mark > stored[at])
    if is_new and not is_done[name] then
      added_count = added_count + redis.call('ZADD', ledger, integer_text(mark), name)
    end
    is_done[name] = true
  end
  if added_count > 0 then
    local expired_us = now_us - (ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs]) * 1000
    redis.pcall('ZREMRANGEBYSCORE', ledger, 0, integer_text(math.max(floor or 0, expired_us)))
  end
end

return { check = check, update = update }
