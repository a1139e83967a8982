/** `maxBlockMs` with a real thread. A program blocks its event loop until the test creates a file, so no step depends on timing. */
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker, type LockerOptions } from "../../src/index.ts";
import { initialize, startFleet, startServers, untilAllVote } from "../harness/fleet.ts";
import { HANG_MS, MUST_EXIT, runScript } from "../harness/program.ts";

const TTL_MS = 10_000;

/** `nodes` is the program's own way to name the servers. */
async function start(options: LockerOptions, code: string, nodes = "options.nodes") {
  const { folder, remove } = makeScratch("blocked");
  const rival = createLocker(options);
  await initialize(rival);
  const output = runScript(`
    import { existsSync, writeFileSync } from "node:fs";
    import Redis from "ioredis";
    import { createLocker } from "holdfast";

    const options = ${JSON.stringify(options)};
    const locker = createLocker({ ...options, nodes: ${nodes} });
    const threads = [];
    process.on("worker", (worker) => threads.push(worker));
    function block(check = () => {}) {
      writeFileSync(${JSON.stringify(join(folder, "blocks"))}, String(process.pid));
      for (; !existsSync(${JSON.stringify(join(folder, "ends"))}); check())
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    }
    ${code}
    ${MUST_EXIT}
  `);
  output.catch(() => {}); // `end` reports it.
  const end = () => (writeFileSync(join(folder, "ends"), ""), output);
  const blocks = () =>
    waitFor(() => existsSync(join(folder, "blocks")), { what: "the block", timeoutMs: HANG_MS });
  return {
    rival,
    end,
    blocks: () => Promise.race([blocks(), output]),
    async [Symbol.asyncDispose]() {
      await Promise.allSettled([end(), rival.close({ withinMs: 0 })]);
      remove();
    },
  };
}

const EXPORT = `
  await locker.using("export", { maxBlockMs: 600_000 }, (lease) => block(() => lease.signal.throwIfAborted()));
  await locker.close();
  console.log("done");`;

test.concurrent.for([
  ["single", 1, "options.nodes.map((url) => new Redis(url, { lazyConnect: true }))"],
  ["quorum", 3, "options.nodes"],
  ["cluster", 3, "[new Redis.Cluster(options.nodes, { lazyConnect: true })]"],
] as const)(
  "in %s mode, a blocked holder keeps its lease through a data loss",
  async ([mode, size, nodes], { expect }) => {
    const servers = await startServers(mode, size);
    try {
      await using program = await start({ mode, nodes: servers.urls }, EXPORT, nodes);
      await program.blocks();
      await sleep(TTL_MS / 2);
      if (mode === "cluster") for (const node of servers.nodes.slice(0, size)) await node.cli("FLUSHALL");
      else await servers.nodes[0]?.restartEmpty();
      await expect(program.rival.acquire("export", { waitMs: 1.5 * TTL_MS })).rejects.toThrow();
      await untilAllVote(program.rival);
      expect(await program.rival.tryAcquire("export")).toBeUndefined();
      expect(await program.end()).toBe("done\n");
      expect(await program.rival.tryAcquire("export")).toBeDefined();
    } finally {
      await servers.stop();
    }
  },
);

test.concurrent(
  "behind Sentinel, a blocked holder keeps its lease through a failover",
  async ({ expect }) => {
    const set = await startReplicaSet(2, {}, true);
    try {
      const { name, sentinels = [] } = set.sentinels?.options ?? {};
      const url = `redis+sentinel://${sentinels.map(({ host, port }) => `${host}:${port}`).join()}/${name}`;
      await using program = await start({ mode: "single", nodes: [url] }, EXPORT);
      await program.blocks();
      await sleep(TTL_MS / 2);
      await set.failOverTo(set.nodes[1] as ServerNode);
      await expect(program.rival.acquire("export", { waitMs: 2 * TTL_MS })).rejects.toThrow();
      expect(await program.end()).toBe("done\n");
    } finally {
      await set.stop();
    }
  },
);

