--[[
  Lets the script write after TIME. With `lua-replicate-commands no`, Redis 5 and 6 reject such writes
  unless the script opts in to the replication of its effects.

  Kernel: mutual exclusion (S1) depends on this file, since a replica must store what its primary stored
  (spec/audit.md).

  Takes  nothing
  Gives  nothing
]]

if redis.replicate_commands then
  redis.replicate_commands()
end
