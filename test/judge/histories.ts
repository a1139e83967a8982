/** Histories for the judges: sound ones, and others that were doctored to break one promise each. */
import type { Property } from "../../lab/history/checkers.ts";
import type { History, HistoryEvent } from "../../lab/history/history.ts";

const NODES = ["n1", "n2", "n3"];
const QUORUM = 2;

/** One lease: asked at `at`, granted by all nodes 1 ms later, valid for 100 ms. */
export function lease(op: string, at: number, fence: number, key = "k"): HistoryEvent[] {
  const client = op.split("#")[0] ?? op;
  const who = { client, op };
  const holder = `holder of ${op}`;
  const votes = NODES.map((node) =>
    vote({ at: at + 0.5, node, holder, keys: [key], before: [null], after: [holder] }),
  );
  const terms = { quorum: QUORUM, until: at + 101, remainingMs: 100, minValidityMs: 10 };
  return [
    { at, type: "acquiring", ...who, keys: [key], mustSucceed: false },
    ...votes,
    { at: at + 1, type: "acquired", ...who, keys: [key], holder, fence, ...terms },
  ];
}

/** One permit of a semaphore that has two. */
function permit(op: string, at: number, slot: number, permits = 2): HistoryEvent[] {
  const semaphore = { key: "pool", permits };
  return lease(op, at, at, `pool ${slot}`).map((event) =>
    event.type === "acquired" ? { ...event, semaphore } : event,
  );
}

function vote(fact: Partial<HistoryEvent & { type: "vote" }> & { holder: string; at: number }): HistoryEvent {
  return {
    type: "vote",
    node: "n1",
    request: "acquire",
    keys: ["k"],
    vote: "granted",
    before: [null],
    after: [fact.holder],
    ...fact,
  };
}

export function releasing(op: string, at: number): HistoryEvent {
  return { at, type: "releasing", client: op.split("#")[0] ?? op, op };
}

function write(op: string, at: number, fence: number): HistoryEvent {
  return { at, type: "write", client: op.split("#")[0] ?? op, op, key: "k", fence, isStored: true };
}

export function extended(op: string, startedAt: number, at: number): HistoryEvent[] {
  const holder = `holder of ${op}`;
  const request = { request: "extend" as const, before: [holder], after: [holder] };
  return [
    ...["n1", "n2"].map((node) => vote({ at: startedAt + 0.5, node, holder, ...request })),
    {
      at,
      type: "extended",
      client: op.split("#")[0] ?? op,
      op,
      startedAt,
      startedBy: startedAt,
      until: at + 100,
    },
  ];
}

const SOUND: readonly HistoryEvent[] = [
  { at: 0, type: "pace", nodes: NODES, quorum: QUORUM, promptMs: 2, returnMs: 1, lockMs: 5 },
  ...lease("a#1", 0, 10),
  { at: 5, type: "asked", client: "a", op: "a#1", isHeld: true },
  ...extended("a#1", 30, 31),
  write("a#1", 40, 10),
  releasing("a#1", 50),
  ...NODES.map((node) =>
    vote({
      at: 51,
      node,
      request: "release",
      holder: "holder of a#1",
      before: ["holder of a#1"],
      after: [null],
    }),
  ),
  { at: 51.5, type: "released", client: "a", op: "a#1", outcome: "released" },
  { at: 52, type: "memory-lost", node: "n3", silentUntil: 55 },
  ...lease("b#2", 60, 20),
  write("b#2", 61.5, 20),
  { at: 160.9, type: "open-nodes", op: "b#2", open: 1, quorum: QUORUM },
  { at: 170, type: "healed" },
  { at: 171, type: "acquiring", client: "a", op: "a#3", keys: ["k"], mustSucceed: true },
  ...lease("a#3", 171, 30).slice(1),
  ...permit("a#4", 300, 0),
  ...permit("b#5", 310, 1),
  releasing("a#4", 320),
  ...permit("c#6", 330, 0),
];

/** The second lease is requested at 55, shortly after its key became free. */
function askedAt55(history: readonly HistoryEvent[]): HistoryEvent[] {
  return history.map((event) =>
    event.type === "acquiring" && event.op === "b#2" ? { ...event, at: 55 } : event,
  );
}

