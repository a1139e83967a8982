--[[
  Runs a request of VOTE that has several keys, further fields, or an obstacle. Its keys become tables:

    name                the Redis key of its lock
    lock_at, record_at  the positions of its lock and its record, in KEYS and in `values`
    is_shared           whether the request is a reader's
    queue_name          the Redis key of its queue, if the request declares it
    readers_name        the Redis key of its readers, if the request declares it
    has_yielded         whether it is reserved, but free for the request (acquire.lua)

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, which gives each request
  its keys and fields (spec/audit.md).

  Takes  the modules acquire, extend, release and queue
  Gives  run_request
]]

-- include other-type.lua

--[[
  Input   the call; the operation (OP); the keys; then the request's fields
  Output  its status, and a detail if that status has one
]]
local function run_operation(call, operation, keys, ...)
  if operation == OP.release then
    return load_module('release')(call, keys, ...)
  elseif operation == OP.leave then
    return load_module('queue').leave(call, keys, ...)
  elseif operation == OP.stay then
    return load_module('queue').stay(call, keys[1], ...)
  end
  return load_module(operation == OP.acquire and 'acquire' or 'extend')(call, keys, ...)
end

--[[
  Input   the call; the request's positions: of its first and last lock in KEYS, of its first queue there, and of
          its first field in ARGV; the status and detail with which the node refuses to vote, if it does (N1, N2)
  Output  the last two for the next request; this one's status and detail
]]
local function run_request(call, first, last, next_set, next_field, refusal, refusal_detail)
  local operation, digit = string.byte(ARGV[CALL.opcodes], first - 2, first - 1)
  local field_count = digit - ZERO
  if operation < LOWER_CASE_A then
    operation = operation + TO_LOWER_CASE
  end

  local keys, has_shared_key = {}, false
  for at = first, last, 2 do
    local is_shared = string.byte(ARGV[CALL.opcodes], at - 2) ~= operation
    has_shared_key = has_shared_key or is_shared
    values[at] = lock_of(KEYS[at], values[at])
    keys[#keys + 1] = { name = KEYS[at], lock_at = at, record_at = at + 1, is_shared = is_shared }
  end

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

  local last_field = next_field + field_count - 1
  if refusal and (operation == OP.acquire or operation == OP.extend) then
    return next_set, last_field + 1, refusal, refusal_detail
  end
  return next_set, last_field + 1, run_operation(call, operation, keys, unpack(ARGV, next_field, last_field))
end

return run_request
