/** The solver takes for granted that the script gets the terms that it proves. These are those of the specification, not of the source. */
import { expect, test } from "vitest";

import { Simulation } from "../../../../lab/sim/index.ts";
import { CALL } from "../../../../src/node/lua/constants.ts";

const [HORIZON_MS, WINDOW_MS] = [20_000, 100];

test("every acquire tells a restarted server the quarantine, the window and the lead that it must check", async () => {
  const simulation = new Simulation({ seed: "as proved", nodes: 3 });
  const { locker } = simulation.start("a", { ttlMs: 10_000, quarantineTtlMs: HORIZON_MS });
  await simulation.run(locker.init());
  await simulation.pass(2 * WINDOW_MS);
  const quarantineMs = 1.01 * HORIZON_MS + 2 * WINDOW_MS; // G3
  const server = simulation.server("n1");
  server.resetConnections();
  server.kill();
  server.start("everything");
  await simulation.pass(quarantineMs + 1_000);
  const calls: unknown[] = [];
  server.onCommand = ({ words }) => {
    if (!words.includes("a") && !words.includes("b")) return;
    const args = words.slice(3 + Number(words[2]));
    const ms = (name: string) => Number(args[CALL[name]! - 1]) / 1_000;
    calls.push([ms("silenceUs"), ms("windowUs"), ms("leadUs")]);
  };
  // The reply to the first brings a new marker, and with it a new head for the calls.
  for (const key of ["a", "b"]) await simulation.run(locker.acquire(key, { autoExtend: false }));
  await simulation.pass(10);
  expect(calls).toEqual(Array(2).fill([quarantineMs, WINDOW_MS, WINDOW_MS]));
});
