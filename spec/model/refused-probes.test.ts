/**
 * M6: can a refused probe confirm the old primary after its address has moved? Runs the production `RefusedProbes` through every sequence
 * of a few events. All replicas have one address, the new primary refuses the client too, and the client's clock is slow by ρ.
 */
import { describe, expect, test } from "vitest";

import type { Clock } from "../../src/clock/clock.ts";
import * as production from "../../src/mandate/refused-probes.ts";
import type { Refusal } from "../../src/redis/authority.ts";
import { weakened, type Weakening } from "./weakened.ts";

const TERMS = { addressMoveMs: 5_000, driftFactor: 0.085 };

/** Where the address moves. */
type Failover =
  | "to a replica as it is promoted"
  | "to a promoted replica within five minutes, unless that was replaced"
  | "to any server";

interface Setup {
  readonly failover: Failover;
  /** What the server behind the address refuses of each probe. */
  readonly refusal: Refusal;
  /** What the old primary refuses of other programs during each probe. They don't knock, and M5 keeps other probes away. */
  readonly others: readonly Exclude<Refusal, "knock">[];
  readonly replicas: number;
  readonly isDeclared: boolean;
  /** Whether the client has had a probe accepted long after its first reading. */
  readonly isOld: boolean;
  readonly limit?:
    | "the replica was replaced"
    | "the statistics are reset"
    | "both servers are full"
    | "the client can't knock";
}

