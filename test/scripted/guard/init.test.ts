/** After a data loss under a long lock, a process arrives that would end the quarantine early: by `init`, or by its shorter TTL. */
import { expect, test } from "vitest";

import type { SimServer } from "../../../lab/sim/index.ts";
import { pairs, Scene, story, storyBySteps, tolerate, ttl } from "./scene.ts";

/** One letter for each server: it keeps the lock, loses it, or never had it. */
const FATES = ["l", "lll", "lln"];

/** Alice holds the key for 30 s, and hears no more from any server. */
async function held(fates: string) {
  const scene = new Scene(fates.length, { mode: fates.length === 1 ? "single" : "quorum", ...ttl(30_000) });
  const having = (fate: string) => scene.servers.filter((_, index) => fates[index] === fate);
  const alice = await scene.open("alice");
  scene.cut("alice", ...having("n"));
  const lease = await scene.take(alice);
  await scene.pass(10);
  scene.isolate("alice");
  const initAndAsk = async () => {
    const bob = await scene.open("bob");
    await scene.run(scene.seek(bob, { waitMs: 100 }));
    expect(lease.isHeld(), "init came within the lease").toBe(true);
  };
  return { scene, losing: having("l"), initAndAsk };
}

// C13
test("init follows an empty restart, and another server has kept the lock", async () => {
  const { scene, losing, initAndAsk } = await held("lkn");
  for (const server of losing) scene.restart(server);
  await scene.pass(3_000);
  await initAndAsk();
});

// C13
story("init follows empty restarts that a bystander has seen", FATES, async (fates) => {
  const { scene, losing, initAndAsk } = await held(fates);
  scene.start("witness");
  await scene.pass(100);
  for (const server of losing) scene.restart(server);
  await scene.pass(6_000);
  await initAndAsk();
});

// C13
story(
  "init follows a restart before the holder has reconnected",
  pairs(["l", "lll"], [0, 4_000]),
  async ([fates, downMs]) => {
    const { scene, losing, initAndAsk } = await held(fates);
    scene.simulation.network.healAll();
    for (const server of losing) server.resetConnections();
    for (const server of losing) server.kill();
    await scene.pass(downMs);
    for (const server of losing) server.start("nothing");
    await initAndAsk();
  },
);

const TRACES: Record<string, (server: SimServer) => void> = {
  "a flush": (server) => server.flush(),
  "a swap of databases": (server) => server.swapDatabases(),
  "an eviction": (server) => {
    server.flush();
    Object.assign(server.facts, { flushes: 0, evictedKeys: 100 });
  },
};
// C13
for (const [loss, happen] of Object.entries(TRACES))
  story(`init follows ${loss} beside a silent holder`, ["l", "lln"], async (fates) => {
    const { scene, losing, initAndAsk } = await held(fates);
    await scene.pass(3_000);
    losing.forEach(happen);
    await initAndAsk();
  });

// C13
story("init follows a return to older data beside a silent holder", ["restart", "failover"], async (loss) => {
  const scene = new Scene(1, { mode: "single", ...ttl(10_000) });
  const [server] = scene.servers;
  const alice = await scene.open("alice");
  await scene.locks(alice);
  await scene.pass(11_000);
  server.takeSnapshot();
  await scene.take(alice);
  scene.isolate("alice");
  if (loss === "restart") scene.restart(server, "old-snapshot");
  else server.failOver("old-snapshot");
  await scene.pass(3_000);
  await scene.served(scene.seek(await scene.open("bob")));
});

// A repeat declares no later incarnation.
for (const when of ["at its start", "once it is connected"])
  storyBySteps(
    `a process calls init ${when} and loses the replies from any step on, while the server grants a lock and is flushed`,
    async (step) => {
      const scene = new Scene(1, { mode: "single", ...ttl(30_000) });
      const [server] = scene.servers;
      const replies = scene.simulation.network.path(server.name, "operator");
      await scene.pass(3_000);
      const operator = scene.start("operator");
      if (when !== "at its start") await scene.pass(100);
      const declaring = operator.locker.init().catch(tolerate);
      const isEarly = await scene.atStep(step, "operator", [server], () => replies.cut());
      const lease = await scene.run(scene.seek(scene.start("alice"), { waitMs: 10 }));
      expect(isEarly || lease !== undefined, "a whole init lets the server grant").toBe(true);
      if (lease === undefined) return isEarly;
      scene.isolate("alice");
      server.flush();
      operator.disconnect(server.name);
      replies.heal();
      await scene.run(declaring);
      await scene.run(scene.seek(scene.start("bob"), { waitMs: 10 }));
      return isEarly;
    },
  );

// C9. A sibling has Alice's options, and a peer has Bob's.
for (const order of ["sibling bob", "bob sibling", "peer sibling wait bob"])
  story(
    `processes with long and short TTLs meet restarted servers in the order: ${order}`,
    ["l", "lln"],
    async (fates) => {
      const { scene, losing } = await held(fates);
      for (const server of losing) scene.restart(server);

      for (const name of order.split(" ")) {
        const client =
          name === "wait" ? undefined : scene.start(name, ttl(name === "sibling" ? 30_000 : 2_000));
        if (client !== undefined && name === "bob") void scene.seek(client);
        await scene.pass(client === undefined ? 3_000 : 1_000);
      }
      await scene.pass(2_000);
    },
  );
