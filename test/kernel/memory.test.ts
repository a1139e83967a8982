/** The table of memory mode. */
import { expect, test } from "vitest";

import { Memory, sharedMemory } from "../../src/single/memory.ts";
import type { Order, Release, Request } from "../../src/table/calls.ts";
import { READERS } from "../../src/table/names.ts";

const BOB = { holder: "bob" };
const EXTEND = { kind: "extend", fence: 1_000 } as const;

class Site {
  nowUs = 1_000;
  readonly memory = new Memory(() => this.nowUs);
  readonly heard: string[] = [];

  /** By default, alice takes a new lock on `k` for 1 ms. */
  take(
    { keys = ["k"], keeper = "-", ...rest }: Partial<Request> = {},
    waiter = "me",
  ): Record<string, unknown> {
    const request = {
      kind: "lock",
      holder: "alice",
      ttlMs: 1,
      fence: 0,
      shape: "x".repeat(keys.length),
      from: keeper,
      keys,
      keeper,
      ...rest,
    } as const;
    return { ...this.memory.take(request, waiter) };
  }

  verdict(...given: Parameters<Site["take"]>): unknown {
    return this.take(...given)["reason"] ?? "granted";
  }

  /** Asks as a waiter that listens. */
  wait(
    name: string,
    sinceUs: number,
    { claimMs = 0, ...rest }: Partial<Request> & { claimMs?: number } = {},
  ) {
    this.memory.listen(name, (key) => this.heard.push(`${name} ${key}`));
    return this.take({ holder: name, place: { sinceUs, staysMs: 0, claimMs, owner: name }, ...rest }, name);
  }

  give({ keeper = "-", ...rest }: Partial<Release> = {}): boolean {
    return this.memory.give({
      keys: ["k"],
      holder: "alice",
      fence: 0,
      keeper,
      from: keeper,
      wakes: true,
      ...rest,
    });
  }

  async told(): Promise<string[]> {
    await Promise.resolve();
    return this.heard.splice(0);
  }

  get key() {
    return this.memory.read(["k"]).keys[0];
  }

  get line() {
    return this.key?.waiters.map(({ waiter }) => waiter);
  }
}

function held(asked = {}): Site {
  const site = new Site();
  site.take(asked);
  return site;
}

test("a grant is old, known and in use, and its fence is the time or the last fence plus 1", () => {
  const site = new Site();
  expect(site.take()).toEqual({
    server: 0,
    nowUs: 1_000,
    mark: 0,
    born: 0,
    waiters: 0,
    incarnation: expect.objectContaining({ firstMark: 0, dateUs: 0, isUsed: true }),
  });
  expect([site.key?.entries, site.memory.read([]).mark]).toEqual([
    [
      {
        holder: "alice",
        keeper: "-",
        isShared: false,
        born: 0,
        firstUs: 1_000,
        endsUs: 2_000,
        reliedUs: 2_000,
        bound: 1_000,
        fence: 1_000,
      },
    ],
    1_000,
  ]);
  expect([site.take({ keys: ["l"] })["mark"], site.memory.read([]).mark, site.memory.keys()]).toEqual([
    1_000,
    1_001,
    ["k", "l"],
  ]);
});

test("a lock refuses rivals until its end, on all its keys or on none", () => {
  const site = held();
  site.nowUs = 2_000;
  expect([site.take({ keys: ["l", "k"], ...BOB }), site.memory.keys(), site.line]).toEqual([
    { reason: "held", holder: "alice", remainingMs: 0, nowUs: 2_000, key: 1 },
    ["k"],
    [],
  ]);
  site.nowUs++;
  expect([site.verdict(EXTEND), site.verdict(BOB), site.key?.expired]).toEqual([
    "missing",
    "granted",
    undefined,
  ]);
});

test("an extension shortens nothing, and a kept lock has exactly its TTL", () => {
  const site = held({ ttlMs: 5 });
  site.take(EXTEND);
  expect([site.key?.entries[0], site.memory.read([]).mark]).toMatchObject([
    { endsUs: 6_000, reliedUs: 6_000 },
    1_000,
  ]);
  site.nowUs = 0;
  site.take({ ...EXTEND, kind: "keep", ttlMs: 0 });
  expect(site.key?.entries[0]).toMatchObject({ endsUs: 0, reliedUs: 0 });
});

test("T6: only the keeper extends and releases", () => {
  const site = held();
  expect([site.verdict({ ...EXTEND, keeper: "one", from: "-" }), site.verdict(EXTEND)]).toEqual([
    "granted",
    "kept",
  ]);
  site.give();
  site.memory.order({ op: "disown", keys: ["k"], holder: "alice", keeper: "one" }, "me");
  expect(site.key?.holder).toBe("alice");
  expect([site.give({ keeper: "two", from: "one" }), site.memory.keys()]).toEqual([false, []]);
});

test("readers share a key, also after a downgrade, and the last one frees it", () => {
  const site = held();
  const reader = { ...BOB, shape: "s" };
  expect([site.verdict(reader), site.verdict({ ...EXTEND, shape: "s" }), site.verdict(reader)]).toEqual([
    "held",
    "granted",
    "granted",
  ]);
  site.wait("carol", 1);
  expect([site.give(), site.take({ holder: "dave" })]).toMatchObject([false, { holder: READERS }]);
  expect(site.give(BOB)).toBe(true);
});

