--[[
  SPENT returns the oldest entries in the list of records, if they are due. The client passes them to FORGET
  (N11). They move to the end of the list, so other clients get other keys, and none is lost with its client.

  KEYS   1  the list (record-list.lua)
  ARGV   1  τ in µs: the client's estimate of the node's time
         2  the number of keys for which there is room
         3  the age in µs at which a key is due while there is room
         4  the age in µs at which the keys beyond that number are due
  Reply  { 1 if room is short or else 0, the score of the last due entry or 0, the due entries }
]]

-- include now.lua
-- include integer-text.lua

local list_name = KEYS[1]

-- The minimal ACL user can read the list only by popping. That also lets the ZADD below pass at maxmemory.
local function pop()
  local popped = redis.call('ZPOPMIN', list_name)
  return popped[1], popped[2]
end

-- A node whose own clock is ahead would otherwise find every key due.
local now_us = math.min(read_time_us(), ARGV[1] + 0)
-- include effects.lua

-- The arguments of the ZADD that puts all popped members back.
local returned = {}
local function put_back(member, score_text)
  returned[#returned + 1] = score_text
  returned[#returned + 1] = member
end

local key_count = redis.call('ZCARD', list_name)
local entry, score = pop()
if entry == LIST_TALLY then
  key_count = key_count - 1 - score
  put_back(entry, score)
  entry, score = pop()
end

local excess = key_count - ARGV[2]
local is_short = excess > 0
local wanted_count = is_short and math.min(excess, DUE_KEYS_MAX) or DUE_KEYS_MAX
local due_before_us = now_us - ARGV[is_short and 4 or 3]

local due_entries, last_score = {}, 0
-- The new score of an entry, by its number of further names.
local new_scores = {}
while entry and wanted_count > 0 do
  local listed_us = score + 0
  if listed_us >= due_before_us then
    break
  end
  local further_count = listed_us % 1000
  new_scores[further_count] = new_scores[further_count]
    or integer_text(now_us - now_us % 1000 + further_count)
  wanted_count = wanted_count - 1 - further_count
  due_entries[#due_entries + 1] = entry
  last_score = score
  put_back(entry, new_scores[further_count])
  entry, score = pop()
end
if entry then
  put_back(entry, score)
end

if returned[1] then
  redis.call('ZADD', list_name, unpack(returned))
  redis.call('PEXPIRE', list_name, LIST_TTL_TEXT)
end
return { is_short and 1 or 0, last_score, due_entries }
