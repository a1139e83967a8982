-- LOWER_FENCES caps fences at now + B, and keeps the rest of each record (N10).
--
-- KEYS   fence keys
-- ARGV   B in µs
-- Reply  the number of fences lowered

-- include now.lua
-- include effects.lua
local most, lowered = now + ARGV[1], 0
for i, text in ipairs(redis.call('MGET', unpack(KEYS))) do
  local fence, lock = string.match(text or '', '^(%d+)(.*)$')
  if fence and (lock == '' or string.find(lock, '^ %d+ ')) and fence + 0 > most then
    local ttl = redis.call('PTTL', KEYS[i])
    redis.call('SET', KEYS[i], string.format('%.0f', most) .. lock)
    if ttl > 0 then redis.call('PEXPIRE', KEYS[i], string.format('%.0f', ttl)) end
    lowered = lowered + 1
  end
end
return lowered
