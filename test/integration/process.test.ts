/** Faults of the client process: a slewed clock, a failing /proc, and nodes that are down at exit. */
import { createServer, type Socket } from "node:net";

import { describe, expect, test } from "vitest";

import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker, type HoldfastEvent, type Locker, type LockerOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runProgram } from "../harness/program.ts";
import { skipFor, withoutLinux } from "../harness/system.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function client(options: LockerOptions): Promise<Locker> {
  const locker = createLocker(options);
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.ready();
  return locker;
}

/** chrony's default maximum slew. To the slowed process, all node clocks run faster by this factor. */
const SLEWED = 1 / (1 - 0.083333);

async function fastServers(size: number): Promise<Cluster> {
  const cluster = await servers(size, { clockShim: true });
  for (const { clock } of cluster.nodes) clock?.rate(SLEWED);
  return cluster;
}

describe.skipIf(clockShimUnavailable())("a client whose clock is slewed", () => {
  const modes: readonly [string, number, (nodes: readonly string[]) => LockerOptions][] = [
    ["single", 1, (nodes) => ({ mode: "single", nodes, ttlMs: 2_000 })],
    // The window is too small for its margin to cover the slew.
    ["quorum", 3, (nodes) => ({ mode: "quorum", nodes, ttlMs: 2_000, clockWindowMs: 20 })],
  ];

  test.each(modes)(
    "in %s mode, a client with a slow clock sees its first lease expire before another client gets the lock",
    async (_, size, options) => {
      const { urls } = await fastServers(size);
      const [holder, other] = [
        await client(options(urls)),
        await client({ ...options(urls), maxTtlMs: PATIENT.ttlMs }),
      ];
      const lease = await holder.acquire("k", { autoExtend: false });
      const next = await other.acquire("k", { ttlMs: PATIENT.ttlMs, waitMs: Infinity });
      expect([lease.isHeld(), lease.remainingMs(), next.isHeld()]).toEqual([false, 0, true]);
    },
  );

  test("a client with a slow clock measures the nodes' clock rate, reports it and expires leases by it", async () => {
    const cluster = await fastServers(3);
    const rates: number[] = [];
    const heard = (event: HoldfastEvent) => {
      if (event.type === "clock-rate") rates.push(event.rate);
    };
    // Only the measured rate can cover the slew here; margin and allowance are too small.
    const terms = { mode: "quorum", nodes: cluster.urls, ttlMs: 3_000, waitMs: 60_000 } as const;
    const options = { ...terms, clockWindowMs: 10, driftFactor: 0.01 };
    const [holder, other] = [
      await client({ ...options, observer: heard }),
      await client({ ...options, maxTtlMs: PATIENT.ttlMs }),
    ];
    const becomes = (what: string, isIt: () => boolean) =>
      waitFor(() => holder.tryAcquire(`k:${Math.random()}`, { autoExtend: false }).then(isIt, isIt), {
        what,
      });
    await becomes("the rate is known", () => rates.length > 0);
    expect(rates[0]).toBeGreaterThan(1.08);
    expect(rates[0]).toBeLessThan(1.1);
    const lease = await holder.acquire("k", { autoExtend: false });
    const next = await other.acquire("k", { ttlMs: PATIENT.ttlMs, waitMs: Infinity });
    expect([lease.isHeld(), next.isHeld()]).toEqual([false, true]);
    for (const { clock } of cluster.nodes) clock?.rate(1);
    // The client slows down only as far as the replies prove, and on a busy machine they leave a percent open.
    await becomes("the rate is the machine's again", () => (rates.at(-1) ?? Infinity) < 1.02);
  });
});

