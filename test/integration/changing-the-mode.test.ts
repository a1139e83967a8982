/** The steps of docs/operations.md between `single` and `quorum`, and the refusal of clients that skip them (C10). */
import { setTimeout as sleep } from "node:timers/promises";

import { expect, test } from "vitest";

import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { startContest } from "../harness/contest.ts";
import { startFleet } from "../harness/fleet.ts";
import { alarmsOf, startLockProcess } from "../harness/lock-process.ts";
import { collectWarnings } from "../harness/warnings.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

const TTL_MS = 1_500;
const LONG = { ttlMs: 60_000, waitMs: 60_000 };

function optionsOf(nodes: readonly string[], more: object = {}): LockerOptions {
  return {
    mode: nodes.length === 1 ? "single" : "quorum",
    nodes,
    ttlMs: TTL_MS,
    ...more,
  };
}

function client(nodes: readonly string[], more: object = {}): Locker {
  const locker = createLocker(optionsOf(nodes, more));
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

/** Returns a function that gives this process's warnings about lists since then. */
function warningsOfLists(): () => string[] {
  const warnings = collectWarnings(cleanUp);
  return () => warnings.filter(({ code }) => code === "HOLDFAST_NODES").map(({ message }) => message);
}

async function startFleetOf(size: number): Promise<Cluster> {
  const cluster = await startFleet(size);
  cleanUp(() => cluster.stop());
  return cluster;
}

async function doctorOnLists(nodes: readonly string[]): Promise<object[]> {
  const { out } = await runCli(["doctor", "--json", "--nodes", nodes.join(",")]);
  const { shards } = JSON.parse(out) as { shards: { findings: { check: string }[] }[] };
  return shards.flatMap(({ findings }) => findings.filter(({ check }) => check === "fleet"));
}

test("the documented migration from single to quorum and back keeps one holder and increasing fences, without warnings", async () => {
  const { urls } = await startServers(3);
  const [a, ab, abc] = [urls.slice(0, 1), urls.slice(0, 2), urls];
  const short = { quarantineTtlMs: TTL_MS };
  let old = client(a, short);
  const warnings = warningsOfLists();
  await old.using("invoice", { waitMs: Infinity }, () => {});
  expect(await runCli(["init", "--yes", "--nodes", urls.slice(1).join(",")])).toMatchObject({
    code: 0,
    err: "",
  });

  for (const nodes of [ab, abc, ab, a]) {
    const next = client(nodes, short);
    const lockers = [old, next];
    const contest = startContest(lockers, ["invoice"]);
    // Each configuration in turn keeps a lock that the other wants.
    for (const [holder, other] of [lockers, lockers.toReversed()] as [Locker, Locker][]) {
      await using lease = await holder.acquire("report", { autoExtend: true, waitMs: Infinity });
      const second = await other.acquire("report", { waitMs: 200 }).catch(() => undefined);
      expect(second !== undefined && lease.isHeld()).toBe(false);
      await second?.release();
    }
    await waitFor(() => (contest.turns.get("invoice") ?? 0) >= 10, { what: "ten turns", timeoutMs: 120_000 });
    expect(await doctorOnLists(nodes)).toEqual([]);
    expect(await contest.stop()).toEqual([]);
    await old.close({ withinMs: 0 });
    await sleep(12_000 + TTL_MS); // The manual's wait.
    old = next;
  }

  expect(warnings()).toEqual([]);
  expect(await runCli(["init", "--dry-run", "--nodes", a.join(",")])).not.toMatchObject({
    out: expect.stringContaining("was used in a fleet") as string,
  });
});

/** The error of a single try. */
async function refusalOf(locker: Locker): Promise<string> {
  return locker.acquire("invoice", { waitMs: 0 }).then(() => "granted", String);
}

test("a quorum is refused beside a single client, which goes on, and doctor says why", async () => {
  const { urls } = await startFleetOf(3);
  const warnings = warningsOfLists();
  // A process gives each warning once.
  const old = startLockProcess(optionsOf(urls.slice(0, 1), LONG));
  cleanUp(() => old.kill());
  await old.call("acquire", "invoice", { autoExtend: true });
  const next = client(urls, LONG);
  expect(await refusalOf(next)).toMatch(/other clients use .* may not overlap.*docs\/operations\.md/);
  await expect(next.ready({ timeoutMs: 100 })).rejects.toThrow("may not overlap");
  expect(await doctorOnLists(urls)).toMatchObject([{ verdict: "bad" }]);

  expect(warnings()).toEqual([expect.stringContaining("this client gets no lock")]);
  await old.call("extend");
  await client(urls.slice(0, 1), LONG).using("other", () => {});
  expect((await alarmsOf(old)).filter((alarm) => alarm.startsWith("HOLDFAST_NODES"))).toEqual([]);
});

test.each([[[]], [["--mode", "single"]]])(
  "run %j with one address of a quorum in use runs nothing",
  async (mode) => {
    const { urls } = await startFleetOf(3);
    await client(urls, LONG).acquire("other");
    const { code, out, err } = await runCli([
      "run",
      ...mode,
      "--nodes",
      urls[0] ?? "",
      "--key",
      "k",
      "--",
      "echo",
      "ran",
    ]);
    expect([code, out, err]).toEqual([69, "", expect.stringContaining("may not overlap")]);
  },
);

test("a list that differs in one server is refused", async () => {
  const cluster = await startFleetOf(4);
  await client(cluster.urls.slice(0, 3), LONG).acquire("other");
  expect(await refusalOf(client(cluster.urls.toSpliced(2, 1), LONG))).toContain(`:${cluster.nodes[2]?.port}`);
});

test("of two lists that start together, at most one gets the key", async () => {
  const { urls } = await startFleetOf(3);
  for (let round = 0; round < 20; round++) {
    const lists = round % 2 === 0 ? [urls, urls.slice(0, 1)] : [urls.slice(0, 1), urls];
    const clients = lists.map((nodes) => client(nodes, { ...LONG, keyPrefix: `${round % 8}:` }));
    // Without a bound, the loser would wait as in an outage.
    const calls = await Promise.allSettled(
      clients.map((locker) => locker.acquire("invoice", { waitMs: 1_000 })),
    );
    expect(calls.map(({ status }) => status)).toContain("rejected");
  }
});

test("an idle client's list lapses, and it then gets no lock beside a rival list", async () => {
  const cluster = await startFleetOf(3);
  const short = { quarantineTtlMs: TTL_MS };
  const idle = client(cluster.urls, short);
  await idle.using("other", { waitMs: 60_000 }, () => {});
  const next = client(cluster.urls.slice(0, 1), { ...short, owner: "another process" });
  await next.acquire("invoice", { waitMs: 80_000, autoExtend: true });
  expect(await refusalOf(idle)).toContain("may not overlap");
});

test("init --these-are-all ends the wait for a list whose clients have stopped", async () => {
  const { urls } = await startFleetOf(3);
  const old = client(urls.slice(0, 1), LONG);
  await old.using("invoice", () => {});
  await old.close();
  const early = client(urls, LONG);
  expect(await refusalOf(early)).toContain("may not overlap");
  await early.close();
  // --force stands for the wait of one TTL.
  const init = await runCli(["init", "--yes", "--force", "--these-are-all", "--nodes", urls.join(",")]);
  expect(init).toMatchObject({ code: 0, err: "" });
  expect(await refusalOf(client(urls, LONG))).toBe("granted");
  expect(await doctorOnLists(urls)).toEqual([]);
});

test("lists with different key prefixes are no rivals", async () => {
  const { urls } = await startFleetOf(3);
  await client(urls.slice(0, 1), { ...LONG, keyPrefix: "mail:" }).acquire("job");
  expect(await refusalOf(client(urls, LONG))).toBe("granted");
});

test.each([1, 2])("init --dry-run fails if only %i of three nodes are listed", async (named) => {
  const cluster = await startFleetOf(3);
  const part = ["init", "--dry-run", "--nodes", cluster.urls.slice(0, named).join(",")];
  expect(await runCli(part)).toMatchObject({
    code: 1,
    out: expect.stringContaining("Name all nodes") as string,
  });
  expect(await runCli([...part, "--these-are-all"])).toMatchObject({ code: 0 });
});
