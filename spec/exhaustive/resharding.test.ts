/**
 * D5: can a rival get a key whose slot is being moved? Runs the production steps for every placement of the slot's keys, with every three
 * events at any moments of a round, and with every five beside a frozen holder. The scripts are modeled there, and the seal stands for the
 * marker too. The searches for a bad repair and for a lost floor run the real scripts.
 */
import { expect, test } from "vitest";

import * as openSlots from "../../src/cluster/open-slots.ts";
import * as production from "../../src/fleet/guard/key-by-key.ts";
import { fenceKey } from "../../src/node/key-names.ts";
import { MARKER, SEAL, SlotNode } from "../../test/unit/support/slot-node.ts";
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

test("D5: an extension can count wherever the keys are, and no rival gets the key within its validity", async () => {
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

/** The first five events that let a rival in while the holder sends nothing. Another client finds the slot open before the event `seenAt`. */
function besideFrozenHolder(seenAt: number | undefined, events: readonly Event[] = []): string | undefined {
  if (events.length < 5)
    return EVENTS.reduce<string | undefined>(
      (found, event) => found ?? besideFrozenHolder(seenAt, [...events, event]),
      undefined,
    );
  const world = new World([]);
  for (const [index, event] of events.entries()) {
    // A finding comes too late if an earlier move, which nobody saw, has let the rival in.
    if (index === seenAt && (!world.isMoving || world.rivalAt < Infinity)) return undefined;
    if (index === seenAt) world.endIncarnation();
    world.happen(event);
  }
  return world.rivalAt < VALID_UNTIL ? events.join(", ") : undefined;
}

test.each([0, 1, 2, 3])(
  "D5: no rival gets a frozen holder's key once any client has found the slot open (%i)",
  (seenAt) => {
    expect(besideFrozenHolder(seenAt)).toBeUndefined();
  },
);

test("a rival can if no client has", () => {
  expect(besideFrozenHolder(undefined)).toContain("call off");
});

const REPAIRS = ["acquire", "repair", "tick"] as const;

/**
 * The owner has called a move off, and the target still imports the slot and has an expired lock. A repair copies that over the owner's
 * lock. A client polls the target at the start and with each tick. Returns the first eight events that give two holders.
 */
async function besideImport(
  { OpenSlots }: typeof openSlots,
  events: string[] = [],
): Promise<string | undefined> {
  if (events.length < 8) {
    let found: string | undefined;
    for (const event of REPAIRS)
      found ??= await besideImport({ ...openSlots, OpenSlots }, [...events, event]);
    return found;
  }
  let [now, votesFrom, lockEnd, validUntil, isImporting] = [0, 0, 0, 0, true];
  const call = async (_: string, what: unknown) =>
    what === "NODES" ? (isImporting ? "[7-<-owner]" : "") : 1;
  const target = new OpenSlots({ call, session: 1 }, true, {
    onImported: () => (votesFrom = now + Z),
    onEmptyPrimary() {},
  });
  for (const event of ["tick", ...events]) {
    if (event === "tick") {
      now++;
      await target.find();
      await new Promise<void>((settled) => process.nextTick(settled));
    } else if (event === "repair" && isImporting) [lockEnd, isImporting] = [0, false];
    else if (event === "acquire" && now >= Math.max(votesFrom, lockEnd)) {
      if (now < validUntil) return events.join(", ");
      lockEnd = validUntil = now + TTL;
    }
  }
  return undefined;
}

test("D5: a repair that brings old keys back gives no second holder", async () => {
  expect(await besideImport(openSlots)).toBeUndefined();
});

test("it does if clients look only at the owner", async () => {
  const rule = await edited<typeof openSlots>("cluster/open-slots.ts", "count !== 0", "false");
  expect(await besideImport(rule)).toContain("acquire, repair, acquire");
});

const PARTS = [MARKER, SEAL, "k", fenceKey("k")];

function* subsetsOf(names: readonly string[]): Generator<string[]> {
  for (let bits = 0; bits < 2 ** names.length; bits++) yield names.filter((_, at) => (bits >> at) & 1);
}

/**
 * The holder is frozen. A move takes some keys, a witness may poll, and the move takes more. The source may call it off, and admit the
 * slot. Then a repair copies any of the keys back: the target may have lost the rest, and every write of its own.
 * Returns the cases in which a newcomer then gets the key in the old incarnation.
 */
async function badRepairs(
  polls: boolean,
  weaken: (source: SlotNode) => void = () => {},
): Promise<string[][]> {
  const found: string[][] = [];
  for (const moved of subsetsOf(PARTS))
    for (const early of subsetsOf(moved))
      for (const returned of subsetsOf(moved))
        for (const admits of [false, true]) {
          const [source, target] = [new SlotNode("a"), new SlotNode("b")];
          const first = source.admitSlot(0);
          expect(source.lock("holder", 1_000)).toBe("granted");
          weaken(source);
          target.data.take(source.data, (name) => early.includes(name));
          if (polls) await pollOpenSlot(source);
          target.data.take(source.data, (name) => moved.includes(name));
          if (admits) source.admitSlot(1_500);
          source.data.take(target.data, (name) => returned.includes(name));
          const isOld = source.data.textOf(MARKER, 0)?.includes(`${first?.incarnation}|`) === true;
          if (source.lock("newcomer", 2_000) === "granted" && isOld) found.push(moved);
        }
  return found;
}

async function pollOpenSlot(source: SlotNode): Promise<void> {
  const call = async (...words: (string | number)[]) => {
    if (words[0] === "CLUSTER") return `[${SlotNode.SLOT}->-target]`;
    if (!source.data.entries.has(String(words[1]))) throw new Error(`ASK ${SlotNode.SLOT} target:1`);
    return source.commands(0).run(words.map(String));
  };
  await new openSlots.OpenSlots({ call, session: 1 }, true, { onImported() {}, onEmptyPrimary() {} }).find();
}

test("D5: no repair lets a newcomer in, once any client has found the slot open", async () => {
  expect(await badRepairs(true)).toEqual([]);
});

test("one does if a seal doesn't show that it has traveled", async () => {
  const blind = (source: SlotNode) =>
    (source.intercept = ([name]) => (name === "OBJECT" ? { err: "NOPERM" } : undefined));
  expect(await badRepairs(true, blind)).toContainEqual(PARTS);
});

test("one does if a seal doesn't name its incarnation", async () => {
  const anySeal = (source: SlotNode) =>
    (source.intercept = ([command, name]) =>
      command === "MGET" && name === SEAL && source.data.entries.has(SEAL) ? ["0!"] : undefined);
  expect(await badRepairs(true, anySeal)).toContainEqual([MARKER, "k"]);
});

test("one does if no client has, but only if the seal never left", async () => {
  const found = await badRepairs(false);
  expect(found).toContainEqual(["k"]);
  expect(found.flat()).not.toContain(SEAL);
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
