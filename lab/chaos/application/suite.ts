/**
 * The built-in scenarios for an application. They keep its TTL, since a shorter one would change the program. With a longer TTL they have
 * fewer and shorter faults, to fit into the time limit. Faults of the holder come first: they find the most mistakes.
 */
import { REDIS_CLUSTER_SIZE } from "../definition/cast.ts";
import { noLockFault } from "../definition/faults.ts";
import type { Fault, Scenario, Step } from "../definition/scenario.ts";
import { type Setting, TOPOLOGIES, type Topology } from "./topology.ts";

export type Plan = Pick<Scenario, "name" | "title" | "steps" | "afterMs"> & Partial<Pick<Scenario, "expect">>;

/** Under `trust`, the manual allows two holders after an empty restart. The runner drops this if the code used another guard. */
export const TRUSTED_SERVERS = 'its servers keep their data (restartGuard "trust")';

const CAUGHT = { once: { holds: "any client" } } as const;
const HOLDER = { clients: [] } as const;
/** With the clean-up and the report, five minutes. Above this time limit, faults last longer in proportion. */
export const SUITE_MS = 290_000;
export const NO_LOCK = "no-lock";
/** Long enough for the default TTL of 10 s. */
const OUTAGE = { untilExpiry: true, forMs: 15_000 } as const;
/** Outlasts a client's mandate for the old primary, so later locks come from the new one. */
const SWITCHED = { afterMs: 3_000 } as const;

/** Each repetition hits the holder at a different point of its work. One server has no slow failovers, which leaves more time for these. */
function holderFaults(topology: Topology): Plan[] {
  const repeat = { times: 6, withinMs: topology === "single" ? 80_000 : 52_000 };
  const repeated = { ...CAUGHT, untilExpiry: true, repeat };
  return [
    {
      name: "holder-killed",
      title: "A copy is killed while it holds a lock, and is restarted when the lock has expired.",
      steps: [{ ...repeated, fault: { do: "kill a client", ...HOLDER } }],
    },
    {
      name: "holder-paused",
      title: "A copy is paused while it holds a lock, and goes on after the lock has expired.",
      steps: [{ ...repeated, fault: { do: "stop", ...HOLDER } }],
    },
  ];
}

function networkFaults(nodes: readonly number[]): Plan[] {
  return [
    {
      name: "holder-cut-off",
      title: "A copy loses its servers while it holds a lock, until the lock has expired.",
      steps: [{ ...CAUGHT, ...OUTAGE, fault: { do: "cut", nodes, ...HOLDER } }],
    },
    {
      name: "bad-network",
      title: "The network is slow, then resets connections, then loses replies.",
      steps: [
        { ...CAUGHT, fault: { do: "delay", nodes, ms: 30, jitterMs: 100 }, forMs: 1_500 },
        { afterMs: 2_000, fault: { do: "reset connections", nodes } },
        { afterMs: 500, fault: { do: "drop replies", nodes }, forMs: 700 },
      ],
    },
  ];
}

/** The holder is paused during the faults, and resumes early enough that its lease may still be valid. */
function whileHolderIsPaused(...faults: readonly Fault[]): Step[] {
  return [
    { ...CAUGHT, fault: { do: "stop", ...HOLDER } },
    ...faults.map((fault) => ({ fault })),
    { afterMs: 1_500, fault: { do: "continue", ...HOLDER } },
  ];
}

function serverFaults(nodes: readonly number[]): Plan[] {
  const majority = nodes.slice(0, (nodes.length >> 1) + 1);
  const minority = nodes.slice(majority.length);
  const [who, s] = nodes.length === 1 ? ["The server", "s"] : ["Most servers", ""];
  const killed: Plan = {
    name: "minority-killed",
    title: "A minority of the servers dies while a lock is held, and returns empty.",
    steps: [{ ...CAUGHT, fault: { do: "kill", nodes: minority }, forMs: 2_000 }],
  };
  return [
    ...(minority.length > 0 ? [killed] : []),
    {
      name: "servers-paused",
      title: `${who} hang${s} while a lock is held, until the lock has expired.`,
      steps: [{ ...CAUGHT, ...OUTAGE, fault: { do: "pause", nodes: majority } }],
    },
    {
      name: "servers-restart-empty",
      title: `${who} restart${s} without data while a lock is held.`,
      steps: whileHolderIsPaused({ do: "restart empty", nodes: majority }),
      expect: { breaks: TRUSTED_SERVERS },
    },
  ];
}

