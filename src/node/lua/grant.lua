--[[
  Grants one key to a writer, if its proposal allows (N7 to N9). No other code does. The key must be free: either
  it has no lock, or acquire.lua has found that its lock is no obstacle.

  Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).

  Takes  nothing
  Gives  grant
]]

-- include fence.lua

local try, names = redis.pcall, KEYS

--[[
  Input   the call; the position of the key's lock; the holder and proposal of the request; the three
          times of times.lua. From acquire.lua also: the largest fence of all its keys (N4); whether this key is shared
  Output  nothing if it is granted, or else a status and its detail
]]
local function grant(call, at, holder, proposal_text, end_text, lock_ttl, record_ttl, fence, is_shared)
  local proposal, old_record = proposal_text + 0, values[at + 1]
  if not fence then
    fence = call.floor
    if old_record then
      -- Another program's text refuses every proposal, and acquire.lua then explains it.
      local old_fence = fence_of(old_record) or proposal
      fence = old_fence > fence and old_fence or fence
    end
  end
  -- Fences only grow (N7).
  if proposal <= fence then
    return STATUS.stale, fence
  end
  -- The request is on time, and its proposal is at most leadUs ahead of the node's clock (N8).
  if not call.is_in_window or proposal > call.proposal_max then
    return STATUS.clock
  end
  -- The lock and record of a shared key stand for all its readers, and are left to readers.lua.
  if is_shared then
    return
  end

  -- The holder becomes the lock, and the proposal the fence (N9). MGET shows a key of another type as absent,
  -- so NX keeps it from being overwritten.
  local name, record = names[at], proposal_text .. ' ' .. end_text .. ' ' .. holder
  local result
  if values[at] then
    result = try('SET', name, holder, 'PX', lock_ttl)
  else
    result = try('SET', name, holder, 'PX', lock_ttl, 'NX')
  end
  if not result or result.err then
    return STATUS.error, result and result.err or 'the key ' .. name .. FOREIGN_VALUE
  end
  if old_record then
    result = try('SET', names[at + 1], record, 'PX', record_ttl)
  else
    result = try('SET', names[at + 1], record, 'PX', record_ttl, 'NX')
  end
  if not result or result.err then
    redis.call('DEL', name)
    values[at] = false
    return STATUS.error, result and result.err or 'the key ' .. names[at + 1] .. FOREIGN_VALUE
  end
  if not old_record then
    local listed = call.new_records
    listed[#listed + 1] = name -- N11
  end
  values[at], values[at + 1] = holder, record
end
