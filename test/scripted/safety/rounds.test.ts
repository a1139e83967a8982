/** Every kind of round that gives or prolongs a validity, through each fault that could make it claim too much. */
import type { Lease } from "../../../src/index.ts";
import type { Client } from "../../../lab/sim/index.ts";
import { type Bid, type Role, SINGLE, type Stage, sweep, testStories } from "./stage.ts";

/** Prepares a round on the key `k` that asks for `ttlMs`, and returns the function that begins it. */
type Round = (stage: Stage, holder: Client, ttlMs: number) => Promise<() => Promise<unknown>>;

const acquire =
  (bid: Bid): Round =>
  async (stage, holder, ttlMs) =>
  () =>
    stage.bid(holder, { ...bid, ttlMs });

/** The round comes when 400 ms of a lock of 1 s have passed. */
const later =
  (bid: Bid, round: (lease: Lease, ttlMs: number, stage: Stage) => Promise<unknown>): Round =>
  async (stage, holder, ttlMs) => {
    const lease = await stage.take(holder, bid);
    await stage.pass(400);
    return () => round(lease, ttlMs, stage);
  };

const extend = (lease: Lease, ttlMs: number) => lease.extend(ttlMs);

const ROUNDS = {
  "an acquire": acquire({}),
  "a reader's acquire": acquire({ isShared: true }),
  "an acquire of two keys": acquire({ beside: ["a"] }),
  "an extension": later({}, extend),
  "a reader's extension": later({ isShared: true }, extend),
  "an extension of two keys": later({ beside: ["a"] }, extend),
  "a downgrade": later({}, (lease, _, { referee }) => (referee.share(lease), lease.downgrade())),
  "a batch of extensions": async (stage, holder, ttlMs) => {
    await stage.run(
      Promise.all(["a", "k"].map((key) => stage.bid(holder, { key, ttlMs, autoExtend: true }))),
    );
    await stage.pass(200);
    return () => holder.process.sleep(200);
  },
  "an adoption": async (stage, holder, ttlMs) => {
    const lease = await stage.take(holder);
    await stage.pass(300);
    const token = await stage.run(lease.detach());
    return () => stage.adopt(holder, lease, token!, { ttlMs });
  },
  "a handover": async (stage, holder, ttlMs) => {
    const lease = await stage.take(holder);
    const granted = stage.referee.expect({ keys: ["k"] });
    const next = holder.locker.acquire("k", { ttlMs, autoExtend: false }).then(granted, stage.tolerate);
    await stage.pass(5);
    return () => (void lease.release(), next);
  },
} satisfies Record<string, Round>;

type Kind = keyof typeof ROUNDS;

const KINDS = Object.keys(ROUNDS) as Kind[];
/** The client counts votes without regard to the keys, and a quorum's stories take three times as long. */
const COUNTED: readonly Kind[] = [
  "an extension",
  "a downgrade",
  "a batch of extensions",
  "an adoption",
  "a handover",
];

const QUORUM: Role = { quarantineTtlMs: 1_000, nodeTimeoutMs: 50 };
const PATIENT: Role = { ...SINGLE, quarantineTtlMs: 1_000, nodeTimeoutMs: 900 };

/** Begins the round, and lets `ms` pass or the round end. */
async function play(stage: Stage, begin: () => Promise<unknown>, ms: number): Promise<void> {
  let hasEnded = false;
  void begin()
    .catch(stage.tolerate)
    .then(() => (hasEnded = true));
  await stage.pass(ms, () => hasEnded);
}

/** No further round helps the holder, and the rival tries until just before the validity ends. */
async function outlast(stage: Stage, holder: Client, rival: Client): Promise<void> {
  stage.isolate(holder);
  const lease = stage.referee.held.find(({ keys }) => keys.includes("k"));
  if (lease !== undefined) await stage.besiege(rival, lease, 1_000, { key: "k" });
}

/** The end of the longest validity, or now. */
function validUntil({ world, referee }: Stage): number {
  return world.clock.now() + Math.max(0, ...referee.held.map((lease) => lease.remainingMs()));
}

/** The story goes on, so that the referee can show what a gain leads to. */
function expectNoGain(stage: Stage, before: number): void {
  if (validUntil(stage) > Math.max(before, stage.world.clock.now()) + 1) stage.fail("the round has counted");
}

testStories({
  // C1, T3: the validity counts from the request, and each key has the whole ttl.
  ...sweep("the replies to % take 150 ms", KINDS, async (stage, kind) => {
    const [holder, rival] = await stage.pair(PATIENT);
    const begin = await ROUNDS[kind](stage, holder, 1_000);
    stage.world.network.path("n2", holder.process.name).delayMs = 150;
    await play(stage, begin, 900);
    await stage.pass(150);
    if (stage.referee.held.length === 0) stage.fail("the round gave no lease");
    await outlast(stage, holder, rival);
  }),

  // C1: no round gives more validity than a quarantine covers.
  ...sweep("the server is flushed after % with a ttl beyond the quarantine", KINDS, async (stage, kind) => {
    const [holder, rival] = await stage.pair(PATIENT);
    await play(stage, await ROUNDS[kind](stage, holder, 8_000), 900);
    stage.node("n2").flush();
    await outlast(stage, holder, rival);
  }),

  // Neither the request nor the release that undoes it touches the rival's lock.
  ...sweep("% arrives when the rival has the key", KINDS, async (stage, kind) => {
    const [holder, rival] = await stage.pair(PATIENT);
    const begin = await ROUNDS[kind](stage, holder, 1_000);
    const arrive = stage.delay(holder, "n2");
    void begin().catch(stage.tolerate);
    await stage.pass(1_010);
    const lease = await stage.take(rival);
    arrive();
    await stage.watch(100);
    await stage.besiege(await stage.start(PATIENT), lease, 1_000, { isShared: true });
  }),

  // T6
  ...sweep("% reaches one node of three", COUNTED, async (stage, kind) => {
    const [holder, rival] = await stage.pair(QUORUM, { ...QUORUM, cut: ["n1"] });
    const begin = await ROUNDS[kind](stage, holder, 1_000);
    for (const node of ["n2", "n3"]) stage.delay(holder, node);
    const before = validUntil(stage);
    await play(stage, begin, 300);
    expectNoGain(stage, before);
    await outlast(stage, holder, rival);
  }),

  // C1: each clock is within W of the holder's estimate, but they aren't within W of each other.
  ...sweep("two clocks are 190 ms apart during %", COUNTED, async (stage, kind) => {
    const role = { ...QUORUM, cut: ["n3"] };
    await stage.init(role);
    const holder = await stage.start(role);
    const begin = await ROUNDS[kind](stage, holder, 1_000);
    stage.setClocks({ n1: 95, n2: -95 });
    const before = validUntil(stage);
    await play(stage, begin, 250);
    expectNoGain(stage, before);
  }),
});
