--[[
  Reads and writes the two strings that a node keeps for a key:

    the lock    `<holder>`, under the key's own name, as in any Redlock
    the record  `<fence> <end in ms> <holder>`, or only `<fence>`, under `{<key>}:fence`

  The fence is the largest proposal that the node has accepted. A lock ends at the time in its record, and
  Redis deletes it only later (N10).

  At maxmemory, Redis rejects a write only if it is the script's first. That decides the order of writes
  in all files: a grant begins with a write that may be rejected, and a release with one that never is.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  the table at the end
]]

-- include integer-text.lua
-- include fence.lua
-- include holder.lua
-- include free.lua
-- include freed.lua

--[[
  Writes a lock or a record, other than by a grant (grant.lua).

  Input   the call; the position of a lock, or of a record; the new value; its Redis expiry in ms
  Output  an error message if the write failed
]]
local function set(call, at, value, ttl)
  -- The DEL comes first: it may name this key, and at maxmemory it lets the SET pass (R1).
  delete_freed(call)

  local result
  if values[at] then
    result = redis.pcall('SET', KEYS[at], value, 'PX', ttl)
  else
    -- MGET shows a key of another type as absent. NX keeps it from being overwritten.
    result = redis.pcall('SET', KEYS[at], value, 'PX', ttl, 'NX')
  end
  if not result then
    return 'the key ' .. KEYS[at] .. FOREIGN_VALUE
  elseif result.err then
    return result.err
  end
  -- Records have the even positions. A new one is listed by its lock's name (N11).
  if not values[at] and at % 2 == 0 then
    local names = call.new_records
    names[#names + 1] = KEYS[at - 1]
  end
  values[at] = value
end

return {
  integer_text = integer_text,
  fence_of = fence_of,
  holder_of = holder_of,
  free_lock = free_lock,
  delete_freed = delete_freed,
  set = set,
}
