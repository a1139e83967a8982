--[[
  Reads the keys of a call in one command.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file (spec/audit.md).

  Takes  KEYS
  Gives  read_values
]]

--[[
  Input   how many of KEYS to read
  Output  their values, in order; false for a key that is absent or of another type
]]
local function read_values(count)
  if count <= UNPACK_MAX then
    return redis.call('MGET', unpack(KEYS, 1, count))
  end
  local read = redis.call('MGET', unpack(KEYS, 1, UNPACK_MAX))
  for index = UNPACK_MAX + 1, count do
    read[index] = redis.call('MGET', KEYS[index])[1]
  end
  return read
end