/** The first lease is granted at 0.5, and its client learns of that at 300, after the second has come and gone. */
function receivedLate(): History {
  const first = lease("a#1", 0, 10).map((event) =>
    event.type === "acquired" ? { ...event, at: 300, until: 300 } : event,
  );
  const second = [...lease("b#2", 150, 20), releasing("b#2", 160)];
  return [...first, ...second].sort((a, b) => a.at - b.at);
}

const without = (matches: (event: HistoryEvent) => boolean) => SOUND.filter((event) => !matches(event));
const changed = (change: (event: HistoryEvent) => HistoryEvent) => SOUND.map(change);
const plus = (...events: HistoryEvent[]) => [...SOUND, ...events].sort((a, b) => a.at - b.at);

/** A violating history per property. `also` lists the properties that necessarily break with it. */
export const DOCTORED: Record<Property, { history: History; also?: Property[] }> = {
  // The first lease is never released, so it overlaps the second.
  S1: { history: without((event) => event.type === "releasing" && event.op === "a#1") },
  S2: {
    history: changed((event) =>
      event.type === "acquired" && event.op === "b#2" ? { ...event, fence: 9 } : event,
    ),
  },
  S3: {
    history: changed((event) =>
      event.type === "acquired" && event.op === "b#2" ? { ...event, fence: 10 } : event,
    ),
    also: ["S2"],
  },
  S4: { history: plus(write("a#1", 70, 10)) },
  S5: { history: plus({ at: 100, type: "open-nodes", op: "b#2", open: 2, quorum: QUORUM }) },
  S6: {
    history: without(
      (event) => event.type === "vote" && event.holder === "holder of b#2" && event.node !== "n1",
    ),
  },
  S7: {
    history: plus(
      vote({
        at: 70,
        request: "release",
        holder: "holder of a#1",
        before: ["holder of b#2"],
        after: [null],
      }),
    ),
  },
  S8: {
    history: changed((event) =>
      event.type === "vote" && event.request === "extend" && event.node === "n1"
        ? { ...event, before: [null] }
        : event,
    ),
  },
  S9: { history: plus({ at: 58, type: "left-behind", node: "n2", key: "k", holder: "holder of a#1" }) },
  S10: {
    history: changed((event) => (event.type === "memory-lost" ? { ...event, silentUntil: 65 } : event)),
  },
  S11: { history: plus({ at: 162, type: "asked", client: "b", op: "b#2", isHeld: true }) },
  // A third slot, although every process agrees on two permits.
  S12: { history: plus(...permit("d#7", 340, 2)) },
  L1: {
    history: [
      ...without((event) => "op" in event && event.op === "a#3" && event.type === "acquired"),
      { at: 900, type: "not-acquired", client: "a", op: "a#3", code: "ACQUIRE_TIMEOUT" },
    ],
    also: ["L2"],
  },
  // One node is silent, the other two could have granted it.
  L2: { history: askedAt55(SOUND) },
  // Two nodes hang until 58.
  L4: {
    history: askedAt55(SOUND).concat(
      ...["n1", "n2"].flatMap((target): HistoryEvent[] => [
        { at: 54, type: "condition", target, condition: "hung", isOn: true },
        { at: 57, type: "condition", target, condition: "hung", isOn: false },
      ]),
    ),
  },
};

const wanted = askedAt55(SOUND);
/** Long waits for a free key that L2 and L4 permit, each with its reason. */
export const EXCUSED: readonly (readonly [string, History])[] = [
  ["the history sets no latency bounds", wanted.filter(({ type }) => type !== "pace")],
  [
    "an uncertain release may have left the lock behind",
    wanted.map((event) => (event.type === "released" ? { ...event, outcome: "uncertain" } : event)),
  ],
  ["a process was killed", [...wanted, { at: 56, type: "crashed", client: "z" }]],
  [
    "too few nodes are up",
    [
      ...wanted,
      { at: 54, type: "condition", target: "n1", condition: "down", isOn: true },
      { at: 54, type: "condition", target: "n2", condition: "down", isOn: true },
    ],
  ],
  [
    "the client wants several keys",
    wanted.map((event) => (event.type === "acquiring" ? { ...event, keys: ["k", "l"] } : event)),
  ],
  [
    "the client has given up",
    [...wanted, { at: 56.5, type: "not-acquired", client: "b", op: "b#2", code: "ABORTED" }],
  ],
];

