/**
 * D5: can a rival get a key while its lease goes on key by key? Runs the production steps for every placement of the slot's keys, with
 * every three events at any moments of the round. The scripts are modeled.
 */
import { expect, test } from "vitest";

import * as production from "../../src/fleet/guard/key-by-key.ts";
import { edited } from "./weakened.ts";

const KEYS = ["marker", "{k}:fence", "k"] as const;
const EVENTS = [...KEYS, "finish", "call off", "restart target", "tick"] as const;
type Key = (typeof KEYS)[number];
type Event = (typeof EVENTS)[number];

/** The old validity, the new ttl, and the quarantine. */
const [VALID_UNTIL, TTL, Z] = [2, 4, 4];
/** Before each of the seven requests of a round, and after it. */
const MOMENTS = 8;

class World {
  now = 0;
  owner: "source" | "target" = "source";
  isMoving = true;
  /** Whether the move was called off while the target had a key, and at which moment. */
  strandedAt = Infinity;
  rivalAt = Infinity;
  readonly at: Partial<Record<Key, "source" | "target">>;
  /** The record's end, and the Redis expiry of a lock that doesn't linger. */
  readonly ends: Record<string, number> = { "{k}:fence": VALID_UNTIL, k: VALID_UNTIL };
  #votesFrom: number | undefined;

  constructor(moved: readonly Key[]) {
    this.at = Object.fromEntries(KEYS.map((key) => [key, moved.includes(key) ? "target" : "source"]));
  }

  happen(event: Event, moment: number): void {
    const on = (server: string) => KEYS.filter((key) => this.at[key] === server);
    if (event === "tick") this.now++;
    else if (event === "restart target") for (const key of on("target")) delete this.at[key];
    else if (this.isMoving && event === "call off") {
      this.isMoving = false;
      if (on("source").length < KEYS.length) this.strandedAt = moment;
    } else if (this.isMoving && event === "finish") {
      if (on("source").length === 0) [this.isMoving, this.owner] = [false, "target"];
    } else if (this.isMoving && event !== "call off" && event !== "finish" && this.at[event] === "source")
      this.at[event] = "target";
    this.#tryRival();
  }

  /** A strict rival waits out the quarantine of a new incarnation. One without a guard is stopped only by the lock, if that survives. */
  #tryRival(): void {
    if (this.isMoving) return;
    this.#votesFrom ??= this.owner === "source" && this.at.marker === "source" ? 0 : this.now + Z;
    const isIntact = this.at.k === this.owner && this.at["{k}:fence"] === this.owner;
    const isFree = this.at.k !== this.owner || Object.values(this.ends).some((end) => end <= this.now);
    if (isFree && (isIntact || this.now >= this.#votesFrom)) this.rivalAt = Math.min(this.rivalAt, this.now);
  }

  /** The reply of ONE_KEY, or of the cluster in its place. */
  run(server: "source" | "target", [key, name, , ttl = 0]: production.Step): number | "ASK" | "MOVED" {
    if (server !== this.owner && !this.isMoving && server === "source") return "MOVED";
    const isHere = this.at[key as Key] === server;
    if (!isHere && server === "source" && this.isMoving) return "ASK";
    if (name === "delete marker") {
      if (isHere) delete this.at.marker;
      return 1;
    }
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

/** Whether the round counts, and whether a rival then holds the key within its validity. */
async function play(rule: typeof production, moved: readonly Key[], plan: Plan, remembersTarget: boolean) {
  const world = new World(moved);
  let moment = 0;
  const pass = () => {
    for (const [at, event] of plan) if (at === moment) world.happen(event, moment);
    moment++;
  };
  const request = { op: "extend", keys: ["k"], holder: "v", tauUs: 0, ttlMs: TTL } as const;
  let hasAskedTarget = false;
  const slot: production.MovingSlot = {
    async atOwner(step) {
      pass();
      const reply = remembersTarget && moved.includes(step[0] as Key) ? "ASK" : world.run("source", step);
      if (reply !== "ASK") return { reply };
      return { atTarget: async () => (pass(), (hasAskedTarget = true), world.run("target", step)) };
    },
  };
  const isGranted = await rule.runSteps(
    rule.stepsOf(request, { lingerMs: 0, fenceTtlMs: 0 }),
    slot,
    "marker",
  );
  const counts = isGranted && world.now < VALID_UNTIL;
  while (moment < MOMENTS) pass();
  for (const event of [...KEYS, "finish", ...Array<Event>(TTL).fill("tick")] as const)
    world.happen(event, moment);
  // Keys that leave and are stranded unseen count as deleted, which S1 excludes. But no round may count after that.
  const isExcluded = !hasAskedTarget && ![0, Infinity].includes(world.strandedAt);
  return { counts, isUnsafe: counts && world.rivalAt < TTL && !isExcluded };
}

async function search(rule: typeof production, remembersTarget = false) {
  const placements = KEYS.reduce<Key[][]>((all, key) => all.flatMap((some) => [some, [...some, key]]), [[]]);
  const counted = new Set<string>();
  for (const moved of placements)
    for (const plan of plans(3)) {
      const { counts, isUnsafe } = await play(rule, moved, plan, remembersTarget);
      if (isUnsafe) return { unsafe: `${moved.join(", ")} moved, then ${plan.join("; ")}` };
      if (counts) counted.add(moved.join());
    }
  return { placements: counted.size };
}

test("D5: an extension can count wherever the keys are, and no rival gets the key within its validity", async () => {
  expect(await search(production)).toEqual({ placements: 8 });
});

test("a rival can if the client asks the target without asking the owner", async () => {
  expect(await search(production, true)).toHaveProperty("unsafe");
});

test.each([
  ["the record", '[fenceKey(key), "extend record", value, ttlMs, ttlMs + fenceTtlMs],', ""],
  ["the lock", '[key, "extend lock", value, ttlMs, ttlMs + lingerMs],', ""],
  ["deleting the marker", '[marker, "delete marker", ""], ', ""],
  ["a look at each reply", "!== 1) return false;", "=== -1) return false;"],
])("a rival can if the round does without %s", async (_, text, replacement) => {
  const rule = await edited<typeof production>("fleet/guard/key-by-key.ts", text, replacement);
  expect(await search(rule)).toHaveProperty("unsafe");
});
