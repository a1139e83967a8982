/** The steps of docs/operations.md between `single` and `quorum`, and the refusal of clients that skip them (G17). */
import { setTimeout as sleep } from "node:timers/promises";

import { expect, test } from "vitest";

import { EXIT } from "../../cli/exit.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";
import type * as holdfast from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { machine } from "../../src/locker/environment.ts";
import { Locker } from "../../src/locker/locker.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { startContest } from "../harness/contest.ts";
import { startFleet } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

const TTL_MS = 1_500;
const LONG = { ttlMs: 60_000, waitMs: 60_000 };

function optionsOf(nodes: readonly string[], more: object = {}): holdfast.LockerOptions {
  return {
    mode: nodes.length === 1 ? "single" : "quorum",
    nodes,
    ttlMs: TTL_MS,
    ...more,
  };
}

/** A locker with its own warnings: a process prints each only once. */
function client(nodes: readonly string[], more: object = {}) {
  const warnings: string[] = [];
  const warn = (code: string, message: string) => {
    if (code === "HOLDFAST_NODES") warnings.push(message);
  };
  const locker = new Locker(optionsOf(nodes, more), { ...machine, warn });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return { locker, warnings };
}

async function startFleetOf(size: number): Promise<Cluster> {
  const cluster = await startFleet(size);
  cleanUp(() => cluster.stop());
  return cluster;
}

/** A client judges the other lists before it enters its own. */
async function entered({ nodes: [node] }: Cluster, size: number): Promise<void> {
  const isOurs = (line: string): boolean => {
    const [names] = JSON.parse(line.split("\t")[0] ?? "") as [string[]];
    return Array.isArray(names) && names.length === size;
  };
  const lines = async () => ((await node?.cli("GET", LISTS_KEY)) as string | null)?.split("\n") ?? [];
  await waitFor(async () => (await lines()).some(isOurs), { what: `a list of ${size} is entered` });
}

async function doctorOnLists(nodes: readonly string[]): Promise<object[]> {
  const { out } = await runCli(["doctor", "--json", "--nodes", nodes.join(",")]);
  const { shards } = JSON.parse(out) as { shards: { findings: { check: string }[] }[] };
  return shards.flatMap(({ findings }) => findings.filter(({ check }) => check === "fleet"));
}

test("the documented migration from single to quorum and back keeps one holder and increasing fences, without warnings (S1, S2)", async () => {
  const cluster = await startServers(3);
  const { urls } = cluster;
  const [a, ab, abc] = [urls.slice(0, 1), urls.slice(0, 2), urls];
  let old = client(a);
  const clients = [old];
  await old.locker.using("invoice", { waitMs: Infinity }, () => {});
  expect(await runCli(["init", "--yes", "--nodes", urls.slice(1).join(",")])).toMatchObject({
    code: 0,
    err: "",
  });

  for (const nodes of [ab, abc, ab, a]) {
    const next = client(nodes);
    clients.push(next);
    const lockers = [old.locker, next.locker];
    const contest = startContest(lockers, ["invoice"]);
    // Each configuration in turn keeps a lock that the other wants.
    for (const [holder, other] of [lockers, lockers.toReversed()] as [Locker, Locker][]) {
      await using lease = await holder.acquire("report", { autoExtend: true, waitMs: Infinity });
      const second = await other.acquire("report", { waitMs: 200 }).catch(() => undefined);
      expect(second !== undefined && lease.isHeld()).toBe(false);
      await second?.release();
    }
    await waitFor(() => (contest.turns.get("invoice") ?? 0) >= 10, { what: "ten turns", timeoutMs: 120_000 });
    await entered(cluster, nodes.length);
    expect(await doctorOnLists(nodes)).toEqual([]);
    expect(await contest.stop()).toEqual([]);
    await old.locker.close({ withinMs: 0 });
    await sleep(12_000 + TTL_MS); // The manual's wait.
    old = next;
  }

  expect(clients.flatMap(({ warnings }) => warnings)).toEqual([]);
  expect(await runCli(["init", "--dry-run", "--nodes", a.join(",")])).not.toMatchObject({
    out: expect.stringContaining("was used in a fleet") as string,
  });
});

/** The error of a single try. */
async function refusalOf({ locker }: { locker: Locker }): Promise<string> {
  return locker.acquire("invoice", { waitMs: 0 }).then(() => "granted", String);
}

