--[[
  The ledger of a hash slot: a sorted set that scores each key with its mark (mark.lua), as VOTE last left it.

  A resharding moves a slot key by key, so one that is undone can lose a lock, or bring an old one back. The ledger
  is a single key, and the seal has its version, so it is either complete or known to be gone. A key that doesn't show
  its mark may have lost data (D5).

  A set of readers has a mark of its own, which grows with each call, and which it stores like a reader's tombstone.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss
  (spec/audit.md).

  Takes  nothing
  Gives  the table at the end
]]

-- include integer-text.lua
-- include mark.lua
-- include seal.lua

local seal, ledger = KEYS[#KEYS - 1], KEYS[#KEYS]
local ledger_score = redis.pcall('ZSCORE', ledger, '')
-- By the position of a lock: the mark that it showed at the start of the call, and the one in the ledger.
local shown, stored = {}, {}

local function score_of(set_name, member)
  return tonumber(redis.pcall('ZSCORE', set_name, member)) or 0
end

-- Returns whether the request at the position of this lock has one of these opcodes.
local function has_opcode(at, pattern)
  return string.find(ARGV[CALL.opcodes], '^' .. pattern, at - 2)
end

-- Returns the Redis key of a lock's readers, if they hold it and the request declares them.
local function readers_at(at)
  return values[at] == READERS
    and has_opcode(at, '%u')
    and string.gsub(KEYS[at + 1], FENCE_SUFFIX .. '$', READERS_SUFFIX)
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
  local lacked_us, lacks_lock = 0, false
  -- An ACL may refuse ZSCORE.
  for at = 3, type(ledger_score) == 'table' and 0 or records_end, 2 do
    shown[at], stored[at] = mark_of(values[at], values[at + 1]), score_of(ledger, KEYS[at])
    if stored[at] ~= shown[at] and stored[at] > now_us then
      lacks_lock = true
    elseif stored[at] ~= shown[at] then
      lacked_us = math.max(lacked_us, stored[at])
    end
    local readers = readers_at(at)
    local readers_mark = readers and score_of(ledger, readers)
    if readers and readers_mark > now_us and readers_mark ~= -score_of(readers, READERS) then
      lacks_lock = true
    end
  end
  if lacks_lock and may_have_moved_keys() then
    redis.call('DEL', seal)
  end
  values[1] = not lacks_seal(values[1], seal, ledger_score) and values[1]
  return lacked_us
end

--[[
  Writes a key's mark, but lowers none that the key lacked. A request that leaves the key as it was writes it only
  for a holder, whose mark a new incarnation has dropped: a refusal may have met the lock of a client without a ledger.

  Input   the position of a lock
  Output  whether the request has changed the key, or may be its holder's
]]
local function write_mark(at)
  local mark = mark_of(values[at], values[at + 1])
  local is_own = mark ~= shown[at] or readers_at(at) or has_opcode(at, EXTENDING_OPS)
  if is_own and (mark > stored[at] or stored[at] == shown[at]) then
    -- It fails only where the call could write nothing else either.
    redis.pcall('ZADD', ledger, integer_text(mark), KEYS[at])
  end
  return is_own
end

-- Gives a set of readers its next mark. That outlasts their validity, and a later incarnation doesn't repeat it.
local function write_readers_mark(readers, now_us)
  local mark = math.max(now_us + ARGV[CALL.horizonMs] * 1000, score_of(ledger, readers) + 1)
  redis.pcall('ZADD', readers, '-' .. integer_text(mark), READERS)
  redis.pcall('ZADD', ledger, integer_text(mark), readers)
end

--[[
  Brings the ledger up to date, and gives it the next version. A mark lasts as long as a record would (N10, N11).

  Input   the position in KEYS of the last record; the node's time; the marker's floor, or false
  Output  nothing
]]
local function update(records_end, now_us, floor)
  local is_done, has_written = {}, false
  -- The last position of a key has its present values.
  for at = records_end - 1, 3, -2 do
    local readers = shown[at] and readers_at(at)
    if readers then
      write_readers_mark(readers, now_us)
    end
    if shown[at] and not is_done[KEYS[at]] then
      is_done[KEYS[at]] = write_mark(at)
      has_written = has_written or is_done[KEYS[at]]
    end
  end
  if not has_written then
    return
  end

  local expired_us = now_us - (ARGV[CALL.recordTtlMs] - ARGV[CALL.ttlMs]) * 1000
  redis.pcall('ZREMRANGEBYSCORE', ledger, 0, integer_text(math.max(floor or 0, expired_us)))
  -- Without a seal that counts, there is no version.
  if values[1] and string.find(values[1], SEALED, 1, true) then
    local version_text = integer_text(1 - ledger_score)
    if tonumber(redis.pcall('SETRANGE', seal, #admitted_us_in(values[1]), '!' .. version_text)) then
      redis.call('ZADD', ledger, '-' .. version_text, '')
    end
  end
end

return { check = check, update = update }
