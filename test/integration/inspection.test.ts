/** The API and the command line report the same state, holder and fences of a key. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker, type Inspection, type LockerOptions, type Locker } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { RunningCli, runCli } from "../harness/cli.ts";
import { initialize, untilAllContacted, untilOnAllNodes } from "../harness/fleet.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const KEY = "account";

function locker(options: LockerOptions): Locker {
  const made = createLocker(options);
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

async function fleet(size = 3): Promise<{ readonly cluster: Cluster; readonly holder: Locker }> {
  const cluster = await servers(size);
  const holder = locker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
  await initialize(holder);
  return { cluster, holder };
}

/** Another client's view, through the API and through --json. */
async function seen(
  urls: readonly string[],
  hasFence = true,
): Promise<Inspection & { readonly code: number | null }> {
  await using watcher = createLocker({ mode: "quorum", nodes: urls, ...PATIENT, readOnly: true });
  await untilAllContacted(watcher);
  const isSettled = ({ state, fence }: Inspection) => state !== "held" || fence !== undefined;
  if (hasFence)
    await waitFor(() => watcher.inspect(KEY).then(isSettled), { what: "the servers know the fence" });
  const { nodes, remainingMs, ...inspection } = await watcher.inspect(KEY);
  const { code, out } = await runCli(["inspect", KEY, "--json", "--nodes", urls.join(",")], PATIENT_ENV);
  const told = JSON.parse(out) as Inspection;
  const { holder = null, fence = null } = inspection;
  expect(told).toMatchObject({ ...inspection, holder, fence });
  return { nodes, remainingMs, ...inspection, code };
}

describe("the holder's fence", () => {
  test("inspect shows the holder's fence, even after another key has raised the largest fence", async () => {
    const { cluster, holder } = await fleet();
    const lease = await holder.acquire(KEY);
    const other = await holder.using("other", ({ fence }) => fence);
    const allRaised = async () =>
      (await holder.inspect(KEY)).nodes.every(({ largestFence }) => largestFence >= other);
    await waitFor(allRaised, { what: "all nodes have its release" });
    const told = await seen(cluster.urls);
    expect(told).toMatchObject({ state: "held", holder: lease.holder, fence: lease.fence, code: 0 });
    expect(told.largestFence).toBeGreaterThan(lease.fence);
    const { out } = await runCli(["inspect", KEY, "--nodes", cluster.urls.join(",")]);
    expect(out.split("\n")[0]).toMatch(new RegExp(`, fence ${lease.fence}$`));
  });

  test("inspect shows the same fence after an extension or adoption, and a new one after a hand-over", async () => {
    const { cluster, holder } = await fleet();
    const [, , third] = cluster.nodes;
    const lease = await holder.acquire(KEY);
    await untilOnAllNodes(cluster, KEY);
    await endLockOn(third!, KEY);
    const isWhole = async (): Promise<boolean> => {
      // An extension may time out on a busy machine.
      await lease.extend().catch(() => {});
      return (await holder.inspect(KEY)).nodes.every((node) => node.holder === lease.holder);
    };
    await waitFor(isWhole, { what: "it was given the lock again" });
    expect(await seen(cluster.urls)).toMatchObject({ fence: lease.fence });
    const token = await lease.detach();
    const other = locker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
    const adopted = await other.adopt(token);
    expect(await seen(cluster.urls)).toMatchObject({ fence: adopted.fence, holder: adopted.holder });
    // A hand-over inside of a process is a new lease.
    const waiting = other.acquire(KEY);
    await adopted.release();
    const next = await waiting;
    expect(next.fence).toBeGreaterThan(adopted.fence);
    expect(await seen(cluster.urls)).toMatchObject({ fence: next.fence });
  });

  test("inspect shows no holder fence for another library's lock", async () => {
    const { cluster, holder } = await fleet();
    const largestFence = await holder.using(KEY, ({ fence }) => fence);
    for (const value of ["1b5a97", "web#a7864fb6-b535-4d10-86fa-a6239376530f", "x#99999999999999999.a"]) {
      for (const node of cluster.nodes) await node.cli("SET", KEY, value, "PX", 60_000);
      const told = await seen(cluster.urls, false);
      expect(told).toMatchObject({ state: "held", holder: value, largestFence, code: 0 });
      expect(told.fence).toBeUndefined();
    }
  });

  test("inspect shows no holder fence for a free key, but still shows the largest fence", async () => {
    const { cluster, holder } = await fleet();
    const lease = await holder.acquire(KEY);
    await lease.release();
    const told = await seen(cluster.urls);
    expect(told).toMatchObject({ state: "free", remainingMs: 0, largestFence: lease.fence, code: 0 });
    expect([told.holder, told.fence]).toEqual([undefined, undefined]);
  });
});

test("inspect lists each reader with its remaining time", async () => {
  const { cluster, holder } = await fleet();
  // Readers are listed by their remaining time, the longest first.
  const other = locker({ mode: "quorum", nodes: cluster.urls, ...PATIENT, ttlMs: PATIENT.ttlMs / 2 });
  const readers = [await holder.acquire(KEY, { shared: true }), await other.acquire(KEY, { shared: true })];
  const isKnown = async () => (await holder.inspect(KEY)).readers.length === 2;
  await waitFor(isKnown, { what: "a quorum has both readers" });
  const { out } = await runCli(["inspect", KEY, "--nodes", cluster.urls.join(",")]);
  const [headline, first, second] = out.split("\n");
  expect(headline).toMatch(/held by 2 readers for \d/);
  expect([first, second].map((line) => line?.trim().split("  "))).toEqual(
    readers.map((lease) => [lease.holder, expect.stringMatching(/^for \d.* more$/)]),
  );
});

