-- MANDATE records since when a name has led to this incarnation (P5). mandate-record.ts has the same rules.
-- A client calls it only under a mandate that it obtained after it had read the incarnation.
--
-- KEYS   the record of the client's name for this node
-- ARGV   the incarnation; the Sentinels' epoch, or 0
-- Reply  the record: incarnation, epoch, start in µs, and 1 if the name has had no other epoch with this incarnation

-- include now.lua
-- include effects.lua
local incarnation, epoch = ARGV[1], ARGV[2]
local text = redis.call('MGET', KEYS[1])[1]
local old_incarnation, old_epoch, since, is_first = string.match(text or '', '^([^|]*)|(%d+)|(%d+)|([01])$')

if old_incarnation ~= incarnation then
  is_first = '1'
elseif old_epoch ~= epoch then
  is_first = '0'
elseif tonumber(since) <= now then
  return text
end

text = table.concat({ incarnation, epoch, string.format('%.0f', now), is_first }, '|')
redis.call('SET', KEYS[1], text)
return text
