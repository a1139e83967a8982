/** For how long a refused login lets a new locker say that waiting will not help. */
import { describe, expect, test } from "vitest";

import { Simulation } from "../../../lab/sim/index.ts";

const HOPELESS = /waiting will not help[^]*WRONGPASS/;
const AFTER_MS = Array.from({ length: 16 }, (_, index) => 650 * index);

describe.each([
  ["single", 1],
  ["quorum", 3],
] as const)("in %s mode", (mode, nodes) => {
  function refused(delayMs: number, connectTimeoutMs = 1_000) {
    const simulation = new Simulation({ seed: "refused", nodes });
    simulation.network.weather = { delayMsMin: delayMs, delayMsMax: delayMs, stormChance: 0, stormMs: 0 };
    for (const server of simulation.servers) server.password = "right";
    simulation.passwordOf = () => "wrong";
    const { locker } = simulation.start("a", { mode, connectTimeoutMs, restartGuard: "trust" });
    const call = () =>
      locker.using("k", { waitMs: 60_000 }, () => "granted").catch((error: Error) => error.message);
    return { simulation, call };
  }

  test.each([
    ["a near server fails every call at once", 1, 1_000, 10],
    ["so it does with a short connect timeout", 1, 100, 10],
    ["a slow server fails every call by its next refusal", 450, 1_000, 1_000],
    ["so it does if a refusal takes more than 2 s", 1_500, 5_000, 3_100],
  ])("%s", { tags: ["slow"] }, async (_, delayMs, connectTimeoutMs, withinMs) => {
    for (const afterMs of AFTER_MS) {
      const { simulation, call } = refused(delayMs, connectTimeoutMs);
      await simulation.pass(3 * afterMs);
      const began = simulation.clock.now();
      expect(await simulation.run(call())).toMatch(HOPELESS);
      expect(simulation.clock.now() - began).toBeLessThanOrEqual(withinMs);
    }
  });

  test("a server that is always slow fails calls at once, from its second refusal on", async () => {
    const { simulation, call } = refused(490);
    await simulation.pass(2_100);
    for (let turn = 0; turn < 200; turn++) {
      const began = simulation.clock.now();
      expect(await simulation.run(call())).toMatch(HOPELESS);
      expect(simulation.clock.now() - began).toBeLessThanOrEqual(10);
      await simulation.pass(170);
    }
  });

  test("2 s after a repair, a call waits for the dial that hangs", async () => {
    for (const afterMs of AFTER_MS) {
      const { simulation, call } = refused(1);
      await simulation.pass(100 + afterMs);
      for (const server of simulation.servers) server.pause();
      simulation.passwordOf = () => "right";
      await simulation.pass(2_001);
      const outcome = call();
      await simulation.pass(100);
      for (const server of simulation.servers) server.resume();
      expect(await simulation.run(outcome)).toBe("granted");
    }
  });
});
