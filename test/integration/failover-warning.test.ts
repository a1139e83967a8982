/** A locker on a server that can fail over warns, unless its user has chosen a `restartGuard`. */
import { expect, test } from "vitest";

import type { LockerOptions } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { machine } from "../../src/locker/environment.ts";
import { Locker } from "../../src/locker/locker.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";

test("only a locker without a chosen guard warns of a replica, and names both choices", async () => {
  await using fleet = await startCluster(2, { args: ["--repl-diskless-sync-delay", "0"] });
  const [primary, replica] = fleet.nodes;
  const warningsOf = async (more: Partial<LockerOptions>) => {
    const messages = new Set<string>();
    const warn = (code: string, message: string) =>
      void (code === "HOLDFAST_FAILOVER" && messages.add(message));
    await using locker = new Locker({ mode: "single", nodes: [primary!.url], ...more } as LockerOptions, {
      ...machine,
      warn,
    });
    await locker.inspect("k");
    return [...messages];
  };
  expect(await warningsOf({})).toEqual([]);

  await replica!.cli("REPLICAOF", "127.0.0.1", primary!.port);
  await waitFor(async () => String(await primary!.cli("INFO", "replication")).includes("state=online"), {
    what: "the replica is online",
  });
  expect(await warningsOf({})).toEqual([
    expect.stringMatching(/restartGuard: "strict".*restartGuard: "trust"/),
  ]);
  for (const more of [{ restartGuard: "trust" }, { restartGuard: "strict" }, { readOnly: true }] as const)
    expect(await warningsOf(more)).toEqual([]);
});
