/**
 * D5, D6: can a rival get a key whose slot is being moved? Runs the production steps for every placement of the slot's keys, with every three
 * events at any moments of a round. The scripts are modeled there, and the seal stands for the marker and the ledger too. The searches for a
 * move that is undone and for a lost floor run the real scripts.
 */
import { expect, test } from "vitest";

import * as production from "../../src/fleet/guard/key-by-key.ts";
import { fenceKey, readersKey } from "../../src/node/key-names.ts";
import { LEDGER, MARKER, SEAL, SlotNode } from "../../test/unit/support/slot-node.ts";
import { edited } from "./weakened.ts";

const KEYS = ["seal", "{k}:fence", "k"] as const;
const EVENTS = [...KEYS, "finish", "call off", "open", "restart target", "tick"] as const;
type Key = (typeof KEYS)[number];
type Event = (typeof EVENTS)[number];

/** The old validity, the new ttl, and the quarantine. */
const [VALID_UNTIL, TTL, Z] = [2, 4, 4];
/** Before each of the five requests of a round, and after it. */
const MOMENTS = 6;

class World {
  now = 0;
  owner: "source" | "target" = "source";
  isMoving = true;
  rivalAt = Infinity;
  readonly at: Partial<Record<Key, "source" | "target">>;
  /** The record's end, and the Redis expiry of a lock that doesn't linger. */
  readonly ends: Record<string, number> = { "{k}:fence": VALID_UNTIL, k: VALID_UNTIL };
  /** Of the incarnation whose seal the owner has. */
  #votesFrom = 0;
  #admittedBy = "source";

  constructor(moved: readonly Key[]) {
    this.at = Object.fromEntries(KEYS.map((key) => [key, moved.includes(key) ? "target" : "source"]));
  }

  happen(event: Event): void {
    const on = (server: string) => KEYS.filter((key) => this.at[key] === server);
    if (event === "tick") this.now++;
    else if (event === "restart target") for (const key of on("target")) delete this.at[key];
    else if (event === "open") this.isMoving = this.owner === "source";
    else if (event === "call off") this.isMoving = false;
    else if (event === "finish") {
      if (this.isMoving && on("source").length === 0) [this.isMoving, this.owner] = [false, "target"];
    } else if (this.isMoving && this.at[event] === "source") this.at[event] = "target";
    this.#tryRival();
  }

  /** Whether the source has no incarnation afterwards, and has said so. */
  endIncarnation(): boolean {
    if (this.owner !== "source") return false;
    if (this.at.seal === "source") delete this.at.seal;
    return true;
  }

