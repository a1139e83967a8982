-- N1 to N4 for a marker that the client knows: the call has all that parsing it would give (`knownNode`).
-- Otherwise is_admitted stays nil, and marker.lua decides.
local is_admitted, floor, votes_from, is_ttl_noted, usual_end
if opcodes == PLAIN_ACQUIRE or match(opcodes, LOCKING_OPS) then
  usual_end = string.format(' %.0f ', now_ms + args[CALL.ttlMs])
  if values[1] == args[CALL.marker] and (now <= args[CALL.provenUntilUs] + 0 -- G11, G1
    or string.find(redis.call('INFO', 'replication'), string.sub(values[1], REPLID_FROM, REPLID_TO), 1, true)) then
    is_admitted, floor, votes_from, is_ttl_noted = true, args[CALL.floor] + 0, args[CALL.votesFromUs] + 0, true
  end
end
