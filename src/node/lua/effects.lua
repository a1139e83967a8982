-- With `lua-replicate-commands no`, Redis 5 and 6 reject writes after TIME unless the script opts in.
if redis.replicate_commands then redis.replicate_commands() end
