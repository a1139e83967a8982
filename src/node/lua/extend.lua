--[[
  EXTEND moves the end of all keys of a request or none (E1 to E3). vote.lua has checked the incarnation and
  its quarantine (N1, N2). A writer that names its key as shared becomes a reader (J6).

  Kernel: mutual exclusion (S1) depends on this file (spec/audit.md).

  Fields
    holder        v: the lock's value
    own_ttl_ms    the new ttl; empty or missing if it is the usual one
    has_no_lease  present if no lease relies on the lock (N3)

  Status, and its detail
    granted
    awaited  granted, with the length of the longest queue (Q7)
    missing  { position of the key from 0, its holder or false }
    clock

  Takes  the modules store, readers, queue and marker
  Gives  extend
]]

local store = load_module('store')

-- include prolong.lua
-- include times.lua

--[[
  Input   the call; the keys; the request's fields
  Output  a status and its detail
]]
local function extend(call, keys, holder, own_ttl_ms, has_no_lease)
  own_ttl_ms = own_ttl_ms ~= '' and own_ttl_ms

  -- The holder must still have every key (E1). The reply tells the client which node lacks one (E2).
  local ends = {}
  local fences = {}
  for position = 1, #keys do
    local key = keys[position]
    local key_holder, end_ms, fence_text = store.holder_of(call, key.lock_at)
    if key_holder ~= holder and not (key.is_shared and load_module('readers').has(call, key, holder)) then
      return STATUS.missing, { position - 1, key_holder }
    end
    ends[position] = end_ms
    fences[position] = fence_text
  end

  -- The request must be on time (E1).
  if not call.is_in_window then
    return STATUS.clock
  end

  local ttl_ms = (own_ttl_ms or ARGV[CALL.ttlMs]) + 0
  local end_text, lock_ttl, record_ttl = times_for(call, own_ttl_ms)
  for position = 1, #keys do
    local key = keys[position]
    if key.is_shared then
      prolong_expiry(key.name, lock_ttl)
      load_module('readers').extend(call, key, holder, ttl_ms)
    else
      prolong(
        call,
        key.lock_at,
        holder,
        ends[position],
        fences[position],
        ttl_ms,
        end_text,
        lock_ttl,
        record_ttl
      )
    end
  end

  -- The marker records the longest ttl granted (N3). One that the client knows has the usual ttl already.
  if not has_no_lease and (own_ttl_ms or not call.is_marker_known) then
    load_module('marker').note_ttl(ttl_ms)
  end

  -- The holder learns how many clients wait (Q7).
  local waiter_count = values[2] and load_module('queue').longest(keys) or 0
  if waiter_count > 0 then
    return STATUS.awaited, waiter_count
  end
  return STATUS.granted
end

return extend