test("W3: a new reader defers to an earlier writer that listens", () => {
  const site = held({ shape: "s" });
  site.wait("bob", 5);
  expect([6, 4].map((sinceUs) => site.wait(`reader ${sinceUs}`, sinceUs, { shape: "s" })["reason"])).toEqual([
    "held",
    undefined,
  ]);
  site.memory.listen("bob");
  expect(site.verdict({ holder: "carol", shape: "s" })).toBe("granted");
});

test("W2: a release tells the waiters, oldest first, and reserves the key for the oldest that listens", async () => {
  const site = held();
  for (const [name, sinceUs] of [
    ["late", 3],
    ["deaf", 1],
    ["early", 2],
  ] as const)
    site.wait(name, sinceUs, { claimMs: 3 });
  site.memory.listen("deaf");
  expect([site.give(), await site.told(), site.line]).toEqual([
    true,
    ["early k", "late k"],
    ["late", "early"],
  ]);
  site.nowUs += 500;
  expect(site.wait("late", 3)).toMatchObject({ reason: "reserved", holder: "early", remainingMs: 3 });
  expect([site.wait("early", 2), site.line]).toMatchObject([{ waiters: 1 }, ["late"]]);
});

test("a reservation ends, and a handover tells nobody", async () => {
  const [lapsed, handed] = [held(), held()];
  for (const site of [lapsed, handed]) site.wait("bob", 1, { claimMs: 3 });
  lapsed.give();
  lapsed.nowUs += 3_000;
  expect([lapsed.verdict(), handed.give({ wakes: false }), await handed.told()]).toEqual([
    "granted",
    false,
    [],
  ]);
  handed.nowUs = 0;
  expect(handed.verdict()).toBe("granted");
});

test.each([
  ["an extension", (site: Site) => site.take(EXTEND), false],
  ["a downgrade", (site: Site) => site.take({ ...EXTEND, shape: "s" }), true],
  ["a kept lock", (site: Site) => site.take({ ...EXTEND, kind: "keep" }), true],
  [
    "a revocation",
    (site: Site) => site.memory.order({ op: "revoke", keys: ["k"], holder: "alice" }, "me"),
    true,
  ],
  [
    "a waiter that leaves",
    (site: Site) => site.memory.order({ op: "queue", key: "k", isWatcher: false }, "carol"),
    true,
  ],
])("%s tells the waiters: %s", async (_, step, tells) => {
  const site = held();
  site.wait("bob", 1);
  step(site);
  expect(await site.told()).toEqual(tells ? ["bob k"] : []);
});

test("a waiter leaves its line, and a watcher hears once and counts as no waiter", async () => {
  const site = held({ shape: "s" });
  for (const name of ["me", "bob", "eve"]) site.wait(name, 1);
  const queue = (order: Partial<Order>) =>
    site.memory.order({ op: "queue", key: "k", isWatcher: true, ...order } as Order, "eve");
  queue({});
  queue({ place: { sinceUs: 1, staysMs: 0, claimMs: 0, owner: "" } });
  await site.told();
  expect([site.line, site.take(EXTEND)["waiters"]]).toEqual([["me", "bob"], 1]);
  site.take(EXTEND);
  expect((await site.told()).filter((each) => each === "eve k")).toHaveLength(1);
});

test("a note lasts for its TTL, and a revocation ends it and a lock", () => {
  const site = new Site();
  site.memory.order({ op: "note", key: "k", text: "hourly", ttlMs: 2 }, "me");
  const at = (nowUs: number) => ((site.nowUs = nowUs), site.key);
  expect([at(3_001)?.holder, at(3_000)]).toMatchObject([undefined, { holder: "hourly", remainingMs: 0 }]);
  site.take();
  site.memory.order({ op: "revoke", keys: ["k"], holder: "alice" }, "me");
  expect(site.key?.holder).toBeUndefined();
});

test("every 10,000 requests, it forgets ended locks, notes and waiters that are gone", async () => {
  const site = held({ keys: ["k", "ended"] });
  site.take({ keys: ["living"], ttlMs: 9 });
  site.wait("bob", 1);
  site.wait("carol", 1, { keys: ["living"] });
  site.memory.listen("bob");
  for (const [key, ttlMs] of [
    ["old", 1],
    ["new", 9],
  ] as const)
    site.memory.order({ op: "note", key, text: key, ttlMs }, "me");
  site.nowUs = 5_000;
  const ask = (times: number) =>
    Array.from({ length: times }, () =>
      site.memory.take({ ...EXTEND, keys: [], shape: "", holder: "", ttlMs: 0, keeper: "", from: "" }, ""),
    );
  ask(9_995);
  expect(site.memory.keys()).toHaveLength(3);
  ask(1);
  site.nowUs = 1_000;
  expect([
    site.memory.keys(),
    site.line,
    await site.told(),
    site.memory.read(["old", "new"]).keys.map(({ holder }) => holder),
  ]).toEqual([["living"], [], [], [undefined, "new"]]);
  site.nowUs = 50_000;
  ask(10_000);
  expect(site.memory.keys()).toEqual([]);
});

test("all copies of the package in a thread share one memory, and refuse another format", () => {
  const registry = Symbol.for("holdfast.memory");
  const memory = sharedMemory();
  const stored: unknown = Reflect.get(globalThis, registry);
  expect([sharedMemory(), stored]).toEqual([expect.any(Memory), { version: 2, memory }]);
  Reflect.set(globalThis, registry, { version: 1 });
  try {
    expect(sharedMemory).toThrow("format 1, here 2");
  } finally {
    Reflect.set(globalThis, registry, stored);
  }
});
