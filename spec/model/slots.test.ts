/**
 * M8, T10: every order of a few events around one move of a hash slot, which may be finished, or called off and repaired. With the real Lua,
 * the requests of a half moved slot, and rules.ts. No client remembers the slot's mark, as if each request came from a new process.
 */
import { describe, expect, test } from "vitest";

import { Commands } from "../../lab/sim/redis/commands.ts";
import { Keyspace } from "../../lab/sim/redis/keyspace.ts";
import { isFailure } from "../../lab/sim/redis/lua.ts";
import { giveApart, type Move, takeApart } from "../../src/cluster/half-moved.ts";
import type { Link } from "../../src/redis/link.ts";
import { count, handOverMs, type Stamp, stampOf, validityMs } from "../../src/rules.ts";
import * as calls from "../../src/table/calls.ts";
import { FIELDS } from "../../src/table/names.ts";
import { LUA } from "../../src/table/script.ts";
import { wordsOf, type Words } from "../../src/table/words.ts";
import { at, LONE } from "../../test/kernel/table/server.ts";

const [TABLE, KEY] = ["holdfast:key:table:{0}", "k"];
const QUARANTINE_MS = LONE.horizonMs + handOverMs(0, LONE);
/** Two of these outlast a lease and a quarantine, and one does neither. */
const STEP_MS = 6_500;
const DEPTH = 9;

interface Lease extends calls.Request {
  readonly validUntil: number;
  readonly stamps: readonly Stamp[];
}

interface Setup {
  readonly shape: "x" | "s";
  readonly ttlMs: number;
  /** Changes of the rules. */
  readonly script?: string;
  readonly quarantineMs?: number;
}

/** Server 0 has the slot until the move is finished. */
class World {
  data = [new Keyspace(), new Keyspace()] as const;
  restores = [0, 0];
  phase: "stable" | "open" | "called off" | "finished" = "stable";
  nowMs = 0;
  /** The last is the latest. */
  leases: readonly Lease[] = [];
  serial = 0;
  steps: readonly string[] = [];
  readonly setup: Setup;

  constructor(setup: Setup) {
    this.setup = setup;
  }

  after(step: string): World {
    const data = this.data.map((each) => each.copy());
    return Object.assign(new World(this.setup), this, {
      data,
      restores: [...this.restores],
      steps: [...this.steps, step],
    });
  }

  get owner(): 0 | 1 {
    return this.phase === "finished" ? 1 : 0;
  }

  has(server: 0 | 1, name: string): boolean {
    return this.data[server].peek(name, at(this.nowMs)) !== undefined;
  }

  /** Like MIGRATE with REPLACE. One that times out leaves the key on both servers. */
  migrate(from: 0 | 1, name: string, keeps = false): boolean {
    if (!this.has(from, name)) return false;
    this.data[1 - from]?.take(keeps ? this.data[from].copy() : this.data[from], (each) => each === name);
    this.restores[1 - from]!++;
    if (from === 1) this.nowMs++;
    return true;
  }

  /** A server runs a script only if it has all of its keys, while it is moving them. */
  run(server: 0 | 1, script: string, words: readonly string[]): unknown {
    const missing = words.slice(1, 1 + Number(words[0])).filter((name) => !this.has(server, name));
    if (this.phase === "open" && server === 0 && missing.length > 0) throw new Error("ASK 0 target:1");
    const info = () => `master_replid:${server}\ncmdstat_restore-asking:calls=${this.restores[server]}`;
    const around = {
      refuses: undefined,
      isReplica: false,
      info,
      cluster: () => "",
      publish: () => false,
      random: () => 0,
    };
    const reply = new Commands(this.data[server], around, at(this.nowMs)).evaluate(
      script === LUA ? (this.setup.script ?? LUA) : script,
      words,
    );
    if (isFailure(reply)) throw new Error(reply.err);
    return reply;
  }

  /** `apart`: what a client does after the slot's primary has refused the call. */
  async send(words: readonly Words[], apart?: (move: Move) => Promise<unknown>): Promise<unknown> {
    const linkTo = (server: 0 | 1) =>
      ({
        keyPrefix: "",
        call: async (command: string, script: string, ...rest: string[]) =>
          command === "ASKING" || this.run(server, script, rest),
      }) as unknown as Link;
    try {
      return this.run(this.owner, LUA, wordsOf(words));
    } catch (error) {
      if (!String(error).includes("ASK")) throw error;
      return apart?.({ link: linkTo(0), targetAt: async () => linkTo(1) });
    }
  }

