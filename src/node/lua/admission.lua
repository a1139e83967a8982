--[[
  Checks the incarnation in the usual case, in which the client knows the marker (N1). marker.lua decides all
  other cases.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss
  (spec/audit.md).

  Takes  ARGV of vote.lua
  Gives  is_current_marker
]]

--[[
  Input   the node's marker, or false; the node's time
  Output  whether the client has exactly this marker, and the incarnation that it describes continues
]]
local function is_current_marker(marker, now_us)
  if marker ~= ARGV[CALL.marker] then
    return false
  end
  -- The client allows a recent check to stand (G11).
  if now_us <= ARGV[CALL.provenUntilUs] + 0 then
    return true
  end
  -- A restart or a promotion may keep the marker, but changes the replication id (G1).
  local replication_id = string.sub(marker, REPLID_FROM, REPLID_TO)
  return string.find(redis.call('INFO', 'replication'), replication_id, 1, true) ~= nil
end