test("if /proc/uptime becomes unreadable, the locker emits clock-dropped and keeps working", async () => {
  skipFor(withoutLinux);
  const output = await runProgram(`
    import fs from "node:fs";
    import { syncBuiltinESMExports } from "node:module";
    const { readSync } = fs;
    let isDead = false;
    fs.readSync = (...terms) => {
      if (isDead) throw Object.assign(new Error("ENOTCONN: socket is not connected, read"), { code: "ENOTCONN" });
      return readSync(...terms);
    };
    syncBuiltinESMExports();
    const { createLocker } = await import("holdfast");
    const told = [];
    const observer = (event) => event.type.startsWith("clock") && told.push(event.type + ": " + event.detail);
    const locker = createLocker({ mode: "memory", ttlMs: ${PATIENT.ttlMs}, observer });
    const lease = await locker.acquire("k");
    isDead = true;
    // Each of these leases ends by a timer of the locker. The last one begins after the clock is dropped.
    for (let wasDropped = false; !wasDropped; ) {
      wasDropped = told.length > 0;
      const brief = await locker.acquire("brief", { maxHoldMs: 50 });
      if (!brief.signal.aborted) await new Promise((resolve) => brief.signal.addEventListener("abort", resolve));
      await brief.release();
    }
    await lease.extend();
    const second = await locker.acquire("k2");
    console.log([lease.isHeld(), lease.signal.aborted, second.isHeld(), told.join()].join(" "));
    await locker.close({ withinMs: 0 });
  `);
  expect(output.trim()).toBe(
    "true false true clock-dropped: it cannot be read: ENOTCONN: socket is not connected, read",
  );
});

test.each([1, 3, 10])(
  "a lone release in an exit handler reaches an idle single server, also after a burst of %i",
  async (count) => {
    const { urls, nodes } = await servers(1);
    await runProgram(`
      import { createLocker } from "holdfast";
      const locker = createLocker({ mode: "single", nodes: ["${urls[0]}"], ...${JSON.stringify(PATIENT)} });
      await locker.init();
      // The server must know the script of a lone release.
      await locker.using("first", () => {});
      const last = await locker.acquire("last");
      const leases = await Promise.all(Array.from({ length: ${count} }, (_, index) => locker.acquire("k" + index)));
      await Promise.all(leases.map((lease) => lease.release()));
      process.on("exit", () => void last.release());
      process.exit();
    `);
    const isOpen = async () => String(await nodes[0]?.cli("CLIENT", "LIST")).includes("name=holdfast:");
    await waitFor(async () => !(await isOpen()), { what: "the server has read all that the program sent" });
    expect(await nodes[0]?.cli("EXISTS", "last")).toBe(0);
  },
);

describe("process exit with dead or hung nodes", () => {
  const ends = (nodes: string) => `
    import { createLocker } from "holdfast";
    const locker = createLocker({ mode: "single", nodes: [${nodes}] });
    await locker.acquire("k", { waitMs: 400 }).catch((error) => console.log(error.code));
    await locker.close();
    // A stall of the machine costs one tick, however long it is.
    let ticks = 0;
    setInterval(() => ticks++, 50).unref();
    process.on("exit", () => console.log(ticks < 15 ? "ends" : "lives on"));
  `;

  async function hungPort(): Promise<number> {
    const sockets = new Set<Socket>();
    const server = createServer((socket) => sockets.add(socket.on("error", () => {})));
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
    cleanUp(() => {
      for (const socket of sockets) socket.destroy();
      server.close();
    });
    return (server.address() as { port: number }).port;
  }

  const sentinel = (port: number) => `{ sentinels: [{ host: "127.0.0.1", port: ${port} }], name: "none" }`;

  test.each<[string, () => Promise<string> | string]>([
    ["a closed port", () => `"redis://127.0.0.1:1"`],
    ["an unknown host name", () => `"redis://unknown.invalid:6379"`],
    ["a server that hangs", async () => `"redis://127.0.0.1:${await hungPort()}"`],
    ["an unreachable Sentinel", () => sentinel(1)],
    ["a Sentinel that hangs", async () => sentinel(await hungPort())],
  ])("the process exits promptly after close() if its node is %s", async (_, nodes) => {
    expect((await runProgram(ends(await nodes()))).trim().split("\n")).toEqual([
      "QUORUM_UNREACHABLE",
      "ends",
    ]);
  });
});