  /** Begins and dates an incarnation, if one is due. */
  async tend(): Promise<void> {
    const [process, table] = [`master_replid:${this.owner}`, this.data[this.owner].peek(TABLE, 0)?.value];
    const text = (table as Map<string, string> | undefined)?.get(FIELDS.head) ?? "";
    if (calls.parseHead(text)?.process === process) return;
    const head = calls.newHead("n", { process, past: "new", lineage: "", evicted: "" });
    await this.send([
      calls.amend(text, { ...head, dateUs: this.serial === 0 ? 0 : at(this.nowMs) }, false, TABLE),
    ]);
  }

  /** The lease after this request, if its vote counts. */
  async ask(request: calls.Request, lease?: Lease): Promise<Lease | undefined> {
    const process = `master_replid:${this.owner}`;
    await this.tend();
    const words = [
      calls.take([request], { terms: LONE, self: calls.selfOf(LONE, "me"), prefix: "", table: TABLE }),
      new calls.Known("", process),
    ];
    const apart = (move: Move) =>
      takeApart(move, words, [request], { needsPlainKeys: false, timeUs: () => at(this.nowMs) });
    const reply = await this.send(words, lease && apart);
    const head = calls.isTaken(reply) ? calls.parseHead(reply[2]) : undefined;
    if (!calls.isTaken(reply) || head?.process !== process) return undefined;
    const isOld = at(this.nowMs - (this.setup.quarantineMs ?? QUARANTINE_MS)) >= head.dateUs;
    const [vote] = calls.answersIn(reply, [request], 0, { ...head, isOld });
    if (vote === undefined || vote.reason !== undefined) return undefined;
    const win = count(
      [vote],
      LONE,
      lease && { ...lease, isValid: request.kind === "extend", isAdoption: request.kind === "adopt" },
    );
    const validUntil = this.nowMs + validityMs(request.ttlMs, LONE);
    return win && { ...request, fence: lease?.fence ?? win.fence, validUntil, stamps: [stampOf(vote)] };
  }

  async lock(shape: "x" | "s"): Promise<Lease | undefined> {
    const { ttlMs } = this.setup;
    await this.tend();
    const holder = `h${this.serial++}`;
    return this.ask({ kind: "lock", keys: [KEY], shape, holder, ttlMs, fence: 0, keeper: "-", from: "-" });
  }

  async extend(position: number): Promise<boolean> {
    const lease = this.leases.at(position);
    if (lease === undefined || lease.validUntil <= this.nowMs) return false;
    const extended = await this.ask({ ...lease, kind: "extend" }, lease);
    this.leases = this.leases.with(position, extended ?? lease);
    return true;
  }

  async release(): Promise<boolean> {
    const [lease, ...others] = this.leases;
    if (lease === undefined) return false;
    this.leases = others;
    const words = [calls.give([{ ...lease, wakes: true }], "", TABLE)];
    await this.send(words, (move) => giveApart(move, words, [lease], TABLE));
    return true;
  }

  enter(phase: World["phase"], from: World["phase"]): boolean {
    return this.phase === from && Boolean((this.phase = phase));
  }

  get key(): string {
    const data = this.data.map(({ entries }) => [...entries].sort(([a], [b]) => a.localeCompare(b)));
    return JSON.stringify([data, this.phase, this.nowMs, this.leases, this.restores], (_, value: unknown) =>
      value instanceof Map ? [...value] : value,
    );
  }
}

/** Each returns whether it could happen. */
const EVENTS: Record<string, (world: World) => boolean | Promise<boolean>> = {
  "a client locks": async (world) => {
    const lease = world.serial < 2 ? await world.lock(world.setup.shape) : undefined;
    if (lease !== undefined) world.leases = [...world.leases, lease];
    return lease !== undefined;
  },
  "the latest holder extends": (world) => world.extend(-1),
  "the earliest holder releases": (world) => world.release(),
  "time passes": (world) => world.nowMs < 3 * STEP_MS && Boolean((world.nowMs += STEP_MS)),
  "the move begins": (world) => world.enter("open", "stable"),
  "the table moves": (world) => world.phase === "open" && world.migrate(0, TABLE),
  "the plain key moves": (world) => world.phase === "open" && world.migrate(0, KEY),
  "both move": (world) =>
    world.phase === "open" && [TABLE, KEY].map((name) => world.migrate(0, name)).includes(true),
  "both are copied": (world) =>
    world.phase === "open" &&
    world.restores[1] === 0 &&
    [TABLE, KEY].map((name) => world.migrate(0, name, true)).includes(true),
  "the move is finished": (world) =>
    !world.has(0, TABLE) && !world.has(0, KEY) && world.enter("finished", "open"),
  "the move is called off": async (world) => world.enter("called off", "open") && (await world.tend(), true),
  "a repair brings the table back": (world) => world.phase === "called off" && world.migrate(1, TABLE),
  "a repair brings both back": (world) =>
    world.phase === "called off" &&
    world.has(1, KEY) &&
    [TABLE, KEY].map((name) => world.migrate(1, name)).includes(true),
  "a repair brings the plain key back": (world) => world.phase === "called off" && world.migrate(1, KEY),
};

