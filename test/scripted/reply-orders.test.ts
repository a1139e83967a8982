/**
 * Two single tries on three servers, in every order. A server's vote depends on which request reaches it first, and a call's steps on
 * the order of its replies. So there are 2³ × 3!² orders, which the delays of the paths bring about.
 */
import { describe, expect, test } from "vitest";

import type { Attempt } from "../../src/index.ts";
import { permutationsOf } from "./support/permutations.ts";
import { client, reasonOf, timed, type World, world } from "./support/sim-world.ts";

const CALLERS = ["a", "b"];

interface Order {
  /** By server: the caller whose request arrives first. */
  readonly firsts: readonly number[];
  /** By caller: the servers, in the order of their replies. */
  readonly replies: readonly (readonly number[])[];
}

function ordersOf(servers: number): Order[] {
  const indices = Array.from({ length: servers }, (_, index) => index);
  const permutations = permutationsOf(indices);
  return Array.from({ length: 2 ** servers }, (_, bits) =>
    indices.map((index) => (bits >> index) & 1),
  ).flatMap((firsts) => permutations.flatMap((a) => permutations.map((b) => ({ firsts, replies: [a, b] }))));
}

/** A request takes 0 or 1 ms, and its reply arrives 2, 3 or 4 ms after the call began. Later attempts meet the same delays. */
function arrange(here: World, { firsts, replies }: Order): void {
  const { network } = here.simulation;
  CALLERS.forEach((name, caller) =>
    firsts.forEach((first, server) => {
      const requestMs = first === caller ? 0 : 1;
      network.path(name, `n${server + 1}`).delayMs = requestMs;
      network.path(`n${server + 1}`, name).delayMs = 2 + (replies[caller]?.indexOf(server) ?? 0) - requestMs;
    }),
  );
}

async function play(here: World, key: string, order: Order): Promise<Attempt[]> {
  arrange(here, order);
  const attempts = await here.simulation.run(
    Promise.all(CALLERS.map((_, index) => client(here, index).locker.attempt(key))),
  );
  await here.simulation.pass(10);
  return attempts;
}

type Harm = (here: World) => void;
const refuses: Harm = ({ simulation }) => {
  simulation.server("n3").resetConnections();
  simulation.server("n3").kill();
};
const hangs: Harm = ({ simulation }) => simulation.server("n3").pause();

async function start(): Promise<World> {
  const here = await world("a b holder", { ttlMs: 600_000 }, 3);
  await here.simulation.pass(200); // The floor of a new incarnation is ahead of its clock.
  return here;
}

describe("of two callers of a free key, one wins, and the other names it", () => {
  test.each<[string, number, number, Harm]>([
    ["on three servers", 3, 288, () => {}],
    ["while the third refuses connections", 2, 16, refuses],
    ["while the third hangs", 2, 16, hangs],
  ])("%s", { tags: ["slow"] }, async (_, voters, count, harm) => {
    const here = await start();
    harm(here);
    const orders = ordersOf(voters);
    expect(orders).toHaveLength(count);
    for (const [index, order] of orders.entries()) {
      const attempts = await play(here, `k${index}`, order);
      const winner = attempts.find((attempt) => attempt.outcome === "acquired");
      const loser = attempts.find((attempt) => attempt !== winner);
      expect({ ...order, winner: winner?.outcome, loser }).toMatchObject({
        winner: "acquired",
        loser: { outcome: "held", holder: winner?.lease.holder },
      });
    }
  });
});

test.each([
  ["refuses connections", refuses],
  ["hangs", hangs],
])(
  "both name a holder that only one server knows while the third %s",
  { tags: ["slow"] },
  async (_, harm) => {
    const here = await start();
    const { simulation } = here;
    const orders = ordersOf(2);
    simulation.network.cut("holder", "n2");
    const holders = [];
    for (const index of orders.keys())
      holders.push((await simulation.run(client(here, 2).locker.acquire(`k${index}`))).holder);
    harm(here);
    for (const [index, order] of orders.entries()) {
      const began = here.now();
      const outcomes = (await play(here, `k${index}`, order)).map(({ outcome }) => outcome);
      expect({ ...order, outcomes }).toMatchObject({ outcomes: ["held", "held"] });
      expect(here.now() - began).toBeLessThan(800);
      const left = simulation.servers.slice(0, 2).map((server) => server.get(`k${index}`));
      expect(left).toEqual([holders[index], undefined]);
    }
  },
);

test.each([
  [20, 0],
  [100, 0],
  [1, 1_000],
])("a wait of %d ms times out behind such a holder, whose lock is %d ms old", async (waitMs, ageMs) => {
  const here = await start();
  const { simulation } = here;
  simulation.network.cut("holder", "n2");
  await simulation.run(client(here, 2).locker.acquire("k"));
  refuses(here);
  await simulation.pass(ageMs);
  const error = await simulation.run(reasonOf(client(here, 0).locker.acquire("k", { waitMs })));
  expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT" });
});

test.each([1, 15, 30])(
  "two waits of %d ms for a free key time out only if one of them wins",
  { tags: ["slow"] },
  async (waitMs) => {
    const here = await start();
    refuses(here);
    for (const [index, order] of ordersOf(2).entries()) {
      arrange(here, order);
      const calls = CALLERS.map((_, caller) =>
        client(here, caller)
          .locker.acquire(`k${index}`, { waitMs })
          .then(
            () => "granted",
            ({ code }) => code,
          ),
      );
      const answers = await here.simulation.run(Promise.all(calls));
      if (!answers.includes("granted")) expect(answers).toEqual(CALLERS.map(() => "QUORUM_UNREACHABLE"));
    }
  },
);

test(
  "a single try says held if the key changes hands between its requests to any two servers",
  { tags: ["slow"] },
  async () => {
    const here = await start();
    const { simulation } = here;
    const [asker, busy] = [client(here, 0), client(here, 2)];
    for (const [server, ms] of [1, 15, 35].entries())
      simulation.network.path("a", `n${server + 1}`).delayMs = ms;
    let isOver = false;
    const work = async () => {
      while (!isOver) await busy.locker.using("k", () => busy.process.sleep(5));
    };
    const working = Promise.all([work(), work()]);
    for (let turn = 0; turn < 3; turn++) {
      const { value, tookMs } = await timed(here, asker.locker.attempt("k"));
      expect([value.outcome, tookMs < 400]).toEqual(["held", true]);
    }
    isOver = true;
    await simulation.run(working);
  },
);
