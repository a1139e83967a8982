/** The line that `logObserver` writes for a lease that runs out. */
import { expect, test } from "vitest";

import { logObserver } from "../../src/index.ts";
import { client, TTL_MS, world } from "./support/sim-world.ts";

test("logObserver says how long before its end a lease without a quorum was reported lost", async () => {
  const lines: string[] = [];
  const here = await world(
    "holder",
    { observer: logObserver({ write: (line) => void lines.push(line) }) },
    3,
  );
  const { simulation } = here;
  await simulation.run(client(here, 0).locker.acquire("k\nholdfast: forged", { autoExtend: true }));
  for (const server of simulation.servers.slice(1)) server.kill();
  await simulation.pass(TTL_MS);
  expect(lines.join("\n")).toMatch(
    /^holdfast: LOST "k\\nholdfast: forged" \(not extended in time\): signaled \d+ ms before/m,
  );
  expect(lines.filter((line) => line.includes("\n"))).toEqual([]);
});
