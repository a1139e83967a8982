/** Events that every team has, on servers as the manual sets them up. benchmarks/results.md#routine-operations has the results. */
import type { Site } from "../compare/site.ts";
import { startCluster } from "../servers/cluster.ts";
import { type ReplicaSet, startReplicaSet } from "../servers/replica-set.ts";
import type { SentinelPlan, Sentinels } from "../servers/sentinels.ts";
import type { ChaosNode } from "../servers/server-node.ts";
import * as users from "../servers/users.ts";
import { IDLE, type Operation } from "./load.ts";
import { QUORUM_OPERATIONS } from "./quorum-operations.ts";

/** The value in the example of Redis's Sentinel manual. Its default is 30 s. */
export const DOWN_AFTER_MS = 5_000;
/** How long an old primary accepts writes after the address has left it. */
const DEMOTION_MS = 5_000;
/** Between two steps of an operator. */
const STEP_MS = 2_000;
/** Longer than a TTL, so that every lease needs an extension meanwhile. */
const FULL_MS = 12_000;
const IDLE_TIMEOUT_S = 3;

const USERS = users.usersWith(users.SERVER_PERMISSIONS);

type Servers = Pick<Operation, "failover" | "start">;

/** `config`: more lines for servers and Sentinels alike. */
export function behindSentinels({ config = [], ...plan }: SentinelPlan = {}): Servers {
  const ofSentinels = [...users.usersWith(users.SENTINEL_PERMISSIONS), ...config];
  const whole = { ...plan, downAfterMs: DOWN_AFTER_MS, config: ofSentinels };
  return {
    failover: "sentinel",
    start: (size) => startReplicaSet(size, { config: [...USERS, ...config] }, true, whole),
  };
}

export function independent(aof: boolean): Servers {
  return { failover: undefined, start: (size) => startCluster(size, { config: USERS, aof }) };
}

const BEHIND_AN_ADDRESS: Servers = {
  failover: "address",
  start: (size) => startReplicaSet(size, { config: USERS }, false),
};

