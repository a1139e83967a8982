/** Routing to masters, and when a client stops using one that may have been replaced (D1). */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { SLOT_COUNT } from "../../../src/cluster/slots.ts";
import { Topology } from "../../../src/cluster/topology.ts";
import { Activity } from "../../../src/fleet/schedule/activity.ts";
import type { Confirmation } from "../../../src/redis/mandate/authority.ts";
import type { ClientAdapter, SessionTerms } from "../../../src/redis/connection.ts";
import { Servers } from "../../../src/redis/servers.ts";

const MANDATE_MS = 2_000;

class FakeCluster {
  readonly clock = new VirtualClock();
  /** Each server's view: the latest epoch, its own epoch, and the owner of the slots. */
  readonly views = new Map<string, { epoch: number; own: number; owner: string }>();
  readonly questions: string[] = [];
  readonly silent = new Set<string>();

  constructor(...names: readonly string[]) {
    names.forEach((name, index) => this.views.set(name, { epoch: 3, own: index + 1, owner: "a" }));
  }

  /** The other masters get slots too, since only masters with slots count. */
  answer(name: string, [, question]: readonly string[]): unknown {
    this.questions.push(`${name} ${question}`);
    const { epoch = 0, own = 0, owner = "" } = this.views.get(name) ?? {};
    if (question === "INFO")
      return `cluster_state:ok\ncluster_current_epoch:${epoch}\ncluster_my_epoch:${own}`;
    const others = ["b", "c"].map((host, index) => [index, index, [host, 1, host]]);
    return [...others, [2, SLOT_COUNT - 1, [owner, 1, owner]]];
  }

  adapter(host: string): ClientAdapter {
    return {
      name: `${host}:1`,
      connectionName: "test",
      at: (other) => this.adapter(other),
      open: ({ signal }: SessionTerms) => {
        const ended = new Promise((resolve) => signal.addEventListener("abort", resolve));
        return Promise.resolve({
          send: (args) =>
            this.silent.has(host)
              ? ended.then(() => Promise.reject(new Error("ended")))
              : Promise.resolve(args[0] === "CLUSTER" ? this.answer(host, args) : ""),
          subscribe: () => Promise.resolve(),
        });
      },
    };
  }

  async client(restartGuard: "strict" | "trust", activity?: Activity, seed = "a"): Promise<Topology> {
    const times = { connectTimeoutMs: 500, silenceMs: 60_000 };
    const servers = new Servers(this.clock, () => 0);
    const topology = new Topology(
      [this.adapter(seed)],
      {
        servers,
        times,
        safety: { restartGuard, driftFactor: 0 },
        ...(activity && { activity }),
      },
      this.clock,
      () => {},
    );
    topology.open();
    await this.clock.advance(1_000);
    return topology;
  }
}

const ownerOf = (topology: Topology): string | undefined => topology.ownerOf(5)?.name;

/** Whether the last polls give this answer, without waiting for new ones. */
function isConfirmed(reply: Promise<Confirmation>): Promise<boolean> {
  const late = new Promise<false>((resolve) => process.nextTick(resolve, false));
  return Promise.race([reply.then((found) => "epoch" in found), late]);
}

const hasMandate = (topology: Topology) => isConfirmed(topology.confirm(5, topology.ownerOf(5)));
const mayAdmit = (topology: Topology) =>
  isConfirmed(topology.confirmAdmission(5, topology.ownerOf(5), "ids"));

test("discovers the masters from one seed, and follows a failover", async () => {
  const servers = new FakeCluster("a", "b", "c", "d");
  const topology = await servers.client("trust");
  expect(topology.masters.map(({ name }) => name).toSorted()).toEqual(["a:1", "b:1", "c:1"]);
  expect(ownerOf(topology)).toBe("a:1");
  for (const name of ["b", "c", "d"])
    servers.views.set(name, { epoch: 4, own: name === "d" ? 4 : 2, owner: "d" });
  await servers.clock.advance(6_000);
  expect(ownerOf(topology)).toBe("d:1");
});

test("D1: the mandate expires if only one master replies, and returns with a majority", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  expect(await hasMandate(topology)).toBe(true);
  await servers.clock.advance(10_000);
  expect(await hasMandate(topology)).toBe(true);
  servers.silent.add("b").add("c");
  await servers.clock.advance(MANDATE_MS / 2);
  expect(await hasMandate(topology)).toBe(true);
  await servers.clock.advance(MANDATE_MS);
  expect(await hasMandate(topology)).toBe(false);
  servers.silent.delete("b");
  await servers.clock.advance(MANDATE_MS / 2);
  expect(await hasMandate(topology)).toBe(true);
});

test("D1: the mandate expires while the client is paused", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  servers.silent.add("a").add("b").add("c");
  servers.clock.skip(MANDATE_MS + 1);
  expect(await hasMandate(topology)).toBe(false);
});