/** A writer tries for the key in every state. */
async function search(
  setup: Setup,
): Promise<{ readonly violation?: readonly string[]; readonly grants: number }> {
  const first = new World(setup);
  await first.tend();
  const [worlds, seen] = [[first], new Set<string>()];
  let grants = 0;
  for (const world of worlds) {
    const writer = await world.after("").lock("x");
    const isWrong = ({ validUntil, fence }: Lease) =>
      validUntil > world.nowMs || fence >= Number(writer?.fence);
    if (writer !== undefined && world.leases.some(isWrong)) return { violation: world.steps, grants };
    if (writer !== undefined && world.phase !== "stable") grants++;
    for (const [step, happen] of world.steps.length < DEPTH ? Object.entries(EVENTS) : []) {
      const next = world.after(step);
      if ((await happen(next)) && seen.size < seen.add(next.key).size) worlds.push(next);
    }
  }
  return { grants };
}

const [WRITER, LONG_WRITER, READER] = [
  { shape: "x", ttlMs: LONE.horizonMs },
  { shape: "x", ttlMs: 2 * LONE.horizonMs },
  { shape: "s", ttlMs: LONE.horizonMs },
] as const;

test.each([WRITER, LONG_WRITER, READER])(
  "no writer gets a held key or an old fence, with %j",
  async (setup) => {
    const { violation, grants } = await search(setup);
    expect(violation).toBeUndefined();
    expect(grants).toBeGreaterThan(0);
  },
);

function without(text: string, replacement: string): string {
  expect(LUA).toContain(text);
  return LUA.replace(text, replacement);
}

test.each<[string, () => Setup]>([
  [
    "a quarantine",
    () => ({ ...WRITER, quarantineMs: 0, script: without("if quarantine ~= '0' and", "if false and") }),
  ],
  ["an ended entry that stays", () => ({ ...WRITER, script: without("hides_until(other) < now", "true") })],
  [
    "a reader's entry that stays",
    () => ({ ...READER, script: without("entry.place > 0 or entry.relied", "entry.relied") }),
  ],
  [
    "a late release that leaves its entry",
    () => ({ ...LONG_WRITER, script: without(" or entry.relied < now)", ")") }),
  ],
  [
    "a late release that leaves the usual path",
    () => ({ ...LONG_WRITER, script: without("if are_own and time then", "if false then") }),
  ],
])("one does without %s", async (_, setup) => {
  expect((await search(setup())).violation).toBeDefined();
});

describe("what T10 leaves open", () => {
  async function after(...steps: string[]): Promise<World> {
    const world = new World(LONG_WRITER);
    await world.tend();
    for (const step of ["a client locks", ...steps]) expect(await EVENTS[step]?.(world), step).toBe(true);
    return world;
  }
  const WAIT = ["time passes", "time passes"];
  const RIVAL = ["a client locks", "a repair brings both back"];
  const undone = () => after("the move begins", "both move", "the move is called off", ...WAIT, ...RIVAL);

  test.each(["confirm", "adopt"] as const)(
    "a copied entry lets a request to %s win beside a rival",
    async (kind) => {
      const world = await undone();
      const [first, rival] = world.leases as [Lease, Lease];
      expect(await world.ask({ ...first, kind }, first)).toBeDefined();
      expect(rival.validUntil).toBeGreaterThan(world.nowMs);
    },
  );

  test("no script can refuse that and spare the leases of a primary that has only received another slot", async () => {
    const [copied, kept] = [await undone(), await after(...WAIT)];
    kept.restores[0] = 2;
    const seenIn = ({ data, restores }: World) => [data[0].entries, restores[0]];
    expect(seenIn(copied)).toEqual(seenIn(kept));
  });

  test("a release that runs again on its copied entry, within a horizon, frees a rival's key", async () => {
    const world = await after("the move begins", "both are copied", "the move is called off");
    const [first] = world.leases as [Lease];
    for (const step of ["the earliest holder releases", ...RIVAL]) await EVENTS[step]?.(world);
    const [rival] = world.leases;
    world.leases = [first];
    await world.release();
    expect(rival?.validUntil).toBeGreaterThan(world.nowMs);
    expect(await world.lock("x")).toBeDefined();
  });
});
