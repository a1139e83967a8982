/** One primary with replicas, behind Sentinels or behind an address that moves. The old primary accepts writes for as long as it can. */
import type { Fault, Outcome, Scenario, Step, Work } from "../definition/scenario.ts";
import { HELD } from "./moments.ts";

const TTL_MS = 2_000;
/** The quarantine of a new primary, which includes the mandate of 2 s, 3 s for clients to find it, and 2 s more for their mandate for the old one to end. */
const BACK_MS = 4_200 + 3_000 + 2_000;

type Setting = Pick<Scenario, "rows" | "cluster" | "locker" | "work">;

/** Client 1 keeps extending its lock, and the others ask for it. */
const KEEPING: Work = { kind: "long-hold" };
/** Many short leases, so that fences of both primaries meet. */
const TAKING_TURNS: Work = { kind: "register", sectionMs: [20, 80], restMs: [10, 40], waitMs: 1_000 };

function behind(failover: "sentinel" | "address", replicas: number, work: Work = KEEPING): Setting {
  const isAddress = failover === "address";
  return {
    rows: [isAddress ? 56 : 55],
    cluster: { failover, nodes: 1 + replicas },
    locker: { mode: "single", restartGuard: "strict", ttlMs: TTL_MS, ...(isAddress && { addressMoveMs: 0 }) },
    work,
  };
}

function promote(node: number): Fault {
  return { do: "become the primary", nodes: [node] };
}

/** A new process finds the new primary, whatever the connections of the others do. */
function newcomer(primary: number): Step {
  return { once: { primary }, fault: { do: "kill a client", clients: [2] }, forMs: 1 };
}

/** Long enough for the event and the mandate of 2 s, between two extensions on a busy machine. */
const OUTLIVING_TTL_MS = 12_000;

/** Client 1 keeps its lease for a whole TTL after the last step, so the next server has extended it. */
function outlives(setting: Setting): Omit<Scenario, "name" | "title" | "steps"> {
  const locker = { ...setting.locker, ttlMs: OUTLIVING_TTL_MS };
  return { ...setting, locker, afterMs: OUTLIVING_TTL_MS, expect: { outcomes: [{ is: "kept", client: 1 }] } };
}

/** Locks come back after this step. The work goes on for long enough that an old holder would meet a new one. */
function backAfter(afterStep: number, ...others: Outcome[]): Pick<Scenario, "afterMs" | "expect"> {
  const back: Outcome = { is: "leases", atLeast: 1, afterStep, withinMs: BACK_MS };
  return { afterMs: 3 * TTL_MS, expect: { outcomes: [back, ...others] } };
}

const PLANNED: readonly Step[] = [{ ...HELD, afterMs: 500, fault: promote(2) }, newcomer(2)];
const ISOLATED: readonly Step[] = [{ ...HELD, fault: { do: "isolate", nodes: [1] } }, newcomer(2)];
/** Node 1 has been a primary all along, so nothing on it shows that another server has granted locks. */
const BACK_AT_ONCE: readonly Step[] = [...PLANNED, { ...HELD, fault: promote(1) }];
const BACK_AS_REPLICA: readonly Step[] = [
  ...PLANNED,
  { ...HELD, fault: { do: "become a replica", nodes: [1] } },
  { fault: promote(1) },
  newcomer(1),
];
/** Client 1 holds the lock on the stand-in, and can't tell the old primary of it. */
const RETURNS_UNSEEN: readonly Step[] = [
  { ...HELD, fault: { do: "stop", clients: [2] } },
  { fault: { do: "kill a client", clients: [3] } },
  { afterMs: 500, fault: promote(2) },
  { ...HELD, fault: { do: "refuse connections", nodes: [1], clients: [1] } },
  { fault: promote(1) },
  { fault: { do: "continue", clients: [2] } },
  { fault: { do: "start anew", clients: [3] } },
];
/** As the first pod of a StatefulSet does. Client 1 starts on a server that shows no replication, and client 2 on the new primary. */
const RESTARTS_IN_THE_MOVE: readonly Step[] = [
  { ...HELD, fault: { do: "kill", nodes: [1] } },
  { fault: { do: "promote", nodes: [2] } },
  { fault: { do: "restart empty", nodes: [1] } },
  { fault: { do: "kill a client", clients: [1] }, forMs: 1 },
  { ...HELD, fault: promote(2) },
  newcomer(2),
];
const WAKES_UP: Step = { ...HELD, fault: { do: "resume", nodes: [1] } };

