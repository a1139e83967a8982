--[[
  Notifies the waiters of a key that has become free.

  Kernel: mutual exclusion (S1) depends on this file only in that it must leave locks alone (spec/audit.md).

  Takes  nothing
  Gives  wake, hand_on, reservation_for of claim.lua, and may_reserve of open-time.lua
]]

-- include claim.lua
-- include open-time.lua

--[[
  Notifies the first waiter that still listens, or all readers at the front of the queue, and removes them
  from it (Q3, J5). A waiter's score is odd for a reader and even for a writer (queue.lua).

  Input   the Redis keys of a lock and of its queue; whether to stop at a writer
  Output  whether a waiter was notified; the reservation for the longest claim among them, and its
          expiry in ms (Q9); the name of the notified writer, if it was one
]]
local function wake(lock_name, queue_name, only_readers)
  local has_notified_reader = false
  local reservation, reserved_ms
  local dead_count = 0
  while dead_count < DEAD_WAITERS_MAX do
    if has_notified_reader or only_readers then
      local next_score = redis.pcall('ZRANGE', queue_name, 0, 0, 'WITHSCORES')[2]
      if not next_score or next_score % 2 == 0 then
        break
      end
    end

    local popped = redis.pcall('ZPOPMIN', queue_name)
    local waiter, score = popped[1], popped[2]
    if waiter == OPEN_TIME then
      -- It is no waiter. hand_on renews the expiry that the emptied queue has lost.
      redis.pcall('ZADD', queue_name, score, waiter)
    end
    if not waiter or waiter == OPEN_TIME then
      break
    end

    local listener_count = redis.pcall('PUBLISH', NOTICE_CHANNEL .. waiter, lock_name)
    if type(listener_count) ~= 'number' or listener_count == 0 then
      dead_count = dead_count + 1
    else
      -- Of several readers, the most distant comes last, and the others may share its reservation.
      local value, ttl_ms = reservation_for(waiter, score)
      if value and ttl_ms + 0 > (reserved_ms or 0) + 0 then
        reservation, reserved_ms = value, ttl_ms
      end
      if score % 2 == 0 then
        return true, reservation, reserved_ms, waiter
      end
      has_notified_reader = true
    end
  end
  return has_notified_reader, reservation, reserved_ms
end

--[[
  Notifies the first waiter of a free key. Its claim counts unless the key is in its open time (Q10).

  Input   the Redis keys of a lock, of its queue and of the waiting flag; the node's time; the proposal of
          the lock that was just released, if one was
  Output  as of wake
]]
local function hand_on(lock_name, queue_name, flag_name, now_us, proposal)
  local is_notified, reservation, reserved_ms, writer = wake(lock_name, queue_name)
  local since_us = reservation and string.match(reservation, '%d+$')
  local reserves = may_reserve(queue_name, flag_name, now_us, since_us, proposal)
  return is_notified, reserves and reservation, reserved_ms, writer
end