test("a quorum is refused beside a single client, which goes on, and doctor says why", async () => {
  const { urls } = await startFleetOf(3);
  const old = client(urls.slice(0, 1), LONG);
  const lease = await old.locker.acquire("invoice", { autoExtend: true });
  const next = client(urls, LONG);
  expect(await refusalOf(next)).toMatch(/other clients use .* may not overlap.*docs\/operations\.md/);
  expect(next.warnings).toEqual([expect.stringContaining("this client gets no lock")]);
  await expect(next.locker.ready({ timeoutMs: 100 })).rejects.toThrow("may not overlap");
  expect(await doctorOnLists(urls)).toMatchObject([{ verdict: "bad" }]);

  await lease.extend();
  await client(urls.slice(0, 1), LONG).locker.using("other", () => {});
  expect(old.warnings).toEqual([]);
});

test.each([[[]], [["--mode", "single"]]])(
  "run %j with one address of a quorum in use runs nothing",
  async (mode) => {
    const { urls } = await startFleetOf(3);
    await client(urls, LONG).locker.acquire("other");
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
    expect([code, out, err]).toEqual([EXIT.unreachable, "", expect.stringContaining("may not overlap")]);
  },
);

test("a list that differs in one server is refused", async () => {
  const cluster = await startFleetOf(4);
  await client(cluster.urls.slice(0, 3), LONG).locker.acquire("other");
  expect(await refusalOf(client(cluster.urls.toSpliced(2, 1), LONG))).toContain(`:${cluster.nodes[2]?.port}`);
});

test("of two lists that start together, at most one gets the key", async () => {
  const { urls } = await startFleetOf(3);
  for (let round = 0; round < 20; round++) {
    const lists = round % 2 === 0 ? [urls, urls.slice(0, 1)] : [urls.slice(0, 1), urls];
    const clients = lists.map((nodes) => client(nodes, { ...LONG, keyPrefix: `${round % 8}:` }));
    // Without a bound, the loser would wait as in an outage.
    const calls = await Promise.allSettled(
      clients.map(({ locker }) => locker.acquire("invoice", { waitMs: 1_000 })),
    );
    expect(calls.map(({ status }) => status)).toContain("rejected");
  }
});

test("an idle client keeps its list in use until its connection ends", async () => {
  const cluster = await startFleetOf(3);
  const idle = client(cluster.urls);
  await idle.locker.using("other", () => {});
  const hasLapsed = async () => {
    const record = String(await cluster.nodes[0]?.cli("GET", LISTS_KEY));
    return Date.now() - Number(/"lastUs":(\d+)/.exec(record)?.[1]) / 1_000 > 13_000 + TTL_MS;
  };
  await waitFor(hasLapsed, { what: "the entry lapses", pollMs: 500, timeoutMs: 120_000 });
  const next = client(cluster.urls.slice(0, 1), { owner: "another process" });
  expect(await refusalOf(next)).toContain("may not overlap");
  await idle.locker.close();
  await next.locker.using("invoice", { waitMs: 60_000 }, () => {});
});

test("init --these-are-all ends the wait for a list whose clients have stopped", async () => {
  const { urls } = await startFleetOf(3);
  const old = client(urls.slice(0, 1), LONG);
  await old.locker.using("invoice", () => {});
  await old.locker.close();
  const early = client(urls, LONG);
  expect(await refusalOf(early)).toContain("may not overlap");
  await early.locker.close();
  // --force stands for the wait of one TTL.
  const init = await runCli(["init", "--yes", "--force", "--these-are-all", "--nodes", urls.join(",")]);
  expect(init).toMatchObject({ code: 0, err: "" });
  expect(await refusalOf(client(urls, LONG))).toBe("granted");
  expect(await doctorOnLists(urls)).toEqual([]);
});

test("lists with different key prefixes are no rivals", async () => {
  const { urls } = await startFleetOf(3);
  await client(urls.slice(0, 1), { ...LONG, keyPrefix: "mail:" }).locker.acquire("job");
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

test("a line of the record that no client can read stops no lock", async () => {
  const { urls, nodes } = await startFleetOf(1);
  await nodes[0]?.cli("SET", LISTS_KEY, '[["elsewhere:6379"],"",""]\t{"nodes":7,"lastUs":1}');
  expect(await refusalOf(client(urls, { ...LONG, waitMs: 10_000 }))).toBe("granted");
});
