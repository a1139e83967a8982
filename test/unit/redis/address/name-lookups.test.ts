/** With a silent resolver, each name has one lookup in flight, and slow names never occupy both of Node's lookup threads. */
import dns from "node:dns";

import { Redis as Valkey } from "iovalkey";
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { afterEach, beforeEach, expect, test, vi } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { iovalkey } from "../../../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../../../src/integrations/clients/node-redis.ts";
import type { SessionTerms } from "../../../../src/redis/connection.ts";
import { IoredisDialler } from "../../../../src/redis/ioredis/ioredis-dialler.ts";
import { resolvable } from "../../../../src/redis/address/name-lookups.ts";

type Answer = (error: NodeJS.ErrnoException | null, addresses: dns.LookupAddress[]) => void;

let open: { name: string; answer: Answer }[] = [];

beforeEach(() => {
  open = [];
  const lookup = (name: string, _options: unknown, answer: Answer) => void open.push({ name, answer });
  vi.spyOn(dns, "lookup").mockImplementation(lookup as never);
});
afterEach(async () => {
  // The module remembers names between tests.
  while (open.length > 0) await answer(open[0]?.name ?? "");
  vi.restoreAllMocks();
});

const names = () => open.map(({ name }) => name);

const settled = () => new Promise<void>((resolve) => setImmediate(resolve));

async function answer(name: string, code?: string): Promise<void> {
  const found = open.find((each) => each.name === name);
  open = open.filter((each) => each !== found);
  const error = code === undefined ? null : Object.assign(new Error(`getaddrinfo ${code} ${name}`), { code });
  found?.answer(error, [{ address: "127.0.0.1", family: 4 }]);
  await settled();
}

interface Dial {
  outcome: string;
  giveUp(): Promise<void>;
}

async function dial(host: string): Promise<Dial> {
  const life = new AbortController();
  const made: Dial = {
    outcome: "waits",
    giveUp: async () => {
      life.abort(new Error("given up"));
      await settled();
    },
  };
  resolvable({ host }, life.signal).then(
    () => (made.outcome = "goes on"),
    (error: Error) => (made.outcome = error.message),
  );
  await settled();
  return made;
}

test("successive abandoned connects share one DNS lookup, and the last gets its result", async () => {
  for (let times = 0; times < 5; times++) {
    const given = await dial("dead.test");
    await given.giveUp();
    expect(given.outcome).toBe("given up");
  }
  const last = await dial("dead.test");
  expect(names()).toEqual(["dead.test"]);
  await answer("dead.test", "EAI_AGAIN");
  expect(last.outcome).toBe("getaddrinfo EAI_AGAIN dead.test");
});

test("resolves previously slow host names one at a time, and other names immediately", async () => {
  for (const name of ["late-1.test", "late-2.test"]) {
    await (await dial(name)).giveUp();
    await answer(name, "EAI_AGAIN");
  }
  const [first, second] = [await dial("late-1.test"), await dial("late-2.test")];
  const healthy = await dial("healthy.test");
  expect(names()).toEqual(["late-1.test", "healthy.test"]);
  await answer("healthy.test");
  expect([first.outcome, second.outcome, healthy.outcome]).toEqual(["waits", "waits", "goes on"]);
  await answer("late-1.test");
  await answer("late-2.test");
  expect([first.outcome, second.outcome]).toEqual(["goes on", "goes on"]);
  // Both resolved in time, so they no longer count as slow.
  await dial("late-1.test");
  await dial("late-2.test");
  expect(names()).toEqual(["late-1.test", "late-2.test"]);
});

test("skips a queued DNS lookup that no connect waits for any more", async () => {
  for (const name of ["late-1.test", "late-2.test"]) {
    await (await dial(name)).giveUp();
    await answer(name, "EAI_AGAIN");
  }
  await dial("late-1.test");
  await (await dial("late-2.test")).giveUp();
  await answer("late-1.test");
  expect(names()).toEqual([]);
});

test.each([undefined, "", "10.0.0.1", "::1"])("does no DNS lookup for the host %j", async (host) => {
  await resolvable({ host }, new AbortController().signal);
  expect(names()).toEqual([]);
});

const URL = "redis://dead.test:6379";

test.each<[string, () => { open(terms: SessionTerms): Promise<unknown> }]>([
  ["ioredis", () => new IoredisDialler(URL, new VirtualClock())],
  ["node-redis 5", () => nodeRedis(createClient({ url: URL }))],
  ["node-redis 6", () => nodeRedis(createClient6({ url: URL }))],
  ["iovalkey", () => iovalkey(new Valkey(URL, { lazyConnect: true }))],
])("abandoned connects with %s leave only one DNS lookup", async (_, make) => {
  const node = make();
  for (let times = 0; times < 3; times++) {
    const life = new AbortController();
    const opened = node.open({ ended: () => {}, signal: life.signal, connectTimeoutMs: 1_000 });
    const failed = expect(opened).rejects.toThrow();
    await settled();
    life.abort(new Error("given up"));
    await failed;
  }
  expect(names()).toEqual(["dead.test"]);
});