function failovers({ topology, waitReplicas }: Servers): Plan[] {
  const promote: Fault = { do: "become the primary", nodes: [2] };
  // The replica is emptied: a lagging one could still have an earlier lock on the key, and refuse the second holder.
  const unreplicated: Fault[] = [
    { do: "isolate", nodes: [1] },
    { do: "restart empty", nodes: [2] },
  ];
  // With waitReplicas, an isolated primary grants nothing, and a new one needs the old one as its replica.
  const rejoin = (repair: Fault["do"] | undefined): Step[] => {
    const repairs = repair === undefined ? [] : [repair];
    const faults = [...repairs, "become a replica"].map((name) => ({ do: name, nodes: [1] }) as Fault);
    return waitReplicas === 0 ? [] : faults.map((fault) => ({ afterMs: 1_000, fault }));
  };
  const reconnect: Fault[] = topology === "address" ? [{ do: "reset connections", nodes: [1] }] : [];
  const replaced: Step =
    topology === "address"
      ? { fault: promote }
      : { once: { primary: 2 }, fault: { do: "restart", nodes: [1] } };
  return [
    {
      name: "failover-loses-a-lock",
      title: "A replica that lacks a held lock becomes the primary.",
      steps: [
        ...whileHolderIsPaused(...(waitReplicas === 0 ? unreplicated : []), promote, ...reconnect),
        ...rejoin(undefined),
      ],
      ...SWITCHED,
    },
    {
      name: "planned-failover",
      title: "The old primary still accepts writes after a failover, and one copy is restarted.",
      steps: [
        { ...CAUGHT, fault: promote },
        { fault: { do: "kill a client", clients: [1] }, forMs: 1 },
        ...rejoin(undefined),
      ],
      ...SWITCHED,
    },
    {
      name: "primary-killed",
      title: "The primary dies while a lock is held, and its replica takes over.",
      steps: [{ ...CAUGHT, fault: { do: "kill", nodes: [1] } }, replaced, ...rejoin("restart")],
      ...SWITCHED,
    },
  ];
}

/** Node 1 is the primary of the held lock, and node 4 its replica. */
const CLUSTER_FAULTS: readonly Plan[] = [
  {
    name: "failover-loses-a-lock",
    title: "A replica that lacks a held lock is elected as its primary.",
    steps: [
      { ...CAUGHT, fault: { do: "stop", ...HOLDER } },
      { fault: { do: "kill", nodes: [4] } },
      { fault: { do: "kill", nodes: [1] } },
      { fault: { do: "restart", nodes: [4] } },
      { once: { primary: 4 }, afterMs: 2_000, fault: { do: "continue", ...HOLDER } },
    ],
    ...SWITCHED,
  },
  {
    name: "planned-failover",
    title: "Every replica of the cluster takes the place of its primary.",
    steps: whileHolderIsPaused(
      ...[4, 5, 6].map((node): Fault => ({ do: "take the master's place", nodes: [node] })),
    ),
    ...SWITCHED,
  },
  {
    name: "primary-killed",
    title: "The primary of a held lock dies, and its replica is elected.",
    steps: [{ ...CAUGHT, fault: { do: "kill", nodes: [1] }, forMs: 4_000 }],
    ...SWITCHED,
  },
];

/**
 * Comes last, since it takes as long as the program waits. `wired`: the nodes that clients dial. No wait outlasts missing permissions, but
 * a program may give up for good on them, so they are only for calls that the outage did not end.
 */
function noLock(nodes: readonly number[], wired: readonly number[]): Plan {
  return {
    name: NO_LOCK,
    title:
      "The program gets no lock until its calls fail: first a stranger holds its keys, then the servers are unreachable.",
    steps: [
      {
        ...CAUGHT,
        fault: noLockFault("take the keys", nodes),
        forMs: 12_000,
        untilFailure: { withinMs: 70_000 },
      },
      {
        afterMs: 2_500,
        fault: { do: "refuse connections", nodes: wired },
        forMs: 15_000,
        untilFailure: { withinMs: 35_000, otherwise: noLockFault("forbid writes", nodes) },
      },
    ],
  };
}

/** The topologies whose suite has this scenario. */
export function topologiesWith(name: string): Topology[] {
  return TOPOLOGIES.filter((topology) => {
    const cluster = { nodes: topology === "quorum" ? 3 : 1 };
    return suiteFor({ topology, cluster, waitReplicas: 0 }).some((plan) => plan.name === name);
  });
}

type Servers = Pick<Setting, "topology" | "cluster" | "waitReplicas">;

export function suiteFor(setting: Servers, timeLimitMs: number = SUITE_MS): Plan[] {
  const size = setting.topology === "cluster" ? REDIS_CLUSTER_SIZE : (setting.cluster.nodes ?? 1);
  const nodes = Array.from({ length: size }, (_, index) => index + 1);
  const others: Readonly<Record<Topology, () => readonly Plan[]>> = {
    single: () => [...networkFaults(nodes), ...serverFaults(nodes)],
    quorum: () => [...networkFaults(nodes), ...serverFaults(nodes)],
    sentinel: () => [...failovers(setting), ...networkFaults(nodes)],
    address: () => [...failovers(setting), ...networkFaults([1])],
    cluster: () => [...CLUSTER_FAULTS, ...networkFaults(nodes)],
  };
  const factor = Math.max(1, timeLimitMs / SUITE_MS);
  const last = noLock(nodes, setting.topology === "address" ? [1] : nodes);
  return [...holderFaults(setting.topology), ...others[setting.topology](), last].map((plan) => ({
    ...plan,
    steps: plan.steps.map((step) => withMoreTime(step, factor)),
  }));
}

/** A higher time limit lets more faults wait for the expiry of a long lock, or the end of a long wait. */
function withMoreTime(step: Step, factor: number): Step {
  const { untilExpiry, untilFailure, forMs, repeat } = step;
  if (untilFailure !== undefined)
    return {
      ...step,
      untilFailure: { ...untilFailure, withinMs: Math.round(untilFailure.withinMs * factor) },
    };
  if (untilExpiry !== true) return step;
  return {
    ...step,
    ...(forMs !== undefined && { forMs: Math.round(forMs * factor) }),
    ...(repeat !== undefined && { repeat: { ...repeat, withinMs: Math.round(repeat.withinMs * factor) } }),
  };
}