/** The old primary, and one client with an open session to it. Times are real, in ms. */
class World {
  now = 0;
  /** When a client first reached the new primary. */
  movedAt = Infinity;
  promotedAt = Infinity;
  /** A replica acknowledges all that is written, unless it was promoted behind a partition. */
  replicas: { stuckAt?: number }[];
  syncs: number;
  readonly refusals: Record<Refusal, number> = { connection: 0, login: 0, knock: 0 };
  /** Every reply to INFO so far: all that the client learns from the server. */
  readonly replies: string[] = [];
  isDeclared: boolean;
  isConfirmedTooLate = false;
  #offset = 0;
  #startedAt = -3_600_000;
  #reachedAt = 0;
  #probes: production.RefusedProbes;
  readonly #rule: typeof production;
  readonly #setup: Setup;
  readonly #clock: Clock = {
    now: () => this.now * (1 - TERMS.driftFactor),
    coarseNow: () => this.#clock.now(),
    whenRead: (run) => run(),
    at: (instant, run) => {
      this.now = instant / (1 - TERMS.driftFactor);
      run();
      return { cancel: () => {} };
    },
  };

  constructor(rule: typeof production, setup: Setup) {
    const { replicas, isDeclared } = setup;
    this.#rule = rule;
    this.#setup = setup;
    this.replicas = Array.from({ length: replicas }, () => ({}));
    this.syncs = replicas;
    this.isDeclared = isDeclared;
    this.#probes = this.join();
  }

  /** M5: whether a new connection can still reach the old primary. */
  get isReachable(): boolean {
    return this.now <= this.movedAt + TERMS.addressMoveMs;
  }

  /** A new locker of the same process. */
  join(): production.RefusedProbes {
    const call = (command: string) => Promise.resolve(command === "INFO" ? this.#info() : this.#offset++);
    const reachedAgoMs = (this.now - this.#reachedAt) * (1 - TERMS.driftFactor);
    this.#probes = new this.#rule.RefusedProbes({ call }, TERMS, this.#clock, reachedAgoMs);
    this.read();
    return this.#probes;
  }

  /** The server comes back as a primary without replicas, and the client connects again. */
  restart(): void {
    [this.replicas, this.syncs, this.isDeclared] = [[], 0, false];
    this.#startedAt = this.#reachedAt = this.now;
    this.join();
  }

  read(): void {
    const departedReplicas = this.syncs - this.replicas.length;
    this.#probes.noteReading({ departedReplicas, replicas: this.replicas.length });
  }

  async accept(): Promise<void> {
    this.#reachedAt = this.now;
    await this.#probes.confirm(() => Promise.resolve({}), this.isDeclared);
  }

  /** True if the refusal counts as a confirmation. */
  async refuse(): Promise<boolean> {
    const { isReachable } = this;
    const { refusal, others } = this.#setup;
    const probe = (knocks: boolean) => {
      const isCounted = isReachable && (knocks || refusal !== "knock");
      for (const kind of new Set([...others, ...(isCounted ? [refusal] : [])])) this.refusals[kind]++;
      return Promise.resolve({ fault: "refused", refusal });
    };
    const isConfirmed = (await this.#probes.confirm(probe, this.isDeclared)).fault === undefined;
    this.isConfirmedTooLate ||= isConfirmed && !isReachable;
    return isConfirmed;
  }

  promote(isCutOff: boolean): void {
    this.promotedAt = this.now;
    this.replicas.shift();
    if (isCutOff) this.replicas.push({ stuckAt: this.#offset });
  }

  #info(): string {
    const reply = [
      `uptime_in_seconds:${Math.ceil((this.now - this.#startedAt) / 1_000)}`,
      `rejected_connections:${this.refusals.connection}`,
      `errorstat_WRONGPASS:count=${this.refusals.login}`,
      `errorstat_NOPROTO:count=${this.refusals.knock}`,
      `sync_full:${this.syncs}\nsync_partial_ok:0\nconnected_slaves:${this.replicas.length}`,
      ...this.replicas.map(
        ({ stuckAt = this.#offset }, i) => `slave${i}:ip=sidecar,state=online,offset=${stuckAt}`,
      ),
      `master_repl_offset:${this.#offset}`,
    ].join("\n");
    this.replies.push(reply);
    return reply;
  }
}

type Event = readonly [name: string, isPossible: (world: World) => boolean, run: (world: World) => unknown];

function eventsOf({ failover, limit }: Setup): readonly Event[] {
  const isLate = failover.includes("five minutes");
  const always = () => true;
  const mayPromote = (world: World) => world.promotedAt === Infinity && world.replicas.length > 0;
  const promoting = (isCutOff: boolean) => (world: World) => {
    world.promote(isCutOff);
    world.movedAt = world.now + (isLate ? 290_000 : 0);
  };
  const attaching = (world: World) => {
    world.syncs++;
    world.replicas.push({});
    if (isLate) world.read();
  };
  const resetting = (world: World) => (world.syncs = 0);
  // A late move is noticed only by a client that has seen the replica, so it reads each new one, and neither joins nor meets a restart.
  const mayAttach = (world: World) =>
    !isLate || limit === "the replica was replaced" || world.promotedAt === Infinity;
  return [
    ["a replica is promoted", mayPromote, promoting(false)],
    ["a replica is promoted behind a partition", mayPromote, promoting(true)],
    [
      "the address moves to another server",
      (world) => failover.includes("any") && world.movedAt === Infinity,
      (world) => (world.movedAt = world.now),
    ],
    ["a replica attaches", mayAttach, attaching],
    ["a replica leaves", (world) => world.replicas.length > 0, (world) => world.replicas.pop()],
    ["the primary restarts", (world) => !isLate && world.isReachable, (world) => world.restart()],
    ["the statistics are reset", () => limit === "the statistics are reset", resetting],
    ["a locker joins", () => !isLate, (world) => world.join()],
    ["the client reads INFO", always, (world) => world.read()],
    ["a probe is accepted", (world) => world.isReachable, (world) => world.accept()],
    ["a probe is refused", always, (world) => world.refuse()],
    ["6 s pass", always, (world) => (world.now += 6_000)],
  ];
}

async function worldAfter(rule: typeof production, setup: Setup, events: readonly Event[]): Promise<World> {
  const world = new World(rule, setup);
  if (setup.isOld) {
    world.now += 600_000;
    await world.accept();
  }
  for (const [, , run] of events) await run(world);
  return world;
}

/** After each sequence, the client asks as soon as the address can no longer lead to the old primary. */
async function lateConfirmation(
  rule: typeof production,
  setup: Setup,
  most: number,
  past: readonly Event[] = [],
): Promise<string | undefined> {
  const world = await worldAfter(rule, setup, past);
  const possible = eventsOf(setup).filter(([, isPossible]) => past.length < most && isPossible(world));
  if (world.movedAt < Infinity) {
    world.now = Math.max(world.now, world.movedAt + TERMS.addressMoveMs + 1);
    await world.refuse();
  }
  if (world.isConfirmedTooLate) return past.map(([name]) => name).join(", ");
  for (const event of possible) {
    const found = await lateConfirmation(rule, setup, most, [...past, event]);
    if (found !== undefined) return found;
  }
  return undefined;
}

const AT_ONCE = "to a replica as it is promoted";
const LATE = "to a promoted replica within five minutes, unless that was replaced";
const ANYWHERE = "to any server";
const START = { replicas: 1, isDeclared: true, isOld: false };
const BOTH_FULL = { refusal: "connection", others: ["connection", "login"] } as const;

const SAFE: readonly Setup[] = (
  [
    { failover: ANYWHERE, refusal: "knock", others: ["connection", "login"] },
    { failover: ANYWHERE, refusal: "connection", others: ["login"] },
    { failover: ANYWHERE, refusal: "login", others: ["connection"] },
    { failover: AT_ONCE, ...BOTH_FULL },
    { failover: LATE, ...BOTH_FULL },
  ] as const
).flatMap((move) => [
  { ...move, ...START },
  { ...move, replicas: 2, isDeclared: false, isOld: true },
]);

/** A late move has fewer kinds of events. */
const eventsMaxOf = ({ failover }: Setup) => (failover === LATE ? 5 : 4);

/** The limits in spec/limits.md. */
const UNSAFE: readonly Setup[] = [
  { ...START, ...BOTH_FULL, failover: LATE, limit: "the replica was replaced" },
  { ...START, ...BOTH_FULL, failover: AT_ONCE, limit: "the statistics are reset" },
  { ...START, ...BOTH_FULL, failover: ANYWHERE, limit: "both servers are full" },
  { ...START, refusal: "login", others: ["login"], failover: ANYWHERE, limit: "the client can't knock" },
];

const WEAKENINGS: readonly Weakening[] = [
  ["a refusal that the server has counted", "after.refusals[kind] <= before.refusals[kind]", "false"],
  ["a count of knocks alone", "errorstat_NOPROTO:count=", "errorstat_(?:NOPROTO|WRONGPASS):count="],
  [
    "a count of connections alone",
    "rejected_connections:",
    "(?:rejected_connections:|errorstat_WRONGPASS:count=)",
  ],
  ["the count of departures", "departed === before", "true"],
  ["a reading from addressMoveMs before the accepted probe", "since <= this.#unmovedAt", "since <= askedAt"],
  ["a process that is old enough", "isDeclared || startedBy <= this.#unmovedAt", "true"],
  ["as many replicas as before", "acknowledged.length >= this.#online", "true"],
  [
    "the largest count",
    "Math.max(0, ...this.#counts.map(({ online }) => online))",
    "this.#counts[0]?.online ?? 0",
  ],
  ["five minutes of memory", "DEPARTED_MS = 300_000", "DEPARTED_MS = 0"],
  [
    "acknowledgements from every replica",
    "Math.min(...sample.acknowledged)",
    "Math.max(...sample.acknowledged)",
  ],
  ["the acknowledgement of a later write", "passed > each.offset", "passed >= each.offset"],
  ["the allowance for a slow clock", "addressMoveMs * (1 - driftFactor)", "addressMoveMs"],
];

describe("M6: after the address has moved, a refused probe", () => {
  test.each(SAFE)(
    "confirms nothing if it moved $failover (a refused $refusal, $replicas replicas)",
    async (setup) => {
      expect(await lateConfirmation(production, setup, eventsMaxOf(setup))).toBeUndefined();
    },
  );

  test.each(UNSAFE)("can confirm the old primary in this case: $limit", async (setup) => {
    expect(await lateConfirmation(production, setup, 5)).toBeDefined();
  });

  test.each(WEAKENINGS)("can confirm the old primary without %s", async (_, text, replacement) => {
    const rule = await weakened<typeof production>("mandate/refused-probes.ts", text, replacement);
    let found: string | undefined;
    for (const setup of SAFE) found ??= await lateConfirmation(rule, setup, eventsMaxOf(setup));
    expect(found).toBeDefined();
  });
});

test.each(SAFE)(
  "M6: a refused probe confirms a primary that keeps its replicas (a refused $refusal, $replicas replicas)",
  async (setup) => {
    expect(await (await worldAfter(production, setup, [])).refuse()).toBe(true);
  },
);

// So a rule that closed this limit would also stop locks on every full primary, against docs/servers.md#failover.
test("M6: if both servers are full, a move to a server that never attached changes no reply to the client", async () => {
  const repliesIf = async (movedAt: number) => {
    const world = await worldAfter(production, { ...START, ...BOTH_FULL, failover: ANYWHERE }, []);
    world.movedAt = movedAt;
    for (; world.now < 4 * TERMS.addressMoveMs; world.now += 1_000) await world.refuse();
    return { isReachable: world.isReachable, replies: world.replies };
  };
  const [moved, unmoved] = [await repliesIf(0), await repliesIf(Infinity)];
  expect([moved.isReachable, unmoved.isReachable]).toEqual([false, true]);
  expect(moved.replies).toEqual(unmoved.replies);
});