  /** A strict rival waits out the quarantine of a new incarnation. One without a guard is stopped only by the lock, if that survives. */
  #tryRival(): void {
    // ADMIT passes in an open slot if its keys are there.
    if (this.isMoving && this.at.seal !== this.owner) return;
    if (this.at.seal !== this.owner || this.#admittedBy !== this.owner)
      [this.at.seal, this.#admittedBy, this.#votesFrom] = [this.owner, this.owner, this.now + Z];
    if (this.isMoving) return;
    const isIntact = this.at.k === this.owner && this.at["{k}:fence"] === this.owner;
    const isFree = this.at.k !== this.owner || Object.values(this.ends).some((end) => end <= this.now);
    if (isFree && (isIntact || this.now >= this.#votesFrom)) this.rivalAt = Math.min(this.rivalAt, this.now);
  }

  /** The reply of ONE_KEY, or of the cluster in its place. */
  run(server: "source" | "target", [key, , , ttl = 0]: production.Step): number | "ASK" | "MOVED" {
    if (server !== this.owner && !this.isMoving && server === "source") return "MOVED";
    // A rival's grant has replaced the record there.
    if (server === "source" && key === "{k}:fence" && this.rivalAt < Infinity) return 0;
    const isHere = this.at[key as Key] === server;
    if (!isHere && server === "source" && this.isMoving) return "ASK";
    if (!isHere) return 0;
    const end = this.ends[key] ?? 0;
    if (end <= this.now) return 0;
    this.ends[key] = Math.max(end, this.now + ttl);
    return 1;
  }
}

type Plan = readonly (readonly [moment: number, Event])[];

function* plans(length: number, from = 0): Generator<Plan> {
  if (length === 0) return yield [];
  for (let moment = from; moment < MOMENTS; moment++)
    for (const event of EVENTS)
      for (const rest of plans(length - 1, moment)) yield [[moment, event], ...rest];
}

type Variant = Readonly<{
  rule?: typeof production;
  remembersTarget?: boolean;
  ending: "finish" | "call off";
}>;

/** Whether the round counts, and whether a rival then holds the key within its validity. */
async function play(
  moved: readonly Key[],
  plan: Plan,
  { rule = production, remembersTarget, ending }: Variant,
) {
  const world = new World(moved);
  let moment = 0;
  const pass = () => {
    for (const [at, event] of plan) if (at === moment) world.happen(event);
    moment++;
  };
  const request = { op: "extend", keys: ["k"], holder: "v", tauUs: 0, ttlMs: TTL } as const;
  const server: production.MovingSlot = {
    endIncarnation: async () => (pass(), world.endIncarnation()),
    async atOwner(step) {
      pass();
      const reply = remembersTarget && moved.includes(step[0] as Key) ? "ASK" : world.run("source", step);
      if (reply !== "ASK") return { reply };
      return { atTarget: async () => (pass(), world.run("target", step)) };
    },
  };
  const isGranted = await rule.runSteps(rule.stepsOf(request, { lingerMs: 0, fenceTtlMs: 0 }), server, 0);
  const counts = isGranted && world.now < VALID_UNTIL;
  while (moment < MOMENTS) pass();
  const rest = ending === "finish" ? KEYS : [];
  for (const event of [...rest, ending, ...Array<Event>(TTL).fill("tick")]) world.happen(event);
  return { counts, isUnsafe: counts && world.rivalAt < TTL };
}

const PLACEMENTS = KEYS.reduce<Key[][]>((all, key) => all.flatMap((some) => [some, [...some, key]]), [[]]);

async function search(variant: Omit<Variant, "ending">) {
  const counted = new Set<string>();
  for (const ending of ["finish", "call off"] as const)
    for (const moved of PLACEMENTS)
      for (const plan of plans(3)) {
        const { counts, isUnsafe } = await play(moved, plan, { ...variant, ending });
        if (isUnsafe) return { unsafe: `${moved.join(", ")} moved, then ${plan.join("; ")}; ${ending}` };
        if (counts) counted.add(moved.join());
      }
  return { placements: counted.size };
}

test("D6: an extension can count wherever the keys are, and no rival gets the key within its validity", async () => {
  expect(await search({})).toEqual({ placements: 8 });
});

test.each([
  ["the record", '[fenceKey(key), "extend record", value, ttlMs, ttlMs + fenceTtlMs],', ""],
  ["the lock", '[key, "extend lock", value, ttlMs, ttlMs + lingerMs],', ""],
  ["ending the incarnation", "ends !== undefined &&", "false &&"],
  ["a look at each reply", "!== 1) return false;", "=== -1) return false;"],
])("a rival can if the round does without %s", async (_, text, replacement) => {
  const rule = await edited<typeof production>("fleet/guard/key-by-key.ts", text, replacement);
  expect(await search({ rule })).toHaveProperty("unsafe");
});

test("a rival can if the client asks the target without asking the owner", async () => {
  expect(await search({ remembersTarget: true })).toHaveProperty("unsafe");
});

const VERSION = `${MARKER}:{version}`;
const PARTS = [MARKER, SEAL, VERSION, LEDGER, "k", fenceKey("k"), readersKey("k")];
/** No client relies on a lock for longer, and a quarantine lasts as long. */
const HORIZON_US = 500_000;
/** A time with as many digits as a real one. */
const START_US = 1e15;

function* subsetsOf(names: readonly string[]): Generator<string[]> {
  for (let bits = 0; bits < 2 ** names.length; bits++) yield names.filter((_, at) => (bits >> at) & 1);
}

/** The source of a move, and the leases that it has granted. No client knows of the move. */
class Source {
  readonly node = new SlotNode("a");
  broken: "S1" | "S2" | undefined;
  #nowUs = START_US;
  #largestFence = 0;
  readonly #leases = new Map<string, Readonly<{ fence: number; isShared: boolean; validUntilUs: number }>>();

  constructor() {
    this.node.lingerMs = 100_000;
    this.node.admitSlot(this.#nowUs);
  }

  /** A client that finds the slot unadmitted admits it, and waits out the quarantine. */
  acquire(holder: string, ttlMs: number, isShared: boolean, proposal?: number): void {
    const more = { ttlMs, shared: isShared ? ["k"] : undefined, ...(proposal && { proposal }) };
    const ask = () => this.node.lock(holder, (this.#nowUs += 3_000), more);
    let vote = ask();
    if (vote === "unadmitted") {
      this.node.admitSlot(this.#nowUs);
      this.#nowUs += HORIZON_US;
      vote = ask();
    }
    if (vote !== "granted") return;
    const fence = proposal ?? this.#nowUs;
    const rivals = [...this.#leases.values()].filter((lease) => !(isShared && lease.isShared));
    if (rivals.some(({ validUntilUs }) => validUntilUs > this.#nowUs)) this.broken ??= "S1";
    if (!isShared && fence <= this.#largestFence) this.broken ??= "S2";
    this.#largestFence = Math.max(this.#largestFence, fence);
    this.#leases.set(holder, {
      fence,
      isShared,
      validUntilUs: this.#nowUs + Math.min(HORIZON_US, ttlMs * 1_000),
    });
  }

  release(holder: string): void {
    const lease = this.#leases.get(holder);
    this.#leases.delete(holder);
    if (lease)
      this.node.release(holder, lease.fence, (this.#nowUs += 1_000), lease.isShared ? ["k"] : undefined);
  }

  /** Like a connected holder of a long lock, after a failover that has kept its keys (E4). */
  confirmInNewIncarnation(holder: string): void {
    const lease = this.#leases.get(holder)!;
    this.node.data.entries.delete(SEAL);
    this.node.admitSlot((this.#nowUs += 1_000));
    const shared = lease.isShared ? ["k"] : undefined;
    const request = { op: "extend", keys: ["k"], holder, shared, tauUs: 0, ttlMs: 1_000 } as const;
    expect(this.node.ask((this.#nowUs += HORIZON_US), request)).toEqual(["granted"]);
    this.#leases.set(holder, { ...lease, validUntilUs: this.#nowUs + HORIZON_US });
  }

  /** A writer whose request was delayed, and then one that is on time. */
  tryRivals(): void {
    this.acquire("delayed", 1_000, false, this.#largestFence);
    this.acquire("newcomer", 1_000, false);
  }
}

/** What clients do on the source before the move, between its two halves, and after the repair. */
const STORIES: Record<string, (source: Source, isShared: boolean) => Generator<void>> = {
  *"a frozen holder"(source, isShared) {
    yield source.acquire("alice", 1_000, isShared);
    yield;
  },
  *"a long lock of an earlier incarnation"(source, isShared) {
    source.acquire("alice", 60_000, isShared);
    yield source.confirmInNewIncarnation("alice");
    yield;
  },
  *"a released lock"(source, isShared) {
    source.acquire("alice", 1_000, isShared);
    yield source.release("alice");
    yield;
  },
  *"a second holder in between"(source, isShared) {
    yield source.acquire("alice", 1_000, isShared);
    yield source.acquire("bob", 1_000, isShared);
  },
  *"a long lock that is released after the repair"(source, isShared) {
    yield source.acquire("alice", 60_000, isShared);
    yield source.acquire("bob", 1_000, isShared);
    source.release("alice");
  },
  *"a lock that is released in between"(source, isShared) {
    yield source.acquire("alice", 60_000, isShared);
    source.release("alice");
    yield source.acquire("bob", 1_000, isShared);
  },
  *"a lock that has expired"(source, isShared) {
    yield source.acquire("alice", 1, isShared);
    yield source.acquire("bob", 1_000, isShared);
  },
  *"a key that is free at first"(source, isShared) {
    source.acquire("alice", 1_000, isShared);
    yield source.release("alice");
    yield source.acquire("bob", 1_000, isShared);
  },
};

/**
 * A move takes any of the slot's keys, or times out and leaves them on both servers, and the source calls it off. A repair later copies any
 * of those over the source's, and the target loses the rest. Returns each case that breaks a promise.
 */
function undoneMoves(intercept: SlotNode["intercept"] = () => undefined): string[] {
  const cases = [false, true].flatMap((isShared) =>
    [...subsetsOf(isShared ? PARTS : PARTS.slice(0, -1))].flatMap((moved) =>
      [...subsetsOf(moved)]
        .map((returned) => ({ isShared, moved, returned, how: "left" }))
        .concat({ isShared, moved, returned: moved, how: "stayed" }),
    ),
  );
  return Object.entries(STORIES).flatMap(([name, story]) =>
    cases.flatMap(({ isShared, moved, returned, how }) => {
      const [source, target] = [new Source(), new SlotNode("b")];
      // As on Redis 8.8, the seal's own encoding shows nothing.
      source.node.intercept = (words) =>
        intercept(words) ?? (words[0] === "OBJECT" && words[2] === SEAL ? "raw" : undefined);
      const steps = story(source, isShared);
      steps.next();
      target.data.take(how === "left" ? source.node.data : source.node.data.copy(), (key) =>
        moved.includes(key),
      );
      steps.next();
      source.node.data.take(target.data, (key) => returned.includes(key));
      steps.next();
      source.tryRivals();
      return source.broken
        ? `${source.broken}: ${name}; ${moved.join()} ${how}; ${returned.join()} came back`
        : [];
    }),
  );
}

test("D5: no move that is undone gives a second holder or a smaller fence, whichever keys it loses or brings back", () => {
  expect(undoneMoves()).toEqual([]);
});

const REFUSED = { err: "NOPERM" };

test.each<[string, SlotNode["intercept"], string]>([
  [
    "the ledger",
    ([command, name]) => (command === "ZSCORE" && name === LEDGER ? REFUSED : undefined),
    "S1: a frozen holder; k left;  came back",
  ],
  [
    "the ledger's fences",
    ([command, name]) => (command === "ZSCORE" && name === LEDGER ? REFUSED : undefined),
    "S2: a released lock; {k}:fence left;  came back",
  ],
  [
    "the ledger's version",
    ([command]) => (command === "SETRANGE" ? REFUSED : undefined),
    `S1: a lock that has expired; ${PARTS.slice(3, -1).join()} stayed; ${PARTS.slice(3, -1).join()} came back`,
  ],
  [
    "the readers' mark",
    ([command, , member]) => (command === "ZSCORE" && member === readersKey("k") ? "0" : undefined),
    "S1: a long lock that is released after the repair; {k}:shared-by stayed; {k}:shared-by came back",
  ],
  [
    "a sign that the seal has traveled",
    ([command]) => (command === "OBJECT" ? REFUSED : undefined),
    `S1: a long lock that is released after the repair; ${PARTS.slice(0, -1).join()} left; ${PARTS.slice(0, -1).join()} came back`,
  ],
])("one does without %s", (_, intercept, expected) => {
  expect(undoneMoves(intercept)).toContain(expected);
});

const MOVES = ["find open", "admit", MARKER, SEAL, "finish", "call off"] as const;

/** The first five events after which the slot's owner votes with a lower floor than at the start. The target's clock is behind. */
function lostFloor(deleted: string, events: readonly string[] = []): string | undefined {
  if (events.length < 5)
    return MOVES.reduce<string | undefined>(
      (found, event) => found ?? lostFloor(deleted, [...events, event]),
      undefined,
    );
  const [source, target] = [new SlotNode("a"), new SlotNode("b")];
  let [owner, isMoving] = [source, true];
  const admit = () => owner.admitSlot(owner === source ? 1_000 : 1);
  admit();
  for (const event of events) {
    if (event === "admit" && (!isMoving || [MARKER, SEAL].every((name) => source.data.entries.has(name))))
      admit();
    if (event === "find open") owner.data.entries.delete(deleted);
    if (isMoving) target.data.take(source.data, (name) => event === name || event === "finish");
    if (isMoving && event === "finish") owner = target;
    isMoving &&= event !== "finish" && event !== "call off";
  }
  return admit()?.floor === 1_000 ? undefined : events.join(", ");
}

test("D5, S2: no order of findings, admissions and moves loses the floor", () => {
  expect(lostFloor(SEAL)).toBeUndefined();
});

test("one does if a finding deletes the marker", () => {
  expect(lostFloor(MARKER)).toContain("finish");
});
