/**
 * Short simulated runs in which three lockers in two processes compete for the same keys through one fault. Where they can, their quorums
 * share only n2, and the fault hits n2 or the holder. That finds two holders far sooner than `npm run sim` does.
 */
import type { Client, SimLockerOptions, Simulation } from "../../../lab/sim/index.ts";
import { type Stage, testStories } from "./stage.ts";
import { type Caller, MAX_TTL_MS, probe, TTL_MS, USES } from "./uses.ts";

const LAYOUTS = {
  bare: {},
  full: { keyPrefix: "p:" },
  single: { mode: "single", knows: ["n2"], restartGuard: "strict" },
  replicated: { mode: "single", knows: ["n2"], waitReplicas: 1 },
  shards: { mode: "single", shards: { x: ["n1"], y: ["n2"], z: ["n3"] } },
  memory: { mode: "memory" },
} satisfies Record<string, SimLockerOptions>;

type Fault = (world: Simulation, holder: Client, rivals: readonly Client[]) => void;

const isolate: Fault = ({ network, servers }, { process }) => {
  for (const { name } of servers) network.cut(process.name, name);
};

const FAULTS = {
  none: () => {},
  isolate,
  restart: (world, holder, rivals) => {
    world.server("n2").kill();
    world.server("n2").start("nothing");
    for (const client of [holder, ...rivals]) client.disconnect("n2");
  },
  flush: (world) => world.server("n2").flush(),
  failover: (world) => world.server("n2").failOver("old-snapshot"),
  "clock ahead": (world, holder, rivals) => {
    isolate(world, holder, rivals);
    world.server("n2").stepClock(world.prng.pick([90, 5_000]));
  },
  "clock ahead and back": (world) => {
    world.server("n2").stepClock(5_000);
    world.server("n2").expire();
    world.clock.at(world.clock.now() + 100, () => world.server("n2").setClockRight());
  },
  "late replies": ({ network, clock }, { process }) => {
    network.path("n2", process.name).cut();
    clock.at(clock.now() + 600, () => network.path("n2", process.name).heal());
  },
  "lost replica": (world) => {
    const server = world.server("n2");
    server.takeSnapshot();
    server.replicas = 0;
    world.clock.at(world.clock.now() + MAX_TTL_MS, () => {
      server.failOver("old-snapshot");
      server.replicas = 1;
    });
  },
  "same server twice": (_, _holder, rivals) => rivals.forEach((rival) => rival.redirect("n2", "n3")),
  "another server": (_, holder, rivals) =>
    [holder, ...rivals].forEach((client) => client.redirect("n2", "n3")),
  suspend: (_, { process }) => process.suspend(1.2 * TTL_MS),
  close: (_, { locker }) => void locker.close({ withinMs: 100 }),
} satisfies Record<string, Fault>;

type Choice = readonly [keyof typeof LAYOUTS, keyof typeof USES, keyof typeof FAULTS];

/** Each stays within the assumptions of spec/limits.md. */
const CHOICES: readonly Choice[] = [
  ["memory", "handOver", "none"],
  ["memory", "nested", "none"],
  ["memory", "unawaited", "none"],
  ["memory", "readers", "none"],
  ["memory", "manyLeases", "none"],
  ["single", "expiring", "flush"],
  ["single", "expiring", "another server"],
  ["single", "extending", "suspend"],
  ["single", "handOver", "late replies"],
  ["single", "manyLeases", "isolate"],
  ["single", "readers", "none"],
  ["single", "expiring", "none"],
  ["single", "severalKeys", "none"],
  ["single", "semaphore", "none"],
  ["single", "limited", "none"],
  ["single", "nested", "close"],
  ["replicated", "expiring", "lost replica"],
  ["shards", "severalKeys", "none"],
  ["bare", "expiring", "restart"],
  ["bare", "expiring", "clock ahead"],
  ["bare", "expiring", "clock ahead and back"],
  ["bare", "expiring", "same server twice"],
  ["bare", "extending", "failover"],
  ["bare", "extending", "late replies"],
  ["bare", "adopting", "flush"],
  ["full", "adopting", "none"],
  ["full", "readers", "isolate"],
  ["full", "handOver", "restart"],
  ["full", "extending", "close"],
];

const RUN_MS = 2_500;

testStories(
  Object.fromEntries(CHOICES.map((choice) => [choice.join(", "), (stage: Stage) => contest(stage, choice)])),
);

async function contest(stage: Stage, [layout, use, fault]: Choice): Promise<void> {
  const { world, referee, fail, tolerate } = stage;
  const { prng } = world;
  const work = async (caller: Caller) => {
    for (;;) {
      await USES[use](caller).catch(tolerate);
      await caller.process.sleep(prng.between(1, 300));
    }
  };
  const [a, b, prober] = clientsOf(world, layout);
  a.locker.init().catch(fail);
  await stage.pass(300);
  world.server("n2").takeSnapshot();
  if (layout === "bare")
    for (const [name, node] of Object.entries({ a: "n3", b: "n1" })) world.network.cut(name, node);
  referee.onGrant = (lease) =>
    void probe({ ...prober, other: a, prng, referee, tolerate }, lease).catch(fail);
  for (const client of [a, a, b]) {
    void work({ ...client, other: client === a ? b : a, prng, referee, tolerate });
    await stage.pass(20);
  }
  await stage.pass(prng.between(50, 400));
  FAULTS[fault](world, a, [b, prober]);
  await stage.pass(RUN_MS);
  if (!referee.hasGrants) fail("no lease was granted");
}

function clientsOf(world: Simulation, layout: keyof typeof LAYOUTS): [Client, Client, Client] {
  const options: SimLockerOptions = {
    ttlMs: TTL_MS,
    maxTtlMs: MAX_TTL_MS,
    observer: () => {},
    knows: ["n1", "n2", "n3"],
    ...LAYOUTS[layout],
  };
  world.server("n2").replicas = options.waitReplicas ?? 0;
  // As slow as NTP makes a clock; with a node's clock jump on top, it would break the assumptions.
  const a = world.startHost("a", layout === "single" ? 0.92 : 1);
  const b = layout === "memory" ? a : world.startHost("b");
  const shards = options.shards && Object.fromEntries(Object.entries(options.shards).reverse());
  const rival = () => ({ ...b, locker: b.createLocker({ ...options, shards }) });
  return [{ ...a, locker: a.createLocker(options) }, rival(), rival()];
}
