/**
 * If a server cannot write, the release is retried, so that a late acquire leaves nothing behind. The
 * network holds the acquire back until the server can write again.
 */
import { once } from "node:events";
import { mkdir, rmdir } from "node:fs/promises";
import { connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";

import { Redis } from "ioredis";
import { describe, expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { fillMemory, freeMemory } from "../../lab/chaos/servers/commands.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = fleetsFor(cleanUp);

/** A network that buffers requests, and delivers them after their connection has closed. */
class SlowNetwork {
  isRefusing = false;
  /** The requests that were passed on, once the server has begun to answer them. */
  answered = "";
  readonly #server: Server;
  readonly #links: { readonly client: Socket; readonly upstream: Socket; kept: Buffer[] | undefined }[] = [];

  constructor(port: number) {
    this.#server = createServer((client) => {
      if (this.isRefusing) return void client.destroy();
      const upstream = connect(port, "127.0.0.1");
      const link = { client, upstream, kept: undefined as Buffer[] | undefined };
      this.#links.push(link);
      let asked = "";
      client.on("data", (data: Buffer) => {
        if (link.kept !== undefined) return void link.kept.push(data);
        asked += data.toString("latin1");
        upstream.write(data);
      });
      upstream.on("data", (data) => {
        [this.answered, asked] = [this.answered + asked, ""];
        if (!client.destroyed) client.write(data);
      });
      for (const socket of [client, upstream]) socket.on("error", () => {});
      client.on("close", () => link.kept ?? upstream.destroy());
      upstream.on("close", () => client.destroy());
    });
  }

  async url(): Promise<string> {
    await once(this.#server.listen(0, "127.0.0.1"), "listening");
    return `redis://127.0.0.1:${(this.#server.address() as { port: number }).port}`;
  }

  get hasKept(): boolean {
    return this.#links.some(({ kept }) => kept !== undefined && kept.length > 0);
  }

  keep(): void {
    for (const link of this.#links) link.kept ??= [];
  }

  /** Closes only the client side of the buffering connections. */
  breakConnections(): void {
    for (const { client, kept } of this.#links) if (kept !== undefined) client.destroy();
  }

  /** Settles when the server has answered all of it. */
  async deliver(): Promise<void> {
    for (const { upstream, kept } of this.#links) {
      if (kept === undefined || kept.length === 0) continue;
      let replies = "";
      upstream.on("data", (data: Buffer) => (replies += data.toString("latin1")));
      for (const data of [...kept.splice(0), "ECHO delivered\r\n"]) upstream.write(data);
      await waitFor(() => replies.includes("delivered"), { what: "the server has run the late requests" });
    }
  }

  close(): void {
    this.#server.close();
    for (const { client, upstream } of this.#links) {
      client.destroy();
      upstream.destroy();
    }
  }
}

interface Trouble {
  readonly begin: (node: ServerNode) => Promise<unknown>;
  readonly end: (node: ServerNode) => Promise<unknown>;
}

const TROUBLES: Record<string, Trouble> = {
  "none at all": { begin: () => Promise.resolve(), end: () => Promise.resolve() },
  "at maxmemory": { begin: fillMemory, end: freeMemory },
  "without enough replicas": {
    begin: (node) => node.cli("CONFIG", "SET", "min-replicas-to-write", 1),
    end: (node) => node.cli("CONFIG", "SET", "min-replicas-to-write", 0),
  },
  "after a failed snapshot": {
    begin: async (node) => {
      await mkdir(await snapshotOf(node));
      await node.cli("CONFIG", "SET", "save", "3600 1");
      await node.cli("BGSAVE");
      await waitFor(async () => String(await node.cli("INFO", "persistence")).includes("status:err"), {
        what: "the snapshot has failed",
      });
    },
    end: async (node) => {
      await rmdir(await snapshotOf(node));
      await node.cli("CONFIG", "SET", "save", "");
    },
  },
};

/** Redis cannot rename its snapshot onto a directory. */
async function snapshotOf(node: ServerNode): Promise<string> {
  const [, dir] = (await node.cli("CONFIG", "GET", "dir")) as [string, string];
  const [, name] = (await node.cli("CONFIG", "GET", "dbfilename")) as [string, string];
  return join(dir, name);
}

describe.each(Object.entries(TROUBLES))("write failure: %s", (_, { begin, end }) => {
  test.each([[["k"]], [["j", "k"]]])(
    "a delayed acquire of %j that arrives after its release leaves no lock",
    async (wanted) => {
      const cluster = await servers(1);
      const [node] = cluster.nodes;
      if (node === undefined) throw new Error("no node");
      const network = new SlowNetwork(node.port);
      cleanUp(() => network.close());
      const locker = createLocker({
        mode: "single",
        nodes: [await network.url()],
        ...PATIENT,
        notify: false,
        owner: "latecomer",
        // It releases again once a horizon has passed.
        quarantineTtlMs: 10_000,
        nodeTimeoutMs: 5_000,
      });
      cleanUp(() => locker.close({ withinMs: 0 }));
      await locker.ready();
      await locker.using("warm", () => {});

      network.keep();
      const attempt = locker.acquire(wanted, { waitMs: 0 }).catch((error: Error) => error);
      await waitFor(() => network.hasKept, { what: "the acquire is on its way" });
      network.isRefusing = true;
      network.breakConnections();
      await begin(node);
      expect(await attempt).toBeInstanceOf(Error);
      network.answered = "";
      network.isRefusing = false;
      // Only the release has the attempt's holder.
      await waitFor(() => network.answered.includes("latecomer#"), { what: "the release has been tried" });
      await locker.inspect("k");
      await end(node);
      await network.deliver();
      await waitFor(async () => (await node.cli("EXISTS", "j", "k")) === 0, { what: "no lock is left" });
      expect((await locker.acquire(wanted, { waitMs: 0 })).isHeld()).toBe(true);
    },
  );
});

test("at maxmemory, a release writes its tombstone and needs no retry", async () => {
  const cluster = await servers(1);
  const [node] = cluster.nodes;
  if (node === undefined) throw new Error("no node");
  // Before any traffic: ioredis throws if the first monitored command arrives together with the reply to MONITOR.
  const monitor = await new Redis(node.url, { lazyConnect: true }).monitor();
  cleanUp(() => monitor.disconnect());
  const locker = createLocker({ mode: "single", nodes: cluster.urls, ...PATIENT });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await locker.using("loads the scripts", () => {});
  const leases = await Promise.all([locker.acquire("one"), locker.acquire(["two", "three"])]);

  const releases: string[] = [];
  let isAcquired = false;
  monitor.on("monitor", (_time: string, args: string[], source: string) => {
    isAcquired ||= args[1] === "acquired";
    if (isAcquired && source !== "lua")
      releases.push(...leases.map(({ holder }) => holder).filter((holder) => args.join().includes(holder)));
  });
  await node.cli("ECHO", "acquired");
  await fillMemory(node);
  for (const lease of leases)
    expect(await lease.release()).toMatchObject({ outcome: "released", uncertain: [] });
  await waitFor(() => releases.length >= leases.length, { what: "MONITOR shows both releases" });
  await sleep(1_100); // A pending release is retried every 250 ms.
  expect(releases).toEqual(leases.map(({ holder }) => holder));
  await freeMemory(node);
});
