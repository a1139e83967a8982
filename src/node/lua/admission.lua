--[[
  N1 for the usual case, in which the client knows the marker. marker.lua decides all other cases.

  Kernel: S1 and S2 hang on this file, which notices a data loss (docs/audit.md).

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
  -- G11: the client allows a recent check to stand.
  if now_us <= ARGV[CALL.provenUntilUs] + 0 then
    return true
  end
  -- G1: a restart or a promotion may keep the marker, but changes the replication id.
  local replication_id = string.sub(marker, REPLID_FROM, REPLID_TO)
  return string.find(redis.call('INFO', 'replication'), replication_id, 1, true) ~= nil
end
