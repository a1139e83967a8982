-- G1: whether an incarnation survived a change of the server's replication id.

-- Counts of the commands that change the server's role, and of resets of these counts; empty if unknown.
-- In a cluster, also the elections. Redis 6.2 counts all CONFIG subcommands as one, and all CLUSTER subcommands,
-- but a reset leaves its count of election messages alone.
local function history_of(server)
  local is_cluster = string.find(server, '_mode:cluster', 1, true)
  if not is_cluster and not string.find(server, '_mode:standalone', 1, true) then return '' end
  local stats, calls = redis.call('INFO', 'commandstats'), {}
  if not string.find(stats, 'cmdstat_info:', 1, true) then return '' end
  for i, name in ipairs(is_cluster and {'cluster|failover', 'cluster|replicate', 'cluster|reset'} or {'replicaof', 'slaveof', 'failover'}) do
    calls[i] = string.match(stats, 'cmdstat_' .. name .. ':calls=(%d+)') or '0'
  end
  calls[4] = string.match(stats, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)') or not is_cluster and string.match(stats, 'cmdstat_config:(calls=%d+,usec=%d+)') or '-'
  if is_cluster then
    local bus = redis.pcall('CLUSTER', 'INFO')
    if type(bus) ~= 'string' or not string.find(bus, 'cluster_stats_messages_sent:', 1, true) then return '' end
    calls[5] = string.match(bus, 'auth%-req_sent:(%d+)') or '0'
  end
  return table.concat(calls, '/')
end
local function is_same_incarnation(inc, history, server, replication, history_now)
  return string.sub(inc, 1, 40) == string.match(server, 'run_id:(%x+)')
    and string.find(replication, 'role:master', 1, true)
    and string.find(replication, 'master_replid2:' .. NO_REPLID, 1, true)
    and history_now ~= '' and history_now == history
end
-- include fields.lua