const giver = { client: "a", op: "a#1" };
const taker = { client: "b", op: "b#9" };
const terms = { quorum: QUORUM, until: 142, remainingMs: 100, minValidityMs: 10 };
const holder = "holder of a#1";
const extension = { request: "extend" as const, before: [holder], after: [holder], holder };
/** One client detaches a lease and another adopts it. */
const ADOPTED: readonly HistoryEvent[] = [
  ...lease("a#1", 0, 10),
  { at: 30, type: "detached", ...giver },
  { at: 40, type: "acquiring", ...taker, keys: ["k"], mustSucceed: false },
  ...["n1", "n2"].map((node) => vote({ at: 41, node, ...extension })),
  { at: 42, type: "acquired", ...taker, keys: ["k"], holder, fence: 10, adopts: "a#1", ...terms },
  write("b#9", 43, 10),
  write("a#1", 44, 10),
];

const reading = (op: string, at: number, fence: number) =>
  lease(op, at, fence).map((event) => (event.type === "acquired" ? { ...event, shared: ["k"] } : event));
/** A writer downgrades, readers join, and another writer follows. */
const SHARED: readonly HistoryEvent[] = [
  ...lease("a#1", 0, 10),
  { at: 10, type: "shared", client: "a", op: "a#1" },
  ...reading("b#2", 20, 13),
  ...reading("c#3", 30, 12),
  ...lease("d#4", 140, 14),
];

const withFence = (op: string, fence: number) =>
  SHARED.map((event) => (event.type === "acquired" && event.op === op ? { ...event, fence } : event));

export const KEPT: readonly (readonly [string, History])[] = [
  ["consecutive leases", SOUND],
  ["an adoption that keeps the same lock and fence", ADOPTED],
  ["several readers whose fences are out of order", SHARED],
  [
    "a node that loses its data again while its clock is wrong",
    [
      ...SOUND,
      { at: 53, type: "memory-lost", node: "n3", silentUntil: 80 } as const,
      { at: 54, type: "memory-lost", node: "n3", silentUntil: 54 } as const,
    ].sort((a, b) => a.at - b.at),
  ],
  [
    "a writer that downgrades twice",
    [...SHARED, { at: 25, type: "shared", client: "a", op: "a#1" } as const].sort((a, b) => a.at - b.at),
  ],
  [
    "a paused client that timestamps an extension before its lease",
    [
      ...lease("a#1", 0, 10),
      ...extended("a#1", 30, 31).map((event) =>
        event.type === "extended" ? { ...event, startedAt: -5, startedBy: -5 } : event,
      ),
    ],
  ],
  [
    "a late acquire on a node that has executed the release",
    plus(vote({ at: 58, node: "n2", holder: "holder of a#1" })),
  ],
  [
    "a node that gets a top-up after it has granted an extension, and before the last reply",
    plus(vote({ at: 30.8, node: "n1", holder: "holder of a#1", isTopUp: true })),
  ],
  ["a lease that reaches its paused client after another holder, with no validity left", receivedLate()],
  ["a third permit for a process configured with three", [...SOUND, ...permit("d#7", 340, 2, 3)]],
];

export const MORE_DOCTORED: readonly (readonly [string, History, readonly Property[]])[] = [
  [
    "an extension that counts a node where the lock was just re-created",
    plus(vote({ at: 30.2, node: "n1", holder: "holder of a#1" })),
    ["S8"],
  ],
  [
    "a grant with less validity than requested",
    changed((event) => (event.type === "acquired" ? { ...event, remainingMs: 9 } : event)),
    ["S6"],
  ],
  [
    "one permit too many after another process used a larger limit",
    [...SOUND, ...permit("d#7", 340, 2, 3), ...permit("e#8", 350, 3)],
    ["S12"],
  ],
  [
    "an adoption that no majority confirmed",
    ADOPTED.filter((event) => !(event.type === "vote" && event.request === "extend" && event.node === "n2")),
    ["S6"],
  ],
  ["an adoption of a lease that wasn't detached", ADOPTED.filter(({ type }) => type !== "detached"), ["S1"]],
  ["a reader admitted while a writer holds the key", SHARED.filter(({ type }) => type !== "shared"), ["S1"]],
  ["a writer admitted while readers hold the key", [...SHARED.slice(0, -5), ...lease("d#4", 90, 14)], ["S1"]],
  ["a reader that reuses an earlier writer's fence", withFence("b#2", 10), ["S2", "S3"]],
  ["a writer whose fence is below an earlier reader's", withFence("d#4", 12.5), ["S2"]],
];
