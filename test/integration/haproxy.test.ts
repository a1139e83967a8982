/** The manual's HAProxy configuration, on a real HAProxy in front of servers that Sentinels manage. */
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

import { describe, test, type TestContext } from "vitest";

import { createLocker, type Lease, type Locker } from "../../src/index.ts";
import { diesWithUs, kill } from "../../lab/chaos/machine/mortality.ts";
import { onPath } from "../../lab/chaos/machine/on-path.ts";
import { freePort, releasePort } from "../../lab/chaos/machine/ports.ts";
import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { connectedTo } from "../../lab/chaos/servers/connected.ts";
import { startReplicaSet } from "../../lab/chaos/servers/replica-set.ts";
import type { ChaosNode } from "../../lab/chaos/servers/server-node.ts";

const MANUAL = readFileSync(new URL("../../docs/servers.md", import.meta.url), "utf8");
const ADVISED = /^```\w*\n(backend [^]*?)```$/m.exec(MANUAL)?.[1] ?? "the manual has no backend";
const WITHOUT_STICKING = ADVISED.replaceAll(/^ *stick.*\n/gm, "");

/** Each stands for a machine: HAProxy takes the address that a client has dialled as its source. */
const HOSTS = [2, 3, 4, 5, 6, 7].map((last) => `127.0.0.${last}`);
const TTL_MS = 2_000;

const obstacle =
  process.platform === "linux"
    ? onPath("haproxy") === undefined && "haproxy is not installed"
    : "it needs 127.0.0.2";

/** The old primary is cut off from the Sentinels, so it stays a primary for as long as the test needs. */
async function startHaproxy(backend: string, { onTestFinished }: TestContext) {
  const set = await startReplicaSet(2, {}, true);
  onTestFinished(() => set.stop());
  const [primary, replica] = set.nodes as unknown as [ChaosNode, ChaosNode];
  const [port, { folder, remove }] = [await freePort(), makeScratch("haproxy")];
  const ports = [primary.port, replica.port];
  const config = [
    "global\n  maxconn 200\n  nbthread 1",
    "defaults\n  mode tcp\n  timeout connect 10s\n  timeout client 10m\n  timeout server 10m\n  timeout check 30s",
    "frontend clients",
    ...HOSTS.map((host) => `  bind ${host}:${port}`),
    "  tcp-request connection set-src dst\n  default_backend redis",
    `${backend.replaceAll(/[\d.]+:6379/g, () => `127.0.0.1:${ports.shift()}`)}  balance source\n`,
  ];
  writeFileSync(join(folder, "haproxy.cfg"), config.join("\n"));
  const haproxy = spawn(...diesWithUs("haproxy", ["-db", "-f", join(folder, "haproxy.cfg")]));
  let log = "";
  for (const stream of [haproxy.stdout, haproxy.stderr]) stream.on("data", (bytes) => (log += String(bytes)));
  onTestFinished(() =>
    kill(haproxy)
      .then(remove)
      .then(() => releasePort(port)),
  );
  await waitFor(() => / is DOWN/.test(log) || haproxy.exitCode !== null, {
    what: "HAProxy has checked the replica",
  });
  if (haproxy.exitCode !== null) throw new Error(log);
  return {
    primary,
    replica,
    open(host: string): Locker {
      const nodes = [`redis://${host}:${port}`];
      const locker = createLocker({
        mode: "single",
        restartGuard: "strict",
        ttlMs: TTL_MS,
        addressMoveMs: 0,
        nodes,
      });
      onTestFinished(() => locker.close({ withinMs: 0 }));
      return locker;
    },
    /** The server that a new connection of this machine reaches. */
    async portFor(host: string): Promise<number> {
      const address = { host, port, password: undefined, state: "behind HAProxy" };
      return Number(
        /tcp_port:(\d+)/.exec(await connectedTo(address, (redis) => redis.info("server"), 30_000))?.[1],
      );
    },
    async leaveTwoPrimaries(): Promise<void> {
      await set.isolate(primary, true);
      await set.untilPrimary(replica);
      await waitFor(() => / is UP/.test(log), { what: "HAProxy finds two primaries" });
    },
    async demoteOldPrimary(): Promise<void> {
      await set.isolate(primary, false);
      await set.rejoin(primary);
    },
  };
}

describe.skipIf(obstacle).concurrent(`behind HAProxy${obstacle ? ` (not run: ${obstacle})` : ""}`, () => {
  test("the manual's backend leads every machine to one primary, so a key has one holder", async (context) => {
    const { expect } = context;
    const proxy = await startHaproxy(ADVISED, context);
    const [first, ...others] = HOSTS.map((host) => proxy.open(host)) as [Locker, ...Locker[]];
    await first.init();
    await proxy.leaveTwoPrimaries();
    const reached = () => Promise.all(HOSTS.map((host) => proxy.portFor(host)));
    expect(await reached()).toEqual(HOSTS.map(() => proxy.primary.port));

    // The replica is cut off, and so lacks this lock.
    const lease = await first.acquire("k", { autoExtend: true, waitMs: Infinity });
    const next = Promise.any(others.map((locker) => locker.acquire("k", { waitMs: Infinity })));
    const granted = next.then((each) => ({ wasHeld: lease.isHeld(), isLarger: each.fence > lease.fence }));
    await proxy.demoteOldPrimary();
    expect(await granted).toEqual({ wasHeld: false, isLarger: true });
    expect(await reached()).toEqual(HOSTS.map(() => proxy.replica.port));
  });

  test("without its stick table, two primaries share the machines, and a key has two holders", async (context) => {
    const proxy = await startHaproxy(WITHOUT_STICKING, context);
    await proxy.leaveTwoPrimaries();
    const ports = await Promise.all(HOSTS.map((host) => proxy.portFor(host)));
    const lockers = [proxy.primary, proxy.replica].map(({ port }) =>
      proxy.open(HOSTS[ports.indexOf(port)] ?? ""),
    );
    const leases: Lease[] = [];
    for (const locker of lockers.toReversed())
      leases.push(await locker.acquire("k", { autoExtend: true, waitMs: Infinity }));
    context.expect(leases.map((lease) => lease.isHeld())).toEqual([true, true]);
  });
});
