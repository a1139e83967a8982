--[[
  Splits a call of VOTE into its requests.

  The opcodes have two characters for each key. The first is the operation's letter, in upper case if the
  key is shared (J1). The second is a digit: the request's number of fields at its first key, and 0 at its
  other keys. So `a2A0r2` acquires two keys, the second one shared, and then releases one.

  A key is a table:
    name          the Redis key of its lock
    record_name   the Redis key of its record
    lock, record  their values, or false. Every write updates them, so later requests see earlier ones.
    is_shared     whether the current request is a reader's
    queue_name    the Redis key of its queue, if the current request declares it
    readers_name  the Redis key of its readers, if the current request declares it
    is_new        whether the current acquire found no lock in Redis (acquire.lua)
    has_yielded   whether it is reserved, but free for the current acquire (acquire.lua)

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, which gives each request
  its keys and fields (spec/audit.md).

  Takes  KEYS and ARGV of vote.lua
  Gives  each_request
]]

-- include other-type.lua

--[[
  Input   the opcodes; the values of KEYS
  Output  an iterator. For each request it gives its operation (OP); the list of its keys; and the
          positions in ARGV of its first and last field.
]]
local function each_request(opcodes, values)
  -- Requests that name the same key get the same table.
  local keys_by_name = {}
  -- Where the next request begins: in the opcodes, among the queues and readers of KEYS, and in ARGV.
  local next_opcode = 1
  local next_set = #opcodes + 3
  local next_field = CALL.count + 1

  return function()
    if next_opcode > #opcodes then
      return nil
    end

    local operation
    local keys = {}
    local field_count = 0
    local has_shared_key = false
    repeat
      local letter, digit, _, next_digit = string.byte(opcodes, next_opcode, next_opcode + 3)
      -- Opcodes and KEYS both have two entries for each key, but KEYS begins with two others.
      local index = next_opcode + 2
      local name = KEYS[index]
      local is_shared = letter < LOWER_CASE_A
      local key = keys_by_name[name]
      if key then
        key.is_shared = is_shared
      else
        key = {
          name = name,
          record_name = KEYS[index + 1],
          lock = lock_of(name, values[index]),
          record = values[index + 1],
          is_shared = is_shared,
        }
        keys_by_name[name] = key
      end
      keys[#keys + 1] = key

      operation = is_shared and letter + TO_LOWER_CASE or letter
      field_count = field_count + digit - ZERO
      has_shared_key = has_shared_key or is_shared
      next_opcode = next_opcode + 2
    until next_digit ~= ZERO

    -- Every request declares its queues, except an exclusive acquire with only holder and proposal.
    if has_shared_key or operation ~= OP.acquire or field_count > BID_FIELDS then
      for position = 1, #keys do
        keys[position].queue_name = KEYS[next_set]
        next_set = next_set + 1
      end
    end
    if has_shared_key then
      for position = 1, #keys do
        keys[position].readers_name = KEYS[next_set]
        next_set = next_set + 1
      end
    end

    local first_field = next_field
    next_field = next_field + field_count
    return operation, keys, first_field, next_field - 1
  end
end
