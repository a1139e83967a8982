/** Re-exports the fault injection for real servers, networks, clocks and processes. */
export * from "../../src/lab/chaos/servers/cluster.ts";
export * from "../../src/lab/chaos/servers/commands.ts";
export * from "../../src/lab/chaos/servers/node-clock.ts";
export * from "../../src/lab/chaos/machine/processes.ts";
export * from "../../src/lab/chaos/network/proxy.ts";
export * from "../../src/lab/chaos/servers/redis-binary.ts";
export * from "../../src/lab/chaos/servers/server-node.ts";
export * from "../../src/lab/chaos/machine/wait-for.ts";
