/** Routing to masters, and when a client stops using one that may have been replaced (M7). */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { SLOT_COUNT } from "../../../src/cluster/slots.ts";
import { Topology } from "../../../src/cluster/topology.ts";
import type { ClientAdapter, SessionTerms } from "../../../src/redis/connection.ts";
import { Servers } from "../../../src/redis/servers.ts";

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
          send: async (args) => {
            while (this.silent.has(host) && !signal.aborted)
              await Promise.race([
                ended,
                new Promise<void>((resolve) => this.clock.at(this.clock.now() + 50, resolve)),
              ]);
            signal.throwIfAborted();
            return args[0] === "CLUSTER" ? this.answer(host, args) : "";
          },
          subscribe: () => Promise.resolve(),
        });
      },
    };
  }

  /** Whether the server that the client takes for the slot's primary gets a mandate. */
  async hasMandate(topology: Topology, link = topology.ownerOf(5)!): Promise<boolean> {
    const reply = topology.confirm(link);
    await this.clock.advance(1_100);
    const found = await reply;
    return found.fault === undefined && found.holds?.(5) === true;
  }

  async client(restartGuard: "strict" | "trust", seed = "a"): Promise<Topology> {
    const times = { connectTimeoutMs: 500, silenceMs: 60_000 };
    const servers = new Servers(this.clock, () => 0);
    const topology = new Topology(
      [this.adapter(seed)],
      {
        servers,
        times,
        isGuarded: restartGuard === "strict",
        isBusy: () => false,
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

test("discovers the masters from one seed, and follows a failover", async () => {
  const servers = new FakeCluster("a", "b", "c", "d");
  const topology = await servers.client("trust");
  expect(topology.masters.map(({ name }) => name).toSorted()).toEqual(["a:1", "b:1", "c:1"]);
  expect(ownerOf(topology)).toBe("a:1");
  for (const name of ["b", "c", "d"])
    servers.views.set(name, { epoch: 4, own: name === "d" ? 4 : 2, owner: "d" });
  topology.noteMove();
  await servers.clock.advance(200);
  expect(ownerOf(topology)).toBe("d:1");
});

test("M7: there is no mandate while only one master replies, and one again with a majority", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  expect(await servers.hasMandate(topology)).toBe(true);
  servers.silent.add("b").add("c");
  expect(await servers.hasMandate(topology)).toBe(false);
  servers.silent.delete("b");
  expect(await servers.hasMandate(topology)).toBe(true);
});

test("M7: maps from before a pause of the client give no mandate", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  expect(await servers.hasMandate(topology)).toBe(true);
  servers.silent.add("a").add("b").add("c");
  servers.clock.skip(2_001);
  expect(await servers.hasMandate(topology)).toBe(false);
});

test("M7: detects an election that completes seconds after its votes", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  // b and c voted for d, which counts the votes seconds later. a is partitioned and misses the election.
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "a" });
  await servers.clock.advance(3_000);
  expect([await servers.hasMandate(topology), ownerOf(topology)]).toEqual([true, "a:1"]);
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "d" });
  servers.views.set("d", { epoch: 4, own: 4, owner: "d" });
  expect([await servers.hasMandate(topology), ownerOf(topology)]).toEqual([false, "d:1"]);
  expect(await servers.hasMandate(topology)).toBe(true);
});

test("M7: a new client that lists only an unannounced winner follows the other masters", async () => {
  const servers = new FakeCluster("a", "b", "c");
  for (const name of ["b", "c"]) servers.views.set(name, { epoch: 4, own: 2, owner: "a" });
  servers.views.set("d", { epoch: 4, own: 4, owner: "d" });
  const topology = await servers.client("strict", "d");
  expect([ownerOf(topology), await servers.hasMandate(topology)]).toEqual(["a:1", true]);
});

test("M7: a winner's quarantine may begin only once every master names it", async () => {
  const servers = new FakeCluster("a", "b", "c");
  servers.views.set("b", { epoch: 4, own: 2, owner: "d" }).set("d", { epoch: 4, own: 4, owner: "d" });
  const topology = await servers.client("strict", "d");
  const early = topology.confirmAdmission(topology.ownerOf(5)!, [5]);
  await servers.clock.advance(1_100);
  expect([ownerOf(topology), await early]).toEqual(["d:1", false]);
  const waiting = topology.confirmAdmission(topology.ownerOf(5)!, [5]);
  servers.views.set("c", { epoch: 4, own: 3, owner: "d" });
  await servers.clock.advance(200);
  expect(await waiting).toBe(true);
});

test("M7: a server has no mandate for another's slot", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  expect(await servers.hasMandate(topology, topology.ownerOf(0))).toBe(false);
});

test("the mandates of all masters share one poll", async () => {
  const servers = new FakeCluster("a", "b", "c");
  const topology = await servers.client("strict");
  servers.questions.length = 0;
  await Promise.all(topology.masters.map((link) => topology.confirm(link)));
  expect(servers.questions.toSorted()).toEqual(["a SLOTS", "b SLOTS", "c SLOTS"]);
});