export const FAILOVER_SCENARIOS: readonly Scenario[] = [
  {
    name: "sentinel-planned-failover",
    title:
      "An operator orders a failover while a holder extends its lock on the old primary: the lock ends before the new primary grants it.",
    ...behind("sentinel", 1),
    steps: PLANNED,
    ...backAfter(2),
  },
  {
    name: "sentinel-failover-under-load",
    title: "An operator orders a failover while clients take turns: fences keep growing.",
    ...behind("sentinel", 2, TAKING_TURNS),
    steps: PLANNED,
    ...backAfter(2),
  },
  {
    name: "sentinel-primary-killed",
    title:
      "The primary dies, and the Sentinels promote its only replica: locks come back without an operator.",
    ...behind("sentinel", 1),
    steps: [{ ...HELD, fault: { do: "kill", nodes: [1] } }, newcomer(2)],
    ...backAfter(2),
  },
  {
    name: "sentinel-primary-paused",
    title: "The primary sleeps until its successor grants locks, and wakes up as a primary: it grants none.",
    ...behind("sentinel", 2),
    steps: [{ ...HELD, fault: { do: "pause", nodes: [1] } }, newcomer(2), WAKES_UP],
    ...backAfter(2),
    afterMs: TTL_MS,
  },
  {
    name: "sentinel-primary-isolated",
    title:
      "The primary is cut off from the Sentinels, but not from a holder that extends its lock: the lock ends before the new primary grants it.",
    ...behind("sentinel", 2),
    steps: ISOLATED,
    ...backAfter(2),
  },
  {
    name: "sentinel-primary-isolated-trusted",
    title:
      "The same under trust: the holder leaves the old primary at the switch, so two holders last at most one TTL.",
    ...behind("sentinel", 1),
    locker: { mode: "single", restartGuard: "trust", ttlMs: TTL_MS },
    // The holder keeps its lease if it reaches the new primary before a rival does.
    steps: [...ISOLATED, { afterMs: 3 * TTL_MS, fault: { do: "kill a client", clients: [1] } }],
    afterMs: 2 * TTL_MS,
    expect: {
      breaks: "a new primary knows every lock",
      outcomes: [
        { is: "leases", atLeast: 1, afterStep: 1 },
        { is: "overlap", atMostMs: TTL_MS },
      ],
    },
  },
  {
    name: "sentinel-there-and-back",
    title:
      "A second failover returns to the old primary before it was demoted: it waits for the locks of its stand-in.",
    ...behind("sentinel", 1),
    steps: [...BACK_AT_ONCE, newcomer(1)],
    ...backAfter(4),
  },
  {
    name: "sentinel-back-from-a-replica",
    title:
      "The old primary becomes a replica, and a second failover promotes it again: it is quarantined again.",
    ...behind("sentinel", 2),
    steps: BACK_AS_REPLICA,
    ...backAfter(5),
  },
  {
    name: "address-moves",
    title:
      "The address moves to a promoted replica while a holder extends its lock on the old primary: the lock ends before the new primary grants it.",
    ...behind("address", 1),
    steps: PLANNED,
    ...backAfter(2),
  },
  {
    name: "address-moves-under-load",
    title: "The address moves while clients take turns on the old primary: fences keep growing.",
    ...behind("address", 2, TAKING_TURNS),
    steps: PLANNED,
    ...backAfter(2),
  },
  {
    name: "address-primary-killed",
    title:
      "The primary dies, and the address moves to a replica that lacks the lock: no other client gets it before its end.",
    ...behind("address", 1),
    steps: [
      { fault: { do: "isolate", nodes: [1] } },
      { once: { client: 1, has: "extended", times: 4 }, fault: { do: "kill", nodes: [1] } },
      { fault: promote(2) },
      { fault: { do: "restart", nodes: [1] } },
    ],
    ...backAfter(3),
  },
  {
    name: "address-primary-paused",
    title:
      "The primary sleeps until the address has moved, and wakes up with its connections: it grants no lock.",
    ...behind("address", 2),
    steps: [{ ...HELD, fault: { do: "pause", nodes: [1] }, forMs: 500 }, { fault: promote(2) }, newcomer(2)],
    ...backAfter(3),
  },
  {
    name: "address-there-and-back",
    title:
      "The address returns to the old primary, which was never demoted. A process that starts just then, or slept through both moves, becomes a second holder: a known limit.",
    ...behind("address", 1),
    steps: RETURNS_UNSEEN,
    afterMs: 3 * TTL_MS,
    expect: {
      breaks: "the address moves for good",
      // The stand-in's holder has a mandate for 2 s more, and then its TTL.
      outcomes: [
        { is: "leases", atLeast: 1, afterStep: 5 },
        { is: "overlap", atMostMs: 2_000 + TTL_MS },
      ],
    },
  },
  {
    name: "address-returns-seen",
    title: "The same, but every process has used the stand-in: they quarantine the old primary.",
    ...behind("address", 1),
    steps: BACK_AT_ONCE,
    ...backAfter(3),
  },
  {
    name: "address-primary-restarts",
    title:
      "The old primary restarts as an empty primary just before the address moves, and a process starts on it: its lock ends before the new primary grants it.",
    ...behind("address", 1),
    steps: RESTARTS_IN_THE_MOVE,
    ...backAfter(6),
  },
  {
    name: "address-back-from-a-replica",
    title: "The old primary becomes a replica, and the address returns to it: it is quarantined again.",
    ...behind("address", 2),
    steps: BACK_AS_REPLICA,
    ...backAfter(5),
  },
  {
    name: "sentinel-lease-outlives-failover",
    title: "An operator orders a failover, and the new primary has the lock: the holder keeps its lease.",
    ...outlives(behind("sentinel", 1)),
    steps: PLANNED,
  },
  {
    name: "sentinel-lease-outlives-crash",
    title: "The primary dies, and the promoted replica has the lock: the holder keeps its lease.",
    ...outlives(behind("sentinel", 1)),
    steps: [{ ...HELD, afterMs: 500, fault: { do: "kill", nodes: [1] } }, newcomer(2)],
  },
  {
    name: "address-lease-outlives-move",
    title:
      "The address moves to a replica that has the lock: the holder keeps its lease, while the lock expires on the old primary.",
    ...outlives(behind("address", 1)),
    steps: PLANNED,
  },
  {
    name: "lease-outlives-restart",
    title: "The only server restarts from its append-only file: the holder keeps its lease.",
    ...outlives({ rows: [5], cluster: { aof: true }, locker: { mode: "single" }, work: KEEPING }),
    steps: [{ ...HELD, afterMs: 500, fault: { do: "restart", nodes: [1] } }],
  },
];
