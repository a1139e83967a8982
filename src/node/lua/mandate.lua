--[[
  MANDATE records since when a name has led to this incarnation (P5). A client calls it only under a
  mandate that it obtained after it had read the incarnation.

  Kernel: mutual exclusion (S1) depends on this file, from whose time a new primary's quarantine counts
  (spec/audit.md). mandate/record.ts has the same rules.

  KEYS   1  the record of the client's name for this node
         2  the marker
  ARGV   1  the incarnation
         2  the Sentinels' epoch, or 0
         3  τ in µs: the client's estimate of the node's time
         4  W in µs: how far τ may be from the node's time, or 0 for no limit
  Reply  the record, `<incarnation>|<epoch>|<start in µs>|<is first>`. The last field is 1 if the name has
         had no other epoch with this incarnation, or else 0.
         STATUS.clock if a new record is needed, and τ is outside the window.
]]

-- include now.lua
-- include integer-text.lua

local incarnation = ARGV[1]
local epoch = ARGV[2]

local now_us = read_time_us()
-- include effects.lua

local stored = redis.call('MGET', KEYS[1], KEYS[2])
local old_record, marker = stored[1], stored[2]
local old_incarnation, old_epoch, since_us, is_first =
  string.match(old_record or '', '^([^|]*)|(%d+)|(%d+)|([01])$')

if old_incarnation ~= incarnation then
  is_first = '1'
elseif old_epoch ~= epoch then
  -- Another primary may have been in use in between.
  is_first = '0'
elseif tonumber(since_us) <= now_us then
  -- The record stands, unless the clock was set back to before its start.
  return old_record
end

-- The record gets the node's time, so that time must agree with the client's (G3).
local window_us = ARGV[4] + 0
if window_us > 0 and math.abs(ARGV[3] - now_us) > window_us then
  return STATUS.clock
end

local record = table.concat({ incarnation, epoch, integer_text(now_us), is_first }, '|')
-- A late request for an earlier incarnation leaves the record of the present one, the marker's third field.
local present = string.match(marker or '', '^[^|]*|[^|]*|([^|]*)')
if not old_incarnation or old_incarnation ~= present or incarnation == present then
  redis.call('SET', KEYS[1], record)
end
return record
