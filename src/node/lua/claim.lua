--[[
  A waiter's claim, and the reservation that it leads to (Q9). format/claims.ts describes both formats.

  Kernel: mutual exclusion (S1) depends on this file only in that a reservation must differ from every lock
  (spec/audit.md).

  Takes  nothing
  Gives  reservation_for
]]

--[[
  Input   a waiter; its score in a queue
  Output  the value that reserves a key for it, and that value's Redis expiry in ms.
          Nothing if the waiter has no claim.
]]
local function reservation_for(waiter, score)
  local steps = math.floor(score % CLAIM_MODULUS / 2)
  if steps > 0 then
    return waiter .. string.format('%.0f', score + 0), string.format('%.0f', steps * CLAIM_STEP_MS)
  end
end
