/** Pauses on Node's own event loop, where a program's next step runs before the timers and immediates that were set meanwhile. */
import { type ChannelListener, subscribe, unsubscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";
import { setImmediate as yieldOnce } from "node:timers/promises";

import { GlideClient } from "@valkey/valkey-glide";
import { Redis as Valkey } from "iovalkey";
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { expect, test } from "vitest";

import { createLocker, type HoldfastEvent, type NodeInput } from "../../src/index.ts";
import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { valkeyGlide } from "../../src/integrations/clients/valkey-glide.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { initialize } from "../harness/fleet.ts";
import { tidyGlide } from "../harness/glide.ts";
import { PATIENT } from "../harness/patient.ts";
import { stall } from "../harness/stall.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

tidyGlide();

/** So wide that a busy machine makes no request late. */
const WINDOW_MS = 3_000;

const CLIENTS: Readonly<Record<string, (url: string) => NodeInput>> = {
  url: (url) => url,
  "node-redis 5": (url) => nodeRedis(createClient({ url })),
  "node-redis 6": (url) => nodeRedis(createClient6({ url })),
  iovalkey: (url) => iovalkey(new Valkey(url, { lazyConnect: true })),
  "valkey-glide": (url) =>
    valkeyGlide(GlideClient, {
      addresses: [{ host: new URL(url).hostname, port: Number(new URL(url).port) }],
    }),
};

test("every client library writes a request before the program's next step", async () => {
  const { urls } = await servers(3);
  const late: string[] = [];
  const leases = [];
  for (const [name, nodeAt] of Object.entries(CLIENTS)) {
    const observer = ({ type }: HoldfastEvent) => type === "extension-failed" && late.push(name);
    const nodes = urls.map(nodeAt);
    const locker = createLocker({ mode: "quorum", nodes, ...PATIENT, clockWindowMs: WINDOW_MS, observer });
    cleanUp(() => locker.close({ withinMs: 0 }));
    if (leases.length === 0) await initialize(locker);
    leases.push(await locker.acquire(name, { waitMs: Infinity }));
  }
  setImmediate(() => stall(WINDOW_MS + 500));
  await Promise.all(leases.map((lease) => lease.extend()));
  expect(late).toEqual([]);
});

test.each(["url", "node-redis 5", "node-redis 6"])(
  "with %s, a new connection's first queries leave in one write, before the program's next step",
  async (name) => {
    const [node] = (await servers(1)).nodes;
    const writes: string[] = [];
    // Tells which turn of the event loop the socket's system calls fall in.
    const watch = ({ socket }: { socket: Socket }) => {
      const [write, writev] = [socket._write.bind(socket), socket._writev?.bind(socket)];
      let turn = "the same turn";
      socket.prependOnceListener("connect", () => setImmediate(() => (turn = "a later turn")));
      socket._write = (chunk, ...rest) => {
        writes.push(`${turn}: ${String(chunk)}`);
        write(chunk, ...rest);
      };
      socket._writev = (chunks, done) => {
        writes.push(`${turn}: ${chunks.map(({ chunk }) => String(chunk)).join("")}`);
        writev?.(chunks, done);
      };
    };
    subscribe("net.client.socket", watch as ChannelListener);
    cleanUp(() => unsubscribe("net.client.socket", watch as ChannelListener));
    const locker = createLocker({ mode: "single", nodes: [CLIENTS[name]!(`${node?.url}/1`)], ...PATIENT });
    cleanUp(() => locker.close({ withinMs: 0 }));
    await locker.inspect("k");
    expect(writes[0]).toMatch(/^the same turn: .*SELECT.*INFO/is);
  },
);

test("a lease's timer runs although the program calls `isHeld()` after each step", async () => {
  const locker = createLocker({ mode: "memory", ttlMs: PATIENT.ttlMs });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const checked = await locker.acquire("checked after each step");
  // A turn that happens to take 1 ms would let a new alarm ring too, so one step proves little.
  for (let step = 0; step < 5; step++) {
    let hasRun = false;
    const brief = await locker.acquire(`step ${step}`, { maxHoldMs: 300 });
    brief.signal.addEventListener("abort", () => (hasRun = true));
    hasRun = brief.signal.aborted;
    await yieldOnce();
    stall(700);
    checked.isHeld();
    await yieldOnce();
    expect(hasRun).toBe(true);
    await brief.release();
  }
});
