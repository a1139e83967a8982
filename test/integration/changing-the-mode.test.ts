/** The steps of docs/operations.md between `single` and `quorum`, and the warning for clients that skip them. */
import { setTimeout as sleep } from "node:timers/promises";

import { expect, test } from "vitest";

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
import { releasedModule } from "../releases/released.ts";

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
  const warn = (code: string, message: string) => void (code === "HOLDFAST_NODES" && warnings.push(message));
  const locker = new Locker(optionsOf(nodes, more), { ...machine, warn });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return { locker, warnings };
}

/** A client judges the other lists before it enters its own. */
async function entered({ nodes: [node] }: Cluster, size: number, prefix = ""): Promise<void> {
  const isOurs = (line: string): boolean => {
    const [names, own] = JSON.parse(line.split("\t")[0] ?? "") as [string[], string];
    return names.length === size && own === prefix;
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

  for (const [nodes, more] of [[ab], [abc], [ab], [a, { restartGuard: "strict" }]] as const) {
    const next = client(nodes, more);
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
    await sleep(TTL_MS); // The manual's wait.
    old = next;
  }

  expect(clients.flatMap(({ warnings }) => warnings)).toEqual([]);
  expect(await runCli(["init", "--dry-run", "--nodes", a.join(",")])).not.toMatchObject({
    out: expect.stringContaining("was used in a fleet") as string,
  });
});

test("switching from single to quorum in one step allows two holders, and both clients and doctor warn", async () => {
  const cluster = await startServers(3);
  const { urls } = cluster;
  const old = client(urls.slice(0, 1), LONG);
  const first = await old.locker.acquire("invoice", { autoExtend: true });
  await entered(cluster, 1);
  const next = client(urls, { ...LONG, restartGuard: "trust" });
  const second = await next.locker.acquire("invoice");
  expect([first.isHeld(), second.isHeld()]).toEqual([true, true]);

  const haveWarned = () => old.warnings.length > 0 && next.warnings.length > 0;
  await waitFor(haveWarned, { what: "both warn", timeoutMs: 120_000 });
  expect(old.warnings[0]).toMatch(/fleet of 3 nodes, and you named 1 \(other clients name .*two processes/);
  expect(next.warnings[0]).toMatch(/fleet of 1 node, and you named 3.*docs\/operations\.md/);
  expect(await doctorOnLists(urls)).toMatchObject([{ verdict: "warning" }]);
  expect(await doctorOnLists(urls.slice(0, 1))).toMatchObject([{ verdict: "bad" }]);
  const rehearsal = await runCli(["init", "--dry-run", "--nodes", urls[0] ?? ""]);
  expect(rehearsal.out).toContain("was used in a fleet of 3 nodes");
});

test("warns if two clients' node lists differ in one server", async () => {
  const cluster = await startServers(4);
  const terms = { ...LONG, restartGuard: "trust" };
  const old = client(cluster.urls.slice(0, 3), terms);
  await old.locker.acquire("invoice");
  const next = client(cluster.urls.toSpliced(2, 1), terms);
  await next.locker.acquire("other");
  const haveWarned = () => old.warnings.length > 0 && next.warnings.length > 0;
  await waitFor(haveWarned, { what: "both warn", timeoutMs: 120_000 });
  expect(next.warnings[0]).toContain(`:${cluster.nodes[2]?.port}`);
});

test("warns about the node list of a 0.3.0 client until an operator runs init --these-are-all", async () => {
  const cluster = await startServers(3);
  const { urls } = cluster;
  const released = await releasedModule<typeof holdfast>("0.3.0", "index.js");
  const old = released.createLocker(optionsOf(urls.slice(0, 1), LONG));
  cleanUp(() => old.close({ withinMs: 0 }));
  await old.using("invoice", () => {});
  const next = client(urls);
  await entered(cluster, 3);
  expect(next.warnings[0]).toContain("fleet of 1 node, and you named 3: if clients with that list still run");

  await Promise.all([old.close(), next.locker.close()]);
  // --force stands for the wait of one TTL.
  const init = await runCli(["init", "--yes", "--force", "--these-are-all", "--nodes", urls.join(",")]);
  expect(init).toMatchObject({ code: 0, err: "" });
  const later = client(urls, { keyPrefix: "later:" });
  await entered(cluster, 3, "later:");
  expect(later.warnings).toEqual([]);
  expect(await doctorOnLists(urls)).toEqual([]);
});

test("doesn't warn about different node lists if the key prefixes differ", async () => {
  const cluster = await startServers(3);
  const mail = client(cluster.urls.slice(0, 1), { ...LONG, keyPrefix: "mail:" });
  await mail.locker.acquire("job");
  await entered(cluster, 1, "mail:");
  const shop = client(cluster.urls, { keyPrefix: "shop:" });
  await entered(cluster, 3, "shop:");
  expect(shop.warnings).toEqual([]);
});

test.each([1, 2])("init --dry-run fails if only %i of three nodes are listed", async (named) => {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  const part = ["init", "--dry-run", "--nodes", cluster.urls.slice(0, named).join(",")];
  expect(await runCli(part)).toMatchObject({
    code: 1,
    out: expect.stringContaining("Name all nodes") as string,
  });
  expect(await runCli([...part, "--these-are-all"])).toMatchObject({ code: 0 });
});
