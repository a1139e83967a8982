/** A Redis Cluster whose locked slot gets another master: by an election, by its operator, or by a move. */
import type { Scenario } from "../definition/scenario.ts";
import { HELD, signalledAnd } from "./moments.ts";

const CLUSTER = { mode: "cluster" } as const;

export const REDIS_CLUSTER_SCENARIOS: readonly Scenario[] = [
  {
    name: "cluster-master-killed",
    title:
      "The master of a held lock dies, and a replica is elected that does not know the lock: no other client gets it before its end.",
    rows: [51],
    // The election must finish before the lock expires.
    cluster: { args: ["--cluster-node-timeout", "500"] },
    locker: { ...CLUSTER, ttlMs: 3_000 },
    work: { kind: "long-hold" },
    steps: [
      { ...HELD, fault: { do: "kill", nodes: [4] } },
      { fault: { do: "kill", nodes: [1] } },
      { fault: { do: "restart", nodes: [4] } },
      { once: { client: 1, has: "lost" }, fault: { do: "restart", nodes: [1] } },
    ],
    afterMs: 2_000,
    expect: signalledAnd({ is: "leases", afterStep: 4, atLeast: 1 }),
  },
  {
    name: "cluster-failover-by-hand",
    title: "An operator makes the replica the master of a held lock: it is silent until the lock has ended.",
    rows: [52],
    // After the failover, every client refreshes thousands of slots.
    locker: { ...CLUSTER, ttlMs: 2_000 },
    work: { kind: "long-hold" },
    steps: [{ ...HELD, afterMs: 300, fault: { do: "take the master's place", nodes: [4] } }],
    expect: signalledAnd(
      { is: "nothing granted", afterStep: 1, forMs: 1_000 },
      { is: "leases", afterStep: 1, atLeast: 1 },
    ),
  },
  {
    name: "cluster-slot-moved",
    title:
      "The slot of a held lock moves to another master, and back: each time, the new one is silent first.",
    rows: [53],
    locker: CLUSTER,
    work: { kind: "long-hold" },
    steps: [
      { ...HELD, afterMs: 300, fault: { do: "take the slot", nodes: [2] } },
      { ...HELD, fault: { do: "take the slot", nodes: [1] } },
    ],
    expect: signalledAnd(
      { is: "nothing granted", afterStep: 1, forMs: 1_000 },
      { is: "leases", afterStep: 2, atLeast: 1 },
    ),
  },
  {
    name: "cluster-master-wakes-up",
    title:
      "A master and a client sleep until a replica grants locks in the master's place, and wake up alone: the client gets no lock from its old master.",
    rows: [54],
    locker: { ...CLUSTER, ttlMs: 2_000, nodeTimeoutMs: 500 },
    work: { kind: "register", sectionMs: [600, 900], waitMs: 3_000 },
    steps: [
      { ...HELD, fault: { do: "stop", clients: [3] } },
      { fault: { do: "pause", nodes: [1] } },
      { once: { client: 2, has: "acquired" }, fault: { do: "pause", nodes: [2, 3, 4, 5, 6] } },
      { fault: { do: "continue", clients: [3] } },
      // The client's request is in the master's socket when the master wakes up: it is executed before the master hears of the election.
      { afterMs: 300, fault: { do: "resume", nodes: [1] } },
      { afterMs: 100, fault: { do: "resume", nodes: [2, 3, 4, 5, 6] } },
      { once: { client: 3, has: "acquired" }, fault: { do: "resume", nodes: [1] } },
    ],
    expect: {},
  },
];
