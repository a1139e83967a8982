/**
 * A rolling upgrade on a virtual clock: clients of the last release and of today's code want the same keys, with different options, while servers and
 * network fail. Every server runs the Lua that each client sends.
 */
import { expect, test } from "vitest";

import type { Lease } from "../../../src/index.ts";
import { Prng } from "../../../lab/sim/prng.ts";
import type { Disk, SimServer } from "../../../lab/sim/server.ts";
import type { Simulation } from "../../../lab/sim/simulation.ts";
import { extent } from "../../harness/extent.ts";
import { SEED } from "../../harness/seed.ts";
import { type Client, fleetOf } from "./fleet.ts";

const KEYS = ["red", "green"];
const CLIENTS = ["released 1", "today 1", "released 2", "today 2"];
const FAULTY_MS = 5_000;
/** Longer than any ttl, quarantine or reconnect delay. */
const HEALING_MS = 30_000;

const SEEDS = Array.from({ length: extent(12, 48) }, (_, index) =>
  String(index % 2 === 0 ? index : SEED * 1_000 + index),
);

/** Leases per client during the faults. */
const grants = new Map<string, number>();

interface Held {
  readonly client: Client;
  readonly lease: Lease;
  readonly isShared: boolean;
  readonly autoExtend?: boolean;
}

/** The protected resource, which detects overlapping holders and fences out of order. */
class Resource {
  readonly wrong: string[] = [];
  #held: Held[] = [];
  #fence = 0;

  enter(held: Held): void {
    const { client, lease, isShared } = held;
    if (!isShared && lease.fence <= this.#fence)
      this.wrong.push(`${client.name} has the fence ${lease.fence} after ${this.#fence}`);
    if (!isShared) this.#fence = lease.fence;
    this.#held.push(held);
    this.look(client);
  }

  look(by: Client): void {
    this.#held = this.#held.filter(({ client, lease }) => client.process.undisturbed(() => lease.isHeld()));
    const isAlone = this.#held.length < 2 || this.#held.every(({ isShared }) => isShared);
    const names = this.#held.map(({ client, lease }) => `${client.name} (fence ${lease.fence})`);
    if (!isAlone) this.wrong.push(`${by.name} finds ${names.join(" and ")} in the key`);
  }
}

test.each(SEEDS)("both builds stay mutually exclusive under random faults, seed %s", async (seed) => {
  const prng = new Prng(seed);
  const { simulation, servers, start } = fleetOf(seed, prng.pick([1, 3, 3, 5]));
  const clients = CLIENTS.map((name) =>
    start(name, { mode: "quorum", ttlMs: prng.int(800, 2_500), maxTtlMs: 3_000, notify: prng.chance(0.7) }),
  );
  const [first] = prng.chance(0.5) ? clients : clients.toReversed();
  if (first !== undefined && prng.chance(0.5)) await simulation.run(first.locker.init());

  const resources = new Map(KEYS.map((key) => [key, new Resource()]));
  let isOn = true;
  const work = async (client: Client, chance: Prng) => {
    while (isOn) {
      const key = some(KEYS, chance);
      const isShared = chance.chance(0.25);
      const autoExtend = chance.chance(0.5);
      const options = { waitMs: chance.int(0, 3_000), shared: isShared, autoExtend };
      const lease = await client.locker.acquire(key, options).catch(() => undefined);
      if (lease !== undefined) {
        grants.set(client.name, (grants.get(client.name) ?? 0) + 1);
        await hold(client, { client, lease, isShared, autoExtend }, resources.get(key), chance);
      }
      await client.process.sleep(chance.int(1, 100));
    }
  };
  for (const client of clients)
    for (const section of [1, 2]) void work(client, prng.fork(`work ${section} of ${client.name}`));

  const ends = simulation.clock.now() + FAULTY_MS;
  while (simulation.clock.now() < ends) {
    await simulation.pass(prng.int(50, 1_500));
    harm(simulation, some(servers, prng), some(clients, prng), prng);
  }
  for (const server of servers) {
    if (server.state === "dead") server.start("everything");
    server.resume();
  }
  simulation.network.healAll();
  isOn = false;
  // L1, whichever version had the key before.
  for (const client of clients)
    for (const key of KEYS) {
      const lease = await simulation.run(client.locker.acquire(key, { waitMs: HEALING_MS }));
      resources.get(key)?.enter({ client, lease, isShared: false });
      await simulation.run(lease.release());
    }
  await simulation.run(Promise.all(clients.map(({ locker }) => locker.close())));
  expect([...resources.values()].flatMap(({ wrong }) => wrong)).toEqual([]);
});

// A run in which one build gets no lock would prove nothing.
test("both builds acquired locks during the random-fault runs", () => {
  const had = (build: string) =>
    CLIENTS.reduce((sum, name) => sum + (name.startsWith(build) ? (grants.get(name) ?? 0) : 0), 0);
  expect(Math.min(had("released"), had("today"))).toBeGreaterThan(SEEDS.length);
});

/** Works under the lease, extends it now and then, and sometimes leaves it to expire. */
async function hold(client: Client, held: Held, resource: Resource | undefined, chance: Prng): Promise<void> {
  const { lease } = held;
  resource?.enter(held);
  for (let left = chance.int(0, 4); left > 0 && lease.isHeld(); left--) {
    await client.process.sleep(chance.int(1, 600));
    if (chance.chance(0.5)) await lease.extend().catch(() => {});
    resource?.look(client);
  }
  if (held.autoExtend === true || chance.chance(0.9)) await lease.release().catch(() => {});
}

function harm({ network }: Simulation, server: SimServer, { process, name }: Client, prng: Prng): void {
  const disks: readonly Disk[] = ["everything", "nothing", "old-snapshot"];
  switch (prng.int(1, 9)) {
    case 1:
      server.takeSnapshot();
      break;
    case 2:
      server.kill();
      break;
    case 3:
      if (server.state === "dead") server.start(some(disks, prng));
      break;
    case 4:
      server.flush();
      break;
    case 5:
      if (server.state === "up") server.pause();
      break;
    case 6:
      server.resume();
      break;
    case 7:
      network.cut(name, server.name);
      break;
    case 8:
      network.healAll();
      break;
    case 9:
      process.stop(prng.int(1, 4_000));
  }
}

function some<T>(list: readonly T[], prng: Prng): T {
  return list[prng.int(0, list.length - 1)] as T;
}
