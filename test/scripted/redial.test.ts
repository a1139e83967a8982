/** How soon, and how often, a client dials again while its server refuses it. The open connection never breaks. */
import { expect, test, vi } from "vitest";

import type { SimAdapter } from "../../lab/sim/adapter.ts";
import { Simulation } from "../../lab/sim/index.ts";
import type { SimServer } from "../../lab/sim/server.ts";

/** The longest reconnect delay, plus the time to connect. */
const SOON_MS = 2_000;

/** A client of one host name, which leads to `before` until `moveName`. */
async function site() {
  const simulation = new Simulation({ seed: "redial", nodes: 2 });
  const [before, after] = [simulation.server("n1"), simulation.server("n2")];
  let adapter: SimAdapter | undefined;
  simulation.names.set("primary", (adapterTo) => (adapter = adapterTo(before)));
  const states: string[] = [];
  const client = simulation.start("client", {
    mode: "single",
    restartGuard: "trust",
    knows: ["primary"],
    ttlMs: 60_000,
    observer: (event) => {
      if (event.type === "node") states.push(event.state);
    },
  });
  const { locker } = client;
  const use = (waitMs: number) => simulation.run(locker.using("k", { waitMs }, () => "used").catch(String));
  expect(await use(SOON_MS)).toBe("used");
  states.length = 0;
  return { simulation, before, locker, client, states, use, moveName: () => adapter?.leadTo(after) };
}

test.each([1_000, 20_000])(
  "a call locks within 2 s of the move of a name, %i ms after the demotion",
  async (ms) => {
    const { before, use, moveName } = await site();
    before.demote();
    expect(await use(ms)).toMatch(/READONLY|not a master/);
    moveName();
    expect(await use(SOON_MS)).toBe("used");
  },
);

test("an idle client admits the new primary within 2 s of the move of its name", async () => {
  const { simulation, before, states, moveName } = await site();
  before.demote();
  await simulation.pass(6_000); // The next check-up finds the demotion.
  expect(states).toEqual(["excluded"]);
  moveName();
  await simulation.pass(SOON_MS);
  expect(states.at(-1)).toBe("admitted");
});

test("reconnects to a demoted server with backoff, and emits one event", async () => {
  const { simulation, before, states, use } = await site();
  before.demote();
  expect(await use(0)).toContain("READONLY");
  const dials = vi.spyOn(before, "logIn");
  await simulation.pass(3_000);
  // They come after 50, 100, 150 … ms.
  expect(dials.mock.calls.length).toBeGreaterThan(3);
  expect(dials.mock.calls.length).toBeLessThan(15);
  expect(states).toEqual(["excluded"]);
});

test("a release that a demoted server has refused frees the key within 2 s of its promotion", async () => {
  const { simulation, before, locker } = await site();
  const lease = await simulation.run(locker.acquire("k"));
  before.demote(before);
  await simulation.run(lease.release());
  await simulation.pass(1_000);
  expect(before.get("k")).toBe(lease.holder);
  before.promote();
  await simulation.pass(SOON_MS);
  expect(before.get("k")).toBeUndefined();
});

test.each<[string, (server: SimServer, isOn: boolean) => unknown]>([
  ["is full", (server, isOn) => (server.isFull = isOn)],
  ["refuses the password", (server, isOn) => (server.password = isOn ? "another" : "")],
])("a client is back within 2 s after a server that %s is repaired", async (_, refuse) => {
  const { simulation, before, client, use } = await site();
  refuse(before, true);
  client.disconnect("n1");
  expect(await use(500)).toContain("QUORUM_UNREACHABLE");
  refuse(before, false);
  await simulation.pass(SOON_MS);
  expect(await use(0)).toBe("used");
});
