--[[
  The ledger of a hash slot: a sorted set that scores each key with its mark (mark.lua), as VOTE last left it.

  A resharding moves a slot key by key, so one that is undone can lose a lock, or bring an old one back. The ledger
  is a single key, so a move takes all of it or nothing. A key that doesn't show its mark may have lost data (D5).

  Two sorted sets have a mark that grows with each write, and show minus that mark as the score of one member:

    a set of readers  in the member READERS. The ledger has its mark.
    the ledger        in the member ''. The seal has its mark, or version: the time until which it must exist.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss
  (spec/audit.md).

  Takes  nothing
  Gives  the table at the end
]]

-- include integer-text.lua
-- include mark.lua
-- include seal.lua

local version_key, seal, ledger = KEYS[#KEYS - 2], KEYS[#KEYS - 1], KEYS[#KEYS]
-- In the seal; nil unless that counts.
local version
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
  local is_ended
  is_ended, version = lacks_seal(values[1], seal, version_key)
  values[1] = not is_ended and values[1]
  local ledger_score = redis.pcall('ZSCORE', ledger, '')
  -- An ACL may refuse ZSCORE.
  if type(ledger_score) == 'table' then
    return 0
  end

  local lacked_us, lacks_lock = 0, version and version > now_us and tonumber(ledger_score) ~= -version
  for at = 3, records_end, 2 do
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
  if lacks_lock and version and may_have_moved_keys() then
    redis.call('DEL', seal)
    values[1], version = false, nil
  end
  return lacked_us
end

--[[
  Writes a key's mark, but lowers none that the key lacked. A request that leaves the key as it was writes it only
  for a holder, whose mark a new incarnation has dropped: a refusal may have met the lock of a client without a ledger.

  Input   the position of a lock; the mark that it shows now
  Output  whether the request has changed the key, or may be its holder's
]]
local function write_mark(at, mark)
  local is_own = mark ~= shown[at] or readers_at(at) or has_opcode(at, EXTENDING_OPS)
  if is_own and (mark > stored[at] or stored[at] == shown[at]) then
    -- It fails only where the call could write nothing else either.
    redis.pcall('ZADD', ledger, integer_text(mark), KEYS[at])
  end
  return is_own
end

-- Gives a set of readers its next mark, which lies at or beyond `needed_us`.
local function write_readers_mark(readers, needed_us)
  local mark_text = integer_text(math.max(needed_us, score_of(ledger, readers) + 1))
  redis.pcall('ZADD', readers, '-' .. mark_text, READERS)
  redis.pcall('ZADD', ledger, mark_text, readers)
end

-- Drops old marks, and gives the ledger its next version, which lets it outlast `needed_us`.
local function write_version(needed_us, now_us)
  local next_version = math.max(needed_us + MARK_KEPT_US, (version or 0) + 1)
  local version_text = integer_text(next_version)
  if version and tonumber(redis.pcall('SETRANGE', version_key, 0, version_text)) then
    redis.call('SETRANGE', seal, #admitted_us_in(values[1]), '!' .. version_text .. '!')
    redis.call('ZADD', ledger, '-' .. version_text, '')
  end
  -- A second later, since Redis may count from the start of the script.
  redis.pcall('PEXPIRE', ledger, integer_text(math.floor((next_version - now_us) / 1000) + 1000))
  redis.pcall('ZREMRANGEBYSCORE', ledger, 0, integer_text(now_us - MARK_KEPT_US))
end

--[[
  Brings the ledger up to date. No lease relies on a lock for longer than the horizon (K13).

  Input   the position in KEYS of the last record; the node's time
  Output  nothing
]]
local function update(records_end, now_us)
  local horizon_end_us = now_us + ARGV[CALL.horizonMs] * 1000
  local is_done, last_needed_us = {}, false
  -- The last position of a key has its present values.
  for at = records_end - 1, 3, -2 do
    local mark = shown[at] and mark_of(values[at], values[at + 1])
    local needed_us = mark and math.min(mark, horizon_end_us)
    local readers = mark and readers_at(at)
    if readers then
      write_readers_mark(readers, needed_us)
    end
    if mark and not is_done[KEYS[at]] and write_mark(at, mark) then
      is_done[KEYS[at]] = true
      last_needed_us = math.max(last_needed_us or now_us, needed_us)
    end
  end
  if last_needed_us then
    write_version(last_needed_us, now_us)
  end
end

return { check = check, update = update }
