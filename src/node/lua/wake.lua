-- Q3: notifies the first waiter that still listens, or all readers at the front of the queue (J5).
-- Returns whether a waiter was notified, and its name if it is a writer.
local function wake(lock_key, queue, only_readers)
  local notified, dead = false, 0
  while dead < DEAD_WAITERS_MAX do
    if notified or only_readers then
      local since = redis.pcall('ZRANGE', queue, 0, 0, 'WITHSCORES')[2]
      if not since or since % 2 == 0 then return notified end
    end
    local head = redis.pcall('ZPOPMIN', queue)
    if not head[1] then return notified end
    local heard = redis.pcall('PUBLISH', NOTICE_CHANNEL .. head[1], lock_key)
    if type(heard) ~= 'number' or heard == 0 then dead = dead + 1
    elseif head[2] % 2 == 0 then return true, head[1]
    else notified = true end
  end
  return notified
end