test.concurrent.for([
  ["hangs", 1_000, "", "longer than the call's maxBlockMs of 1000 ms"],
  ["has lost its thread", 600_000, "await threads[0].terminate();", "the thread for maxBlockMs has ended"],
] as const)(
  "a holder that %s loses its key, and the next call works",
  async ([, maxBlockMs, fault, text], { expect }) => {
    await using servers = await startFleet(1);
    await using program = await start(
      { mode: "single", nodes: servers.urls },
      `const lease = await locker.acquire("export", { maxBlockMs: ${maxBlockMs} });
    ${fault}
    block();
    console.log(lease.isHeld(), lease.signal.aborted, lease.signal.reason.message);
    await lease.release();
    console.log(await locker.using("next", { maxBlockMs: 1_000 }, (next) => next.extend().then(() => "works")));
    await locker.close();`,
    );
    await program.blocks();
    await program.rival.acquire("export", { waitMs: HANG_MS });
    expect(await program.end()).toMatch(new RegExp(`^false true .*${text}.*\nworks\n$`));
  },
);

test.concurrent(
  "one thread serves all lockers, starts at first need, and lets the process exit",
  async ({ expect }) => {
    await using servers = await startFleet(1);
    await using program = await start(
      { mode: "single", nodes: servers.urls, unref: true },
      `await locker.using("plain", () => {});
    console.log(threads.length);
    const lockers = [locker, createLocker(options)];
    await Promise.all(lockers.flatMap((each) => ["a", "b"].map((key) => each.using(key, { maxBlockMs: 1_000 }, () => {}))));
    console.log(threads.length);`,
    );
    expect(await program.end()).toBe("0\n1\n");
  },
);

test.concurrent("setImmediate ends a block, also one that began with a reply", async ({ expect }) => {
  await using servers = await startFleet(1);
  await using program = await start(
    { mode: "single", nodes: servers.urls },
    `const { postMessage } = MessagePort.prototype;
    let pulses = 0;
    MessagePort.prototype.postMessage = function (message, transfer) {
      pulses++;
      postMessage.call(this, message, transfer);
    };
    await locker.using("export", { maxBlockMs: 1_000 }, async () => {
      for (let step = 0; step < 3; step++) {
        pulses = 0;
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 300);
        await new Promise(setImmediate);
        console.log(pulses > 0);
      }
    });
    await locker.close();`,
  );
  expect(await program.end()).toBe("true\ntrue\ntrue\n");
});

test("the thread gets a client's new password", async () => {
  await using servers = await startFleet(1);
  const [node] = servers.nodes;
  await node?.cli("ACL", "SETUSER", "app", "on", ">old", "~*", "&*", "+@all");
  await using program = await start(
    { mode: "single", nodes: servers.urls },
    `const work = () => locker.using("export", { maxBlockMs: 600_000 }, (lease) => lease.extend());
    await work();
    block();
    client.options.password = "new";
    await work();
    await locker.close();`,
    '[(globalThis.client = new Redis(options.nodes[0], { username: "app", password: "old", lazyConnect: true }))]',
  );
  await program.blocks();
  await node?.cli("ACL", "SETUSER", "app", "<old", ">new");
  await node?.cli("CLIENT", "KILL", "USER", "app");
  expect(await program.end()).toBe("");
});

test("a node that no thread can rebuild is refused before the lock, with the remedy", async () => {
  await using servers = await startFleet(1);
  const [{ host, port }] = servers.nodes as unknown as [ServerNode];
  const locker = createLocker({ mode: "single", nodes: [{ host, port, credentials: () => ({}) }] });
  onTestFinished(() => locker.close());
  await expect(locker.using("export", { maxBlockMs: 1_000 }, () => expect.unreachable())).rejects.toThrow(
    /option credentials.*URLs or plain ioredis options.*CONFIG_INVALID/,
  );
  expect(await servers.nodes[0]?.cli("KEYS", "*export*")).toEqual([]);
});
