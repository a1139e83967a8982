/**
 * D5: can a rival get a key whose slot is being moved? Runs the production steps for every placement of the slot's keys, with every three
 * events at any moments of a round, and with every five beside a frozen holder. The scripts are modeled, except in the
 * search for a lost floor.
 */
import { expect, test } from "vitest";

import * as openSlots from "../../src/cluster/open-slots.ts";
import * as production from "../../src/fleet/guard/key-by-key.ts";
import { MARKER_KEY } from "../../src/node/key-names.ts";
import { END_INCARNATION_SCRIPT } from "../../src/node/scripts.ts";
import { wireOf } from "../../src/node/wire/wire.ts";
import { admissionOf, serverOf } from "../../test/unit/support/admission.ts";
import { LuaNode } from "../../test/unit/support/lua-node.ts";
import { edited } from "./weakened.ts";

const KEYS = ["marker", "{k}:fence", "k"] as const;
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
  /** Of the incarnation whose marker the owner has. */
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
    if (this.at.marker === "source") this.#admittedBy = "nobody";
    return true;
  }

  /** A strict rival waits out the quarantine of a new incarnation. One without a guard is stopped only by the lock, if that survives. */
  #tryRival(): void {
    // ADMIT names only the marker, so it passes in an open slot if that is there.
    if (this.isMoving && this.at.marker !== this.owner) return;
    if (this.at.marker !== this.owner || this.#admittedBy !== this.owner)
      [this.at.marker, this.#admittedBy, this.#votesFrom] = [this.owner, this.owner, this.now + Z];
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
    targetAt: () => ({ call }),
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

const RETURNS = ["move marker", "move lock", "poll", "replicate", "fail over", "repair"] as const;

/**
 * The holder is frozen. The target's replica may lag, and a repair moves whatever the target has back to the source. Returns the first
 * eight events after which a rival gets the key without a quarantine, although a witness has polled while the slot was open. The rival is
 * that witness, or a newcomer. A newcomer needs the witness to have polled since the repair, or its change to have reached the replica.
 */
async function besideReturn(
  rule: typeof openSlots,
  events: (typeof RETURNS)[number][] = [],
): Promise<string | undefined> {
  if (events.length < 8) {
    let found: string | undefined;
    const isPossible = (event: (typeof RETURNS)[number]) =>
      event === "poll" || !(events.includes("repair") || events.includes(event));
    for (const event of RETURNS.filter(isPossible)) found ??= await besideReturn(rule, [...events, event]);
    return found;
  }
  type Data = { marker?: "valid" | "ended"; lock?: true };
  let [source, target, replica]: [Data, Data, Data] = [{ marker: "valid", lock: true }, {}, {}];
  let [isOpen, isTargetDead, wasSeen, isCovered] = [true, false, false, false];
  const end = (data: Data) => void (data.marker &&= "ended");
  const call = async (command: string) => {
    if (command === "CLUSTER") return isOpen ? "[7->-target]" : "";
    if (isOpen && source.marker === undefined) throw new Error("ASK 7 target:1");
    return end(source);
  };
  const atTarget = async (command: string) => (command === "EVAL" && !isTargetDead ? end(target) : undefined);
  const witness = new rule.OpenSlots({ call, session: 1 }, true, {
    onImported: () => {},
    targetAt: () => ({ call: atTarget }),
  });
  let hasPolledAtTarget = false;
  for (const event of events) {
    if (event === "poll") {
      await witness.find();
      await new Promise<void>((settled) => process.nextTick(settled));
      isCovered ||= wasSeen && !isOpen;
      wasSeen ||= isOpen;
      hasPolledAtTarget ||= isOpen && !isTargetDead && target.marker !== undefined;
    } else if (event === "repair") [source, target, isOpen] = [{ ...source, ...target }, {}, false];
    else if (!isOpen || isTargetDead) continue;
    else if (event === "fail over") [target, isTargetDead] = [replica, true];
    else if (event === "replicate") [replica, isCovered] = [{ ...target }, hasPolledAtTarget];
    else {
      const key = event === "move lock" ? "lock" : "marker";
      const { [key]: value, ...rest } = source;
      if (value !== undefined) [source, target] = [rest, { ...target, [key]: value }];
    }
    const isGranted = !isOpen && source.marker === "valid" && source.lock === undefined;
    if (isGranted && wasSeen && (isCovered || !witness.owesEnd(7))) return events.join(", ");
  }
  return undefined;
}

test("D5: a repair that brings the marker back without the lock gives no second holder", async () => {
  expect(await besideReturn(openSlots)).toBeUndefined();
});

test.each([
  ["forget the slot", "else this.#owed.add(slot);", ""],
  ["leave the target's marker alone", "endAt(target, slot)", "0"],
  ["don't try again", "for (const slot of this.#owed) this.note(slot);", ""],
])("it does if clients %s", async (_, text, replacement) => {
  const rule = await edited<typeof openSlots>("cluster/open-slots.ts", text, replacement);
  expect(await besideReturn(rule)).toContain("repair");
});

const MOVES = ["find open", "admit", "move marker", "finish", "call off"] as const;

/** The first five events after which the slot's owner votes with a lower floor than at the start. The target's clock is behind. */
function lostFloor(ending: string, events: readonly (typeof MOVES)[number][] = []): string | undefined {
  if (events.length < 5)
    return MOVES.reduce<string | undefined>(
      (found, event) => found ?? lostFloor(ending, [...events, event]),
      undefined,
    );
  const [source, target] = [1_000, 1].map((nowUs, index) => {
    const ids = `${"ab"[index]?.repeat(40)}:${"c".repeat(40)}`;
    const node = new LuaNode(serverOf(ids));
    return { node, admit: () => node.admit(admissionOf(ids), { clockWindowMs: 0, leadMs: 0 }, nowUs) };
  }) as [Server, Server];
  const moveMarker = () => {
    const entry = source.node.data.entries.get(MARKER_KEY);
    if (entry !== undefined) target.node.data.entries.set(MARKER_KEY, entry);
    source.node.data.entries.delete(MARKER_KEY);
  };
  source.admit();
  let [owner, isMoving] = [source, true];
  for (const event of events) {
    if (event === "admit" && (!isMoving || owner.node.marker !== undefined)) owner.admit();
    if (event === "find open") owner.node.run(ending, wireOf([1, MARKER_KEY]), 0);
    if (isMoving && (event === "move marker" || event === "finish")) moveMarker();
    if (isMoving && event === "finish") owner = target;
    isMoving &&= event !== "finish" && event !== "call off";
  }
  owner.admit();
  return owner.node.marker?.floor === 1_000 ? undefined : events.join(", ");
}

type Server = Readonly<{ node: LuaNode; admit: () => unknown }>;

test("D5, S2: no order of findings, admissions and moves loses the floor", () => {
  expect(lostFloor(END_INCARNATION_SCRIPT)).toBeUndefined();
});

test("one does if a finding deletes the marker", () => {
  expect(lostFloor("redis.call('DEL', KEYS[1])")).toContain("finish");
});
