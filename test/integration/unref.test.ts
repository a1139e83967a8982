/** The option `unref`: a script ends without `close()`, but not while it holds a lock or waits for an answer. */
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";

import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { startFleet } from "../harness/fleet.ts";
import { runProgram } from "../harness/program.ts";

let cluster: Cluster;
beforeAll(async () => {
  cluster = await startFleet(3);
});
afterAll(() => cluster.stop());

/** The program has to end by itself: otherwise `runProgram` rejects. */
function outputOf(code: string): Promise<string> {
  const env = { HOLDFAST_MODE: "quorum", HOLDFAST_NODES: cluster.urls.join(","), HOLDFAST_UNREF: "true" };
  return runProgram(
    `import { createLocker, loadConfig } from "holdfast";
    const locker = createLocker(loadConfig());
    ${code}`,
    env,
  );
}

test("with unref, a script exits after its work without calling close()", async () => {
  const output = await outputOf(`
    await locker.ready();
    await locker.using("a", () => console.log("works"));
    const { ran } = await locker.oncePer("day", "job", () => {});
    console.log(ran, await locker.whenFree("a"));
  `);
  expect(output).toBe("works\ntrue true\n");
});

test("with unref, the process stays alive until a first inspect() is answered", async () => {
  expect(await outputOf(`console.log((await locker.inspect("unused")).state);`)).toBe("free\n");
});

test("with unref, a held lock keeps the process alive", async () => {
  const output = await outputOf(`
    const lease = await locker.acquire("b", { autoExtend: true });
    const later = async () => {
      console.log("held", lease.isHeld());
      console.log((await lease.release()).outcome);
    };
    setTimeout(() => void later(), 2_000).unref();
  `);
  expect(output).toBe("held true\nreleased\n");
});

test("with unref, a call that waits for another process's lock keeps the process alive", async () => {
  for (const node of cluster.nodes) await node.cli("SET", "taken", "another holder");
  const output = await outputOf(`
    await locker.ready();
    console.log(await locker.acquire("taken", { waitMs: 2_000 }).catch(() => "gave up"));
  `);
  expect(output).toBe("gave up\n");
});

test("with unref, a local hand-over and a pending close() keep the process alive", async () => {
  const output = await outputOf(`
    const lease = await locker.acquire("c");
    const next = locker.acquire("c", { waitMs: 60_000 });
    setTimeout(() => void lease.release(), 500).unref();
    await (await next).release();
    await locker.close();
    console.log("closed");
  `);
  expect(output).toBe("closed\n");
});

test("unref lets the process exit in cluster mode and with node-redis and iovalkey", async () => {
  const [masters, single] = await Promise.all([startRedisCluster({ masters: 3 }), startFleet(1)]);
  onTestFinished(async () => {
    await Promise.all([masters.stop(), single.stop()]);
  });
  const [url = ""] = single.urls;
  const outputs = [
    `{ mode: "cluster", nodes: ${JSON.stringify(masters.urls)} }`,
    `{ mode: "single", nodes: [nodeRedis(createClient({ url: "${url}" }))] }`,
    `{ mode: "single", nodes: [iovalkey(new Redis("${url}", { lazyConnect: true }))] }`,
  ].map((options) =>
    runProgram(`
      import { createLocker } from "holdfast";
      import { iovalkey } from "holdfast/iovalkey";
      import { nodeRedis } from "holdfast/node-redis";
      import Redis from "iovalkey";
      import { createClient } from "redis";

      const locker = createLocker({ ...${options}, unref: true });
      await locker.using("a", () => console.log("works"));
    `),
  );
  expect(await Promise.all(outputs)).toEqual(outputs.map(() => "works\n"));
});

test("with GLIDE, unref warns once that the process ends only after close", async () => {
  await using single = await startFleet(1);
  const output = await runProgram(`
    import { GlideClient } from "@valkey/valkey-glide";
    import { createLocker } from "holdfast";
    import { valkeyGlide } from "holdfast/valkey-glide";

    process.removeAllListeners("warning").on("warning", ({ message }) => console.log(message));
    const node = valkeyGlide(GlideClient, { addresses: [{ host: "127.0.0.1", port: ${single.nodes[0]?.port} }] });
    const locker = createLocker({ mode: "single", nodes: [node], unref: true });
    await locker.using("a", () => {});
    // This timer fires only in a process that something else keeps running.
    setTimeout(() => locker.close().then(() => console.log("closed")), 1_000).unref();
  `);
  expect(output).toMatch(/^unref has no effect with GLIDE.*call close\(\)\nclosed\n$/);
});
