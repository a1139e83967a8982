--[[
  LOWER_FENCES caps fences at now + B, and keeps the rest of each record (N10). Only an operator's reset of
  the fences runs it, since these keys may then get smaller fences than before (S2).

  Trusted: the kernel relies on this file to lower only fences that lie in the future (spec/audit.md).

  KEYS   1…  records
  ARGV   1   B in µs
  Reply  the number of fences lowered
]]

-- include now.lua
-- include integer-text.lua

-- Replaces a record, and keeps its expiry. SET has KEEPTTL only since Redis 6.
local function replace_record(name, record)
  local ttl_ms = redis.call('PTTL', name)
  redis.call('SET', name, record)
  if ttl_ms > 0 then
    redis.call('PEXPIRE', name, integer_text(ttl_ms))
  end
end

local fence_max = read_time_us() + ARGV[1]
-- include effects.lua

local lowered_count = 0
for index, record in ipairs(redis.call('MGET', unpack(KEYS))) do
  local fence_text, rest = string.match(record or '', '^(%d+)(.*)$')
  local is_record = fence_text and (rest == '' or string.find(rest, '^ %d+ '))
  if is_record and fence_text + 0 > fence_max then
    replace_record(KEYS[index], integer_text(fence_max) .. rest)
    lowered_count = lowered_count + 1
  end
end
return lowered_count