describe("lock states", () => {
  test("inspect reports 'free' on nodes that were never used", async () => {
    const { urls } = await servers(3);
    expect(await seen(urls)).toMatchObject({ state: "free", code: 0 });
  });

  test.for([
    { has: [true, true, true], lives: [true, true, true], state: "held" },
    { has: [true, true, false], lives: [true, true, true], state: "held" },
    { has: [true, true, false], lives: [true, true, false], state: "held" },
    { has: [true, false, false], lives: [true, true, true], state: "free" },
    { has: [false, false, false], lives: [true, true, false], state: "free" },
    { has: [true, false, true], lives: [true, true, false], state: "unknown" },
    { has: [false, false, false], lives: [true, false, false], state: "unknown" },
    { has: [true, true, true], lives: [true, false, false], state: "unknown" },
    { has: [true, true, true], lives: [false, false, false], state: "unknown" },
  ])(
    "with the lock on nodes $has and live nodes $lives, inspect reports $state",
    async ({ has, lives, state }) => {
      const { cluster, holder } = await fleet();
      await holder.acquire(KEY);
      await untilOnAllNodes(cluster, KEY);
      // The request that brings the servers the fence would put the lock back.
      await seen(cluster.urls);
      for (const [index, node] of cluster.nodes.entries())
        if (has[index] !== true) await endLockOn(node, KEY);
      for (const [index, node] of cluster.nodes.entries()) if (lives[index] !== true) await node.kill();
      expect(await seen(cluster.urls)).toMatchObject({ state, code: state === "unknown" ? 69 : 0 });
    },
  );

  test.each([
    { command: `inspect ${KEY}`, says: { state: "held" } },
    { command: "inspect pool --permits 1", says: { held: 1, unknown: 0 } },
    { command: `release ${KEY} --dry-run`, says: { outcome: "would be released" } },
    { command: `release ${KEY} --force --yes`, says: { outcome: "released" } },
  ])("holdfast $command waits for a node that connects later than the others", async ({ command, says }) => {
    const { cluster, holder } = await fleet();
    for (const lease of [
      await holder.acquire(KEY),
      await holder.semaphore("pool", { permits: 1 }).acquire(),
    ]) {
      await lease.detach();
      await untilOnAllNodes(cluster, ...lease.keys);
      await cluster.nodes[2]?.cli("DEL", ...lease.keys);
    }
    const far = await startProxy(cluster.nodes[0]?.port ?? 0);
    cleanUp(() => far.close());
    far.delay(150, "down");
    const folder = mkdtempSync(join(tmpdir(), "holdfast-inspect-"));
    cleanUp(() => rmSync(folder, { recursive: true }));
    const config = join(folder, "holdfast.json");
    const nodes = [far.url, ...cluster.urls.slice(1)];
    writeFileSync(
      config,
      JSON.stringify({ mode: "quorum", nodes, ttlMs: 30_000, nodeTimeoutMs: 3_000, connectTimeoutMs: 5_000 }),
    );
    const { code, out } = await runCli([...command.split(" "), "--json", "--config", config]);
    expect([code, JSON.parse(out)]).toMatchObject([0, says]);
  });

  test("inspect reports 'unknown' if one node has the lock and another lost its data", async () => {
    const { cluster, holder } = await fleet();
    // A live holder would put the lock back.
    await (await holder.acquire(KEY)).detach();
    await untilOnAllNodes(cluster, KEY);
    const [first, second] = cluster.nodes;
    await first?.cli("FLUSHALL");
    await endLockOn(second!, KEY);
    expect(await seen(cluster.urls)).toMatchObject({ state: "unknown", code: 69 });
  });

  test("inspect reports 'unknown' if one node lost its data and another is down", async () => {
    const { cluster, holder } = await fleet();
    await (await holder.acquire(KEY)).detach();
    await untilOnAllNodes(cluster, KEY);
    const [first, second, third] = cluster.nodes;
    await first?.cli("FLUSHALL");
    await endLockOn(second!, KEY);
    await third?.kill();
    expect(await seen(cluster.urls)).toMatchObject({ state: "unknown", code: 69 });
  });

  test("watch reports the free, held and unknown states, as text and JSON", async () => {
    const { cluster, holder } = await fleet();
    const args = ["watch", KEY, "--every", "20ms", "--nodes", cluster.urls.join(",")];
    const [people, programs] = [new RunningCli(args), new RunningCli([...args, "--json"])];
    cleanUp(() => [people, programs].forEach(({ child }) => child.kill("SIGKILL")));
    const both = async (word: string, state: string): Promise<void> =>
      waitFor(() => people.out.includes(word) && programs.out.includes(`"state":"${state}"`), { what: word });
    await both("free", "free");
    const lease = await holder.acquire(KEY);
    await both(`fence ${lease.fence}`, "held");
    for (const node of cluster.nodes.slice(0, 2)) await node.kill();
    await both("unknown: too few nodes answered", "unknown");
    for (const { child } of [people, programs]) child.kill("SIGINT");
    expect((await people.end()).code).toBe(130);
    const lines = (await programs.end()).out.trim().split("\n");
    for (const line of lines) {
      const { state, holder: told, fence } = JSON.parse(line) as Record<string, unknown>;
      // A quorum learns the fence after the grant (C4).
      const known = expect.toBeOneOf([null, lease.fence]);
      const expected = state === "held" ? [lease.holder, known] : [null, null];
      expect([told, fence]).toEqual(expected);
    }
  });
});
