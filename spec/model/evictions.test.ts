/** C14: no vote counts while another library's lock is valid, although a cache has evicted it. With the real voter and Lua. */
import { expect, test } from "vitest";

import { Site } from "../../test/kernel/site.ts";
import { sequencesOf } from "./sequences.ts";

/** The other library's TTL, which is the longest that a quarantine covers. */
const HORIZON_MS = 10_000;

class Cache extends Site {
  foreignUntil = 0;
  votes = 0;
  hasTwoHolders = false;

  lockAsLibrary(): void {
    const now = this.clock.now();
    if (this.server.to(now).run("SET", "k", "theirs", "NX", "PX", `${HORIZON_MS}`) !== null)
      this.foreignUntil = now + HORIZON_MS;
  }

  evict(): void {
    if (this.info["maxmemory"] === "0") return;
    const count = this.server.to(this.clock.now()).run("DEL", "k");
    this.info["evicted_keys"] = `${Number(this.info["evicted_keys"]) + Number(count)}`;
  }

  async read(): Promise<void> {
    await this.examine();
    await this.voter.date(this.head?.name ?? "", this.server.to(this.clock.now()).nowUs);
  }

  async lock(): Promise<void> {
    const [answer] = await this.take();
    const counts = answer?.reason === undefined && this.voter.table.incarnation?.isOld === true;
    this.votes += Number(counts);
    this.hasTwoHolders ||= counts && this.clock.now() < this.foreignUntil;
    await this.give();
  }
}

const EVENTS = {
  "the library locks": (cache: Cache) => cache.lockAsLibrary(),
  "the cache evicts": (cache: Cache) => cache.evict(),
  "the cache evicts just before the next vote": (cache: Cache) =>
    cache.instead.set("take", () => cache.evict()),
  "both happen just before the next head is written": (cache: Cache) =>
    cache.instead.set("amend", () => (cache.lockAsLibrary(), cache.evict())),
  "the cache stops evicting, and the client locks in the middle of a reading": async (cache: Cache) => {
    cache.info["maxmemory"] = "0";
    let locking: Promise<void> | undefined;
    cache.instead.set("INFO commandstats", () => (locking = cache.lock()));
    await cache.read();
    cache.instead.delete("INFO commandstats");
    await locking;
  },
  "the client reads and dates": (cache: Cache) => cache.read(),
  "the client locks": (cache: Cache) => cache.lock(),
  "just over half a horizon passes": (cache: Cache) => cache.clock.advance(HORIZON_MS / 2 + 1),
};
type Event = keyof typeof EVENTS;

async function after(events: readonly Event[], options = {}): Promise<Cache> {
  const cache = new Cache("", { redlockClients: true, ...options });
  Object.assign(cache.info, { maxmemory: "9", maxmemory_policy: "volatile-lru", evicted_keys: "0" });
  await cache.examine();
  await cache.voter.date(cache.head?.name ?? "", 0);
  for (const event of events) await EVENTS[event](cache);
  await cache.lock();
  return cache;
}

async function violation(options = {}): Promise<Event[] | undefined> {
  for (const events of sequencesOf(Object.keys(EVENTS) as Event[], 4))
    if ((await after(events, options)).hasTwoHolders) return events;
  return undefined;
}

test("no order of four events and a lock gives two holders", async () => {
  expect(await violation()).toBeUndefined();
});

test("one does with allowEviction", async () => {
  expect(await violation({ allowEviction: true })).toContain("the library locks");
});

test("the server votes again a horizon after an eviction", async () => {
  const half = "just over half a horizon passes";
  const events = ["the library locks", "the cache evicts", "the client reads and dates", half] as const;
  const votesAfter = async (...more: Event[]) =>
    (await after([...events, ...more, "the client reads and dates"])).votes;
  expect([await votesAfter(), await votesAfter(half)]).toEqual([0, 1]);
});
