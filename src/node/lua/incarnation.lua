--[[
  Whether an incarnation survived a change of the server's replication id (G1). It does if a replica or a
  backup caused the change, and doesn't after a restart or a promotion.

  Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, which notices a data loss
  (spec/audit.md).

  Takes  nothing
  Gives  read_history, has_stayed_primary
]]

--[[
  Counts the commands that change the server's role, and the resets of these counts. In a cluster, it also
  counts elections.

  Input   the text of INFO server
  Output  the counts as one text, which stays the same while none of that happens; '' if they are unknown
]]
local function read_history(server_info)
  local is_cluster = string.find(server_info, '_mode:cluster')
  if not is_cluster and not string.find(server_info, '_mode:standalone') then
    return ''
  end
  local stats = redis.call('INFO', 'commandstats')
  if not string.find(stats, 'cmdstat_info:') then
    return ''
  end

  local commands = { 'replicaof', 'slaveof', 'failover' }
  if is_cluster then
    commands = { 'cluster|failover', 'cluster|replicate', 'cluster|reset' }
  end
  local counts = {}
  for _, command in ipairs(commands) do
    counts[#counts + 1] = string.match(stats, 'cmdstat_' .. command .. ':calls=(%d+)') or '0'
  end

  -- Redis 6.2 counts all CONFIG subcommands as one, so any of them is taken for a reset. In a cluster it
  -- does the same with CLUSTER, but a reset leaves its count of election messages alone.
  local resets = string.match(stats, 'cmdstat_config|resetstat:(calls=%d+,usec=%d+)')
  if not resets and not is_cluster then
    resets = string.match(stats, 'cmdstat_config:(calls=%d+,usec=%d+)')
  end
  counts[#counts + 1] = resets or '-'

  if is_cluster then
    local cluster_info = redis.pcall('CLUSTER', 'INFO')
    if type(cluster_info) ~= 'string' or not string.find(cluster_info, 'cluster_stats_messages_sent:') then
      return ''
    end
    counts[#counts + 1] = string.match(cluster_info, 'auth%-req_sent:(%d+)') or '0'
  end
  return table.concat(counts, '/')
end

--[[
  Input   the marker's incarnation, which begins with the run id, and its history;
          the texts of INFO server and INFO replication; the history now
  Output  whether the server is the same process, and has been a primary all along
]]
local function has_stayed_primary(incarnation, old_history, server_info, replication_info, history)
  local is_same_process = string.sub(incarnation, 1, ID_LENGTH) == string.match(server_info, 'run_id:(%x+)')
  local is_primary = string.find(replication_info, 'role:master')
  local was_promoted = not string.find(replication_info, 'master_replid2:' .. NO_REPLID)
  return is_same_process and is_primary and not was_promoted and history ~= '' and history == old_history
end