test("D1: after an election, rereads the slot map and gets a mandate for the new master", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  // b and c voted for d, but don't know yet that it won.
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "a" });
  await servers.clock.advance(600);
  const until = servers.clock.now();
  for (const name of ["b", "c", "d"])
    servers.views.set(name, { epoch: 4, own: name === "d" ? 4 : 2, owner: "d" });
  await servers.clock.advance(1_500);
  expect(servers.clock.now() - until).toBeLessThan(MANDATE_MS);
  expect([ownerOf(topology), await hasMandate(topology)]).toEqual(["d:1", true]);
});

test("D1: detects an election that completes seconds after its votes", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  // b and c voted for d, which counts the votes seconds later. a is partitioned and misses the election.
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "a" });
  await servers.clock.advance(3_000);
  expect([ownerOf(topology), await hasMandate(topology)]).toEqual(["a:1", true]);
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "d" });
  servers.views.set("d", { epoch: 4, own: 4, owner: "d" });
  await servers.clock.advance(MANDATE_MS / 2);
  expect([ownerOf(topology), await hasMandate(topology)]).toEqual(["d:1", true]);
});

test("D1: a new client that lists only an unannounced winner follows the other masters", async () => {
  const servers = new FakeCluster("a", "b", "c");
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "a" });
  servers.views.set("d", { epoch: 4, own: 4, owner: "d" });
  const topology = await servers.client("strict", undefined, "d");
  expect([ownerOf(topology), await hasMandate(topology)]).toEqual(["a:1", true]);
});

test("D1: a winner's quarantine may begin only once every master names it", async () => {
  const servers = new FakeCluster("a", "b", "c");
  servers.views.set("b", { epoch: 4, own: 2, owner: "d" }).set("d", { epoch: 4, own: 4, owner: "d" });
  const topology = await servers.client("strict", undefined, "d");
  expect([ownerOf(topology), await mayAdmit(topology)]).toEqual(["d:1", false]);
  const waiting = topology.confirmAdmission(5, topology.ownerOf(5), "ids");
  servers.views.set("c", { epoch: 4, own: 3, owner: "d" });
  await servers.clock.advance(200);
  expect(await waiting).toEqual({ epoch: 0 });
});

test("D1: a server's new IDs cost one poll, which all its slots share", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  const polls = [];
  for (const [slot, ids] of [
    [5, "first"],
    [6, "first"],
    [6, "second"],
  ] as const) {
    await servers.clock.advance(1);
    servers.questions.length = 0;
    await Promise.all([
      topology.confirmAdmission(slot, topology.ownerOf(slot), ids),
      servers.clock.advance(0),
    ]);
    polls.push(servers.questions.filter((question) => question === "b SLOTS").length);
  }
  expect(polls).toEqual([1, 0, 1]);
});

test("D1: a server that has lost the slot gets no mandate", async () => {
  const topology = await new FakeCluster("a", "b", "c").client("strict");
  expect(await topology.confirm(5, topology.ownerOf(0))).toEqual({ fault: "it no longer serves the slot" });
});

async function quietClient(restartGuard: "strict" | "trust") {
  const cluster = new FakeCluster("a", "b", "c");
  const activity = new Activity(cluster.clock);
  const topology = await cluster.client(restartGuard, activity);
  await cluster.clock.advance(15_000);
  cluster.questions.length = 0;
  return { cluster, activity, topology };
}

test.each(["trust", "strict"] as const)(
  "G13: a quiet client asks each master every 285 s (%s)",
  async (guard) => {
    const { cluster } = await quietClient(guard);
    await cluster.clock.advance(10 * 285_000);
    expect(cluster.questions).toEqual(
      Array.from({ length: 10 }, () => ["b INFO", "c INFO", "a INFO"]).flat(),
    );
  },
);

test.each(["trust", "strict"] as const)(
  "G13: calls wait for an election of the quiet time (%s)",
  async (guard) => {
    const { cluster, activity, topology } = await quietClient(guard);
    cluster.silent.add("a");
    for (const name of ["b", "c"])
      cluster.views.set(name, { epoch: 4, own: name === "b" ? 4 : 3, owner: "b" });
    activity.use();
    const seen = topology.waking?.then(async () => [ownerOf(topology), await hasMandate(topology)]);
    await cluster.clock.advance(1_000);
    expect(topology.waking).toBeUndefined();
    expect(await seen).toEqual(["b:1", true]);
  },
);

test("under trust, a poll reads the slot map only after an election or a sign of trouble", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("trust");
  await servers.clock.advance(60_000);
  servers.questions.length = 0;
  await servers.clock.advance(60_000);
  expect(new Set(servers.questions)).toEqual(new Set(["a INFO", "b INFO", "c INFO"]));
  // b and c vote for d, which counts the votes 20 s later.
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "a" });
  await servers.clock.advance(20_000);
  for (const name of ["b", "c", "d"]) servers.views.set(name, { epoch: 4, own: 2, owner: "d" });
  await servers.clock.advance(5_000);
  expect(ownerOf(topology)).toBe("d:1");
});
