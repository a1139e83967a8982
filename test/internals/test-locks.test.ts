/** The owner by which `init` knows the locks of the command line's checks (G16). */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { TEST_LOCK_OWNER } from "../../src/node/client-name.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { initialize, startServers, untilOnAllNodes } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

async function fleetOf(mode: "single" | "quorum" | "cluster", size: number) {
  const servers = await startServers(mode, size);
  cleanUp(() => servers.stop());
  const open = (ttlMs = 600_000, nodes = servers.urls): Locker => {
    const locker = createLocker({
      mode: mode as "quorum",
      nodes,
      restartGuard: "strict",
      ttlMs,
      nodeTimeoutMs: ttlMs / 2,
    });
    cleanUp(() => locker.close({ withinMs: 0 }));
    return locker;
  };
  const nodes = servers.nodes.slice(0, size) as [ServerNode, ...ServerNode[]];
  return { servers, nodes, open, flags: ["--mode", mode, "--nodes", servers.urls.join(",")] };
}

const isDeclared = async (node: ServerNode) =>
  String(await node.cli("GET", "holdfast:node")).includes("|init|");

test.each([
  [[TEST_LOCK_OWNER], true],
  [[TEST_LOCK_OWNER, "doctor"], false],
  [[`${TEST_LOCK_OWNER}2`, TEST_LOCK_OWNER], false],
])(
  "a test lock is no sign of use, and hides none: after locks of %j, init declares: %s (G16)",
  async (owners, declares) => {
    const { servers, nodes, open, flags } = await fleetOf("quorum", 3);
    const operator = open();
    await initialize(operator);
    await operator.close();
    for (const [index, owner] of owners.entries()) {
      const terms = { mode: "quorum", nodes: servers.urls, ttlMs: 600_000, nodeTimeoutMs: 300_000 } as const;
      await using locker = createLocker({ ...terms, owner });
      await locker.using(`job${index}`, () => untilOnAllNodes(servers, `job${index}`));
    }
    await nodes[0].restartEmpty();
    expect((await runCli(["init", "--yes", ...flags])).code).toBe(0);
    expect(await isDeclared(nodes[0])).toBe(declares);
  },
);