export const OPERATIONS: readonly Operation[] = [
  ...QUORUM_OPERATIONS,
  {
    name: "no-operation",
    title: "Nothing happens, as a control.",
    ...behindSentinels(),
    operate: () => Promise.resolve(),
  },
  {
    name: "planned-failover",
    title: "An operator orders SENTINEL FAILOVER.",
    ...behindSentinels(),
    replacesServer: true,
    operate: (site) => site.inflict({ do: "become the primary", nodes: [2] }),
  },
  {
    name: "crashed-primary",
    title: "The primary is killed, and the Sentinels promote its replica.",
    ...behindSentinels(),
    replacesServer: true,
    outlastsLease: true,
    async operate(site) {
      await site.inflict({ do: "kill", nodes: [1] });
      await site.world.untilPrimary(2);
    },
  },
  {
    name: "moving-address",
    title: `The address moves to the promoted replica, and the old primary is demoted ${DEMOTION_MS / 1_000} s later.`,
    ...BEHIND_AN_ADDRESS,
    replacesServer: true,
    outlastsLease: true,
    async operate(site) {
      await site.inflict({ do: "become the primary", nodes: [2] });
      await site.sleep(DEMOTION_MS);
      await site.inflict({ do: "become a replica", nodes: [1] });
    },
  },
  {
    name: "restart",
    title: "The only server is killed, and starts again from its append-only file.",
    ...independent(true),
    replacesServer: true,
    operate: (site) => site.inflict({ do: "restart", nodes: [1] }),
  },
  {
    name: "sentinels-replaced",
    title:
      "All three Sentinels are replaced one by one, behind the one address that the clients list, and then reset.",
    ...behindSentinels({ hasService: true }),
    async operate(site) {
      const sentinels = sentinelsOf(site);
      for (const old of sentinels.nodes) {
        const primary = await replicaSetOf(site).primary();
        await step(site, "add a Sentinel", () => sentinels.add(primary));
        await step(site, "remove a Sentinel", () => sentinels.remove(old));
      }
      await step(site, "reset the Sentinels", () => sentinels.reset());
    },
  },
  {
    name: "sentinels-added",
    title: "Two Sentinels join the three that the clients list.",
    ...behindSentinels(),
    async operate(site) {
      const primary = await replicaSetOf(site).primary();
      const add = () => step(site, "add a Sentinel", () => sentinelsOf(site).add(primary));
      await add().then(add);
    },
  },
  {
    name: "sentinels-removed",
    title: "Two of the five Sentinels that the clients list are stopped, and the others are reset.",
    ...behindSentinels({ size: 5 }),
    async operate(site) {
      const sentinels = sentinelsOf(site);
      for (const old of sentinels.nodes.slice(0, 2))
        await step(site, "remove a Sentinel", () => sentinels.remove(old));
      await step(site, "reset the Sentinels", () => sentinels.reset());
    },
  },
  {
    name: "sentinels-reset",
    title: "An operator orders SENTINEL RESET on each Sentinel in turn.",
    ...behindSentinels(),
    operate: (site) => step(site, "reset the Sentinels", () => sentinelsOf(site).reset()),
  },
  {
    name: "rotated-password",
    title: "The servers behind an address get a new password, and the running processes keep the old one.",
    ...BEHIND_AN_ADDRESS,
    refusesNewProcesses: true,
    async operate(site) {
      site.mark("rotate the password", "n1+n2");
      for (const node of replicaSetOf(site).nodes)
        for (const user of [users.RESTRICTED_USER, users.UNRESTRICTED_USER])
          await node.cli("ACL", "SETUSER", user, "resetpass", ">rotated");
    },
  },
  {
    name: "maxclients",
    title: `The primary behind an address takes no new connection for ${FULL_MS / 1_000} s.`,
    ...BEHIND_AN_ADDRESS,
    refusesNewProcesses: true,
    async operate(site) {
      site.mark("reach maxclients", "n1");
      await whileFull(await replicaSetOf(site).primary(), () => site.sleep(FULL_MS));
    },
  },
  {
    name: "idle-timeout",
    title: `Servers and Sentinels close every connection that is idle for ${IDLE_TIMEOUT_S} s.`,
    ...behindSentinels({ config: [`timeout ${IDLE_TIMEOUT_S}`] }),
    operate: (site) => site.sleep(2 * IDLE_TIMEOUT_S * 1_000),
  },
  {
    name: "idle-dropped",
    title: "A NAT drops the connections of the idle process, and tells neither end.",
    ...BEHIND_AN_ADDRESS,
    operate(site) {
      site.mark("drop idle connections", `c${IDLE}`);
      for (const proxy of site.proxies(IDLE)) proxy.forget();
      return Promise.resolve();
    },
  },
];

async function step(site: Site, words: string, act: () => Promise<unknown>): Promise<void> {
  site.mark(words, "Sentinels");
  await act();
  await site.sleep(STEP_MS);
}

/** Keeps its own connection open, to raise the limit again. */
function whileFull(node: ChaosNode, wait: () => Promise<void>): Promise<void> {
  return node.connected(async (redis) => {
    const [, limit = ""] = (await redis.call("CONFIG", "GET", "maxclients")) as string[];
    await redis.config("SET", "maxclients", 1);
    await wait();
    await redis.config("SET", "maxclients", limit);
  }, 5 * FULL_MS);
}

function replicaSetOf({ world: { replicaSet } }: Site): ReplicaSet {
  if (replicaSet === undefined) throw new Error("this operation needs replicas");
  return replicaSet;
}

function sentinelsOf(site: Site): Sentinels {
  const { sentinels } = replicaSetOf(site);
  if (sentinels === undefined) throw new Error("this operation needs Sentinels");
  return sentinels;
}
