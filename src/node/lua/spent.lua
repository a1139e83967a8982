--[[
  SPENT lists the names of released keys, and returns the oldest entry once it is due. The client then
  passes those keys to FORGET (N11).

  KEYS   1  the list: a sorted set of entries, by the time in µs at which they were added
  ARGV   1  a new entry, which is many names in one text, or ''
         2  the age in µs at which an entry is due
  Reply  { the time of the due entry, its names }, or {} if none is due
]]

-- include now.lua
-- include integer-text.lua

local list_name = KEYS[1]
local new_entry = ARGV[1]
local due_age_us = ARGV[2]

local now_us = read_time_us()
-- include effects.lua

-- ZPOPMIN comes first, so that this works at maxmemory.
local oldest_entry, added_us = unpack(redis.call('ZPOPMIN', list_name))
if new_entry ~= '' then
  redis.call('ZADD', list_name, integer_text(now_us), new_entry)
end

local reply = {}
if oldest_entry then
  if added_us + due_age_us <= now_us or redis.call('ZCARD', list_name) >= SPENT_MAX then
    reply = { added_us, oldest_entry }
  else
    redis.call('ZADD', list_name, added_us, oldest_entry)
  end
end
redis.call('PEXPIRE', list_name, QUARANTINE_TTL_MS_MAX)
return reply
