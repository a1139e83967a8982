#!/usr/bin/env node
/** The thread that renews leases with `maxBlockMs`. Each locker that needs it sends a port, and gets a `Keeper` behind that. */
import { parentPort } from "node:worker_threads";

import { monotonicMs } from "../../clock/machine-time.ts";
import type { LockerOptions } from "../../options/options.ts";
import { machine } from "../../locker/environment.ts";
import { Locker } from "../../locker/locker.ts";
import { Keeper } from "./keeper.ts";
import type { ToThread } from "./messages.ts";
import { setNetworkDefaults } from "./network.ts";
import type { NewNodes, Opening } from "./worker.ts";

/** The main thread's locker has the same servers, and warns and logs already. */
const environment = { ...machine, warn: () => {}, debugging: () => undefined };

parentPort?.on("message", ({ port, options, network }: Opening) => {
  setNetworkDefaults(network);
  const keeper = new Keeper(
    (observer) => new Locker({ ...options, observer }, environment),
    monotonicMs,
    (message) => port.postMessage(message),
  );
  port.on("message", (message: ToThread | NewNodes) => {
    if (message.type !== "nodes") return keeper.on(message);
    update(options, message.nodes);
    if (message.network !== undefined) setNetworkDefaults(message.network);
  });
  port.postMessage("ready");
});

/** A locker reads its nodes' options again for every connection, so a new password applies. */
function update(options: LockerOptions, nodes: readonly unknown[]): void {
  if (options.mode === "memory") return;
  const own = options.nodes ?? Object.values(options.shards).flat();
  for (const [index, node] of own.entries()) if (typeof node === "object") Object.assign(node, nodes[index]);
}
