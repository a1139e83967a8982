/** A lock is restored on a restarted server whose replies always come after the next round has begun. */
import { expect, test } from "vitest";

import { Simulation } from "../../lab/sim/index.ts";

test.each(["strict", "trust"] as const)(
  "under %s, a lease that extends without a pause outlives a second restart",
  { tags: ["slow"] },
  async (restartGuard) => {
    const simulation = new Simulation({ seed: 1, nodes: 3 });
    const terms = { ttlMs: 3_000, maxTtlMs: 3_000 };
    await simulation.run(simulation.start("operator", terms).locker.init());
    simulation.network.distanceMs.set("holder", 10).set("n3", 3);
    const { locker, process } = simulation.start("holder", { ...terms, restartGuard });
    const lease = await simulation.run(locker.acquire("k"));
    const restart = (name: string, disk: "nothing" | "everything") => {
      const server = simulation.server(name);
      server.resetConnections();
      server.kill();
      server.start(disk);
    };
    const extending = async () => {
      while (lease.isHeld()) await lease.extend().catch(() => process.sleep(10));
    };
    void extending();
    await simulation.pass(500);

    restart("n3", "nothing");
    await simulation.pass(6_000);
    expect(simulation.server("n3").get("k")).toBe(lease.holder);

    restart("n1", "nothing");
    restart("n2", "everything");
    await simulation.pass(6_000);
    expect(lease.isHeld()).toBe(true);
  },
);
