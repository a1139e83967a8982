/** Re-exports the fault injection for real servers, networks, clocks and processes. */
export * from "../../lab/chaos/servers/cluster.ts";
export * from "../../lab/chaos/servers/commands.ts";
export * from "../../lab/chaos/servers/node-clock.ts";
export * from "../../lab/chaos/machine/processes.ts";
export * from "../../lab/chaos/network/proxy.ts";
export * from "../../lab/chaos/servers/redis-binary.ts";
export * from "../../lab/chaos/servers/server-node.ts";
export * from "../../lab/chaos/machine/wait-for.ts";
