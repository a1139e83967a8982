/** Events that every quorum has, on three servers with append-only files. */
import { createLocker } from "../../../src/index.ts";
import type { Site } from "../compare/site.ts";
import { startCluster } from "../servers/cluster.ts";
import type { Operation } from "./load.ts";
import * as users from "../servers/users.ts";

/** How long a server is down in an upgrade, as a pod is. */
const UPGRADE_MS = 2_000;
/** From one server's start to the next one's stop, if nobody waits for its vote. */
const UNPACED_MS = 2_000;
/** Longer than a TTL, so that every lease needs an extension meanwhile. */
const OUTAGE_MS = 12_000;
const SLOW_MS = 300;
const POLL_MS = 100;

const QUORUM = {
  isQuorum: true,
  failover: undefined,
  start: (size) => startCluster(size, { config: users.usersWith(users.SERVER_PERMISSIONS), aof: true }),
} satisfies Partial<Operation>;

export const QUORUM_OPERATIONS: readonly Operation[] = [
  {
    name: "paced-restart",
    title: "Each server of a quorum is killed and starts empty, the next once all vote again.",
    ...QUORUM,
    operate: (site) => paced(site, (node) => site.inflict({ do: "restart empty", nodes: [node] })),
  },
  {
    name: "upgrade",
    title: `Each server of a quorum is down for ${UPGRADE_MS / 1_000} s and keeps its data, the next once all vote again.`,
    ...QUORUM,
    operate: (site) =>
      paced(site, async (node) => {
        await site.inflict({ do: "kill", nodes: [node] });
        await site.sleep(UPGRADE_MS);
        await site.inflict({ do: "restart", nodes: [node] });
      }),
  },
  {
    name: "unpaced-restart",
    title: `The servers of a quorum are killed and start empty, ${UNPACED_MS / 1_000} s apart.`,
    ...QUORUM,
    replacesServer: true,
    async operate(site) {
      for (const node of site.nodes) {
        if (node > 1) await site.sleep(UNPACED_MS);
        await site.inflict({ do: "restart empty", nodes: [node] });
      }
    },
  },
  {
    name: "restart-at-once",
    title: "All servers of a quorum are killed at once, and start from their append-only files.",
    ...QUORUM,
    replacesServer: true,
    operate: (site) => site.inflict({ do: "restart", nodes: site.nodes }),
  },
  {
    name: "replacement",
    title: `A server of a quorum dies, and ${OUTAGE_MS / 1_000} s later a new one takes its address.`,
    ...QUORUM,
    async operate(site) {
      await site.inflict({ do: "kill", nodes: [1] });
      await site.sleep(OUTAGE_MS);
      await site.inflict({ do: "replace by another server", nodes: [1] });
    },
  },
  {
    name: "lost-server",
    title: "A server of a quorum stops replying for good, and its connections stay open.",
    ...QUORUM,
    operate: (site) => site.inflict({ do: "pause", nodes: [1] }),
  },
  {
    name: "slow-server",
    title: `The way to one server of a quorum takes ${SLOW_MS} ms longer.`,
    ...QUORUM,
    operate: (site) => site.inflict({ do: "delay", nodes: [1], ms: SLOW_MS }),
  },
];

/** Every library gets the same pace: that of a holdfast client with default options, about one TTL for each server. */
async function paced(site: Site, restart: (node: number) => Promise<unknown>): Promise<void> {
  const login = `${users.RESTRICTED_USER}:${users.PASSWORD}`;
  const nodes = site.world.servers.map(({ port }) => `redis://${login}@127.0.0.1:${port}`);
  for (const node of site.nodes) {
    await restart(node);
    await using locker = createLocker({ mode: "quorum", nodes, restartGuard: "strict" });
    while (locker.nodes().some(({ state }) => state !== "admitted")) await site.sleep(POLL_MS);
  }
}
