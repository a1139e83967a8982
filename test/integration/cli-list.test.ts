/** `holdfast list`, and what `inspect` and `release` know of a whole fleet: real processes, real servers. */
import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker, type Locker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { type Ended, startCli } from "../harness/cli.ts";
import { startFleet, untilAllVote, untilOnAllNodes } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";
import { untilSubscribed } from "../harness/waiters.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterEachTest();

async function fleet(size = 3) {
  const cluster = await startFleet(size);
  cleanUp(() => cluster.stop());
  return cluster;
}

async function lockerOf(urls: readonly string[], owner: string, more: object = {}): Promise<Locker> {
  const locker = createLocker({ mode: "quorum", nodes: urls, owner, ...PATIENT, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await untilAllVote(locker);
  return locker;
}

function holdfast(urls: readonly string[], ...args: string[]): Promise<Ended> {
  return startCli(cleanUp, args, { HOLDFAST_NODES: urls.join(",") }).end();
}

interface Listed {
  readonly complete: boolean;
  readonly nodes: readonly { node: string; answered: boolean; trouble: string | null }[];
  readonly locks: readonly {
    key: string;
    state: string;
    holder: string;
    owner: string | null;
    ageMs: number | null;
    fence: number | null;
    remainingMs: number | null;
    waiting: number;
    waiters: readonly { waitedMs: number }[];
    nodes: readonly { holder: string | null }[];
  }[];
}

async function listed(urls: readonly string[], ...args: string[]): Promise<Listed> {
  return JSON.parse((await holdfast(urls, "list", "--json", ...args)).out) as Listed;
}

const keysOf = ({ locks }: Listed): string[] => locks.map(({ key }) => key);

describe("holdfast list", () => {
  test("list shows each lock's owner, age, remaining time, fence and waiters, even for unusual key names", async () => {
    const cluster = await fleet();
    const locker = await lockerOf(cluster.urls, "web-3:812");
    const keys = ["plain", "{tag}:a", "{braces}", "a}b", "konto:äöü", "evil\u001b[2J\nkey"];
    const leases = await Promise.all(keys.map((key) => locker.acquire(key)));
    await (await locker.acquire("released")).release();
    const waiter = await lockerOf(cluster.urls, "web-4:99");
    const waiting = waiter.acquire("plain", { waitMs: Infinity });
    waiting.catch(() => {});
    await untilSubscribed(cluster);
    await waitFor(async () => (await listed(cluster.urls)).locks.some((lock) => lock.waiting === 1), {
      what: "the waiter is in line",
    });
    const { locks, complete } = await listed(cluster.urls, "--sort", "key");
    expect([complete, locks.map(({ key }) => key)]).toEqual([true, [...keys].sort()]);
    for (const { key, holder, owner, state, fence, ageMs, remainingMs, waiters } of locks) {
      const lease = leases.find((each) => each.key === key);
      expect([holder, owner, state, fence]).toEqual([lease?.holder, "web-3:812", "held", lease?.fence]);
      expect(ageMs).toBeGreaterThan(0);
      expect(ageMs).toBeLessThan(60_000);
      expect(remainingMs).toBeGreaterThan(0);
      expect(remainingMs).toBeLessThanOrEqual(PATIENT.ttlMs);
      expect(waiters).toHaveLength(key === "plain" ? 1 : 0);
    }

    const { code, out } = await holdfast(cluster.urls, "list");
    expect(code).toBe(0);
    expect(out).toMatch(
      new RegExp(`^plain +web-3:812 +\\S+ m?s +\\d+\\.\\d min +${leases[0]?.fence} +1$`, "m"),
    );
    expect(out).toContain("6 locks on 3 nodes");
    expect(out).toContain(String.raw`evil\x1b[2J\x0akey`);
    expect(out).not.toContain("\u001b");
  });

  test("list filters by --prefix and --owner, and rejects invalid arguments", async () => {
    const { urls } = await fleet();
    const [web, batch] = [await lockerOf(urls, "web-3:812"), await lockerOf(urls, "batch")];
    await Promise.all([web.acquire("a:1"), web.acquire("b:1"), batch.acquire("a:2")]);
    expect(keysOf(await listed(urls, "--prefix", "a:", "--sort", "key"))).toEqual(["a:1", "a:2"]);
    expect(keysOf(await listed(urls, "--owner", "web-3:812", "--sort", "key"))).toEqual(["a:1", "b:1"]);
    expect(keysOf(await listed(urls, "--owner", "web-*", "--prefix", "b"))).toEqual(["b:1"]);
    expect(keysOf(await listed(urls, "--owner", "web-3"))).toEqual([]);
    const wrong = await holdfast(urls, "list", "--sort", "colour");
    expect([wrong.code, wrong.err]).toEqual([2, expect.stringContaining("--sort must be one of age,")]);
    expect((await holdfast(urls, "list", "a:1")).code).toBe(2);
  });

  test("--owner matches one reader of a shared lock, and release removes only that reader", async () => {
    const { urls } = await fleet();
    const [web, batch] = [await lockerOf(urls, "web-3:812"), await lockerOf(urls, "batch")];
    const [own, other] = [
      await web.acquire("doc", { shared: true }),
      await batch.acquire("doc", { shared: true }),
    ];
    expect(keysOf(await listed(urls, "--owner", "web-*"))).toEqual(["doc"]);
    expect(keysOf(await listed(urls, "--owner", "unknown"))).toEqual([]);
    const done = await holdfast(urls, "release", "--owner", "web-*", "--force", "--yes");
    expect([done.code, done.out]).toEqual([0, expect.stringContaining("1 of 1 released")]);
    expect(await Promise.all([own.verify(), other.verify()])).toEqual(["lost", "held"]);
  });

  test("with a keyPrefix, list shows only the locks under it, without the prefix", async () => {
    const { urls } = await fleet();
    const mine = await lockerOf(urls, "mine", { keyPrefix: "app:" });
    await Promise.all([mine.acquire("k"), mine.acquire("{t}:k")]);
    await (await lockerOf(urls, "other")).acquire("elsewhere");
    const env = { HOLDFAST_NODES: urls.join(","), HOLDFAST_KEY_PREFIX: "app:" };
    const { out } = await startCli(cleanUp, ["list", "--json", "--sort", "key"], env).end();
    expect(keysOf(JSON.parse(out) as Listed)).toEqual(["k", "{t}:k"]);
    const prefixed = urls.map((url) => `${url}?keyPrefix=app:`);
    expect(keysOf(await listed(prefixed, "--sort", "key"))).toEqual(["k", "{t}:k"]);
  });

  test("list names unreachable nodes, and warns that locks may be missing only if a majority is unreachable", async () => {
    const cluster = await fleet();
    const locker = await lockerOf(cluster.urls, "web");
    const { key } = await locker.acquire("kept");
    const [, hung, dead] = cluster.nodes;
    await dead?.kill();
    const { code, out, err } = await holdfast(cluster.urls, "list");
    expect([code, out]).toEqual([0, expect.stringContaining(key)]);
    expect(err).toMatch(new RegExp(`127\\.0\\.0\\.1:${dead?.port} was not scanned: .*ECONNREFUSED`));
    expect(err).toContain("none is missing");

    hung?.pause();
    const few = await holdfast(cluster.urls, "list");
    hung?.resume();
    expect([few.code, few.out]).toEqual([
      69,
      expect.stringContaining("held or free: it depends on nodes that did not answer"),
    ]);
    expect(few.err).toContain("locks may be missing");
    expect(few.out).toContain("of 3 nodes that were scanned");
    for (const node of cluster.nodes) await node.kill();
    const none = await holdfast(cluster.urls, "list");
    expect([none.code, none.err.match(/was not scanned/g)?.length]).toEqual([69, 3]);
  });

  test.for([["list"], ["init", "--dry-run"]])(
    "%s names the refused HSCAN of a user who may only lock, and works with that permission",
    async (args) => {
      const cluster = await fleet();
      const allow = (rule: string) =>
        Promise.all(cluster.nodes.map((node) => node.cli("ACL", "SETUSER", "default", rule)));
      await allow("-hscan");
      const { code, err } = await holdfast(cluster.urls, ...args);
      expect([code, err.match(/was not scanned: NOPERM.*'h?scan'.*grant this user/g)?.length]).toEqual([
        69, 3,
      ]);
      expect(err).not.toContain("doctor");
      await allow("+hscan");
      expect((await holdfast(cluster.urls, ...args)).code).toBe(0);
    },
  );

  test("list names nodes that disagree, and shows a lock on a minority as not held", async () => {
    const cluster = await fleet();
    const locker = await lockerOf(cluster.urls, "web");
    const leases = await Promise.all([locker.acquire("two"), locker.acquire("one")]);
    await untilOnAllNodes(cluster, "one", "two");
    // A live holder would put its lock back.
    await Promise.all(leases.map((lease) => lease.detach()));
    const [first, second, third] = cluster.nodes;
    await endLockOn(third!, "two");
    await endLockOn(first!, "one");
    await endLockOn(second!, "one");
    const { locks } = await listed(cluster.urls, "--sort", "key");
    expect(locks.map(({ key, state }) => [key, state])).toEqual([
      ["one", "minority"],
      ["two", "held"],
    ]);
    const { out } = await holdfast(cluster.urls, "list");
    expect(out).toContain(`127.0.0.1:${third?.port} says free`);
    expect(out).toContain("not held: fewer nodes than a quorum");
  });

  test("list and inspect both report 'unknown' if a node that lost its data may have had the lock", async () => {
    const cluster = await fleet();
    // A live holder would put the lock back.
    await (await (await lockerOf(cluster.urls, "web")).acquire("k")).detach();
    await untilOnAllNodes(cluster, "k");
    const [first, second] = cluster.nodes;
    await first?.cli("FLUSHALL");
    await endLockOn(second!, "k");
    const { locks } = await listed(cluster.urls);
    expect(locks.map((lock) => lock.state)).toEqual(["unknown"]);
    const { out } = await holdfast(cluster.urls, "inspect", "k", "--json");
    expect(JSON.parse(out)).toMatchObject({ state: "unknown", lastHolder: null });
  });

  test("list pages through thousands of keys with HSCAN, and writes nothing", async () => {
    const cluster = await fleet(1);
    const [node] = cluster.nodes;
    await node?.cli("EVAL", "for i = 1, 40000 do redis.call('SET', 'x' .. i, i) end", 0);
    const locker = createLocker({ mode: "single", nodes: cluster.urls, ttlMs: 300_000 });
    await Promise.all(Array.from({ length: 2_000 }, (_, index) => locker.using(`gone:${index}`, () => {})));
    await Promise.all(Array.from({ length: 300 }, (_, index) => locker.acquire(`job:${index}`)));
    await locker.close({ withinMs: 0 }); // The locks stay, and no client writes while commands are counted.
    await node?.cli("CONFIG", "RESETSTAT");
    expect((await listed(cluster.urls)).locks).toHaveLength(300);
    const stats = String(await node?.cli("INFO", "commandstats"));
    const called = [...stats.matchAll(/^cmdstat_([a-z|]+):/gm)].map(([, name]) => name);
    expect(called).toContain("hscan");
    for (const write of ["set", "del", "hset", "pexpire", "zadd", "zrem", "publish", "keys"])
      expect(called).not.toContain(write);
  });
});

describe("holdfast inspect", () => {
  test("inspect shows the waiters and how long they have waited", async () => {
    const cluster = await fleet();
    await (await lockerOf(cluster.urls, "web-3:812")).acquire("contended");
    const waiter = await lockerOf(cluster.urls, "web-4:99");
    waiter.acquire("contended", { waitMs: Infinity }).catch(() => {});
    const seen = async () =>
      JSON.parse((await holdfast(cluster.urls, "inspect", "contended", "--json")).out) as Listed["locks"][0];
    await waitFor(async () => (await seen()).waiting === 1, { what: "the waiter is in line" });
    expect((await seen()).waiters[0]?.waitedMs).toBeGreaterThan(0);
    expect((await holdfast(cluster.urls, "inspect", "contended")).out).toMatch(/^ {2}waits +for$/m);
    expect((await holdfast(cluster.urls, "inspect", "free")).out).not.toContain("waits");
  });
});

describe("holdfast release --prefix, --owner, --dry-run", () => {
  test("release --prefix --owner releases only the matching locks, as previewed by --dry-run", async () => {
    const { urls } = await fleet();

    const [dead, alive] = [await lockerOf(urls, "web-3:812"), await lockerOf(urls, "web-4:99")];
    const [a, b, other] = await Promise.all([
      dead.acquire("job:a"),
      dead.acquire("job:b"),
      alive.acquire("job:c"),
    ]);
    const chosen = ["release", "--prefix", "job:", "--owner", "web-3:*"];
    const dry = await holdfast(urls, ...chosen, "--dry-run");
    expect([dry.code, dry.out]).toEqual([0, expect.stringContaining("2 locks would be released")]);
    const plain = JSON.parse((await holdfast(urls, ...chosen, "--dry-run", "--json")).out) as Listed;
    expect(keysOf(plain)).toEqual(["job:a", "job:b"]);
    const unasked = await holdfast(urls, ...chosen, "--force");
    expect([unasked.code, unasked.err]).toEqual([2, expect.stringContaining("give --yes")]);
    expect(await Promise.all([a, b, other].map((lease) => lease.verify()))).toEqual(["held", "held", "held"]);

    const done = await holdfast(urls, ...chosen, "--force", "--yes");
    expect([done.code, done.out]).toEqual([0, expect.stringContaining("2 of 2 released")]);
    expect(await Promise.all([a, b, other].map((lease) => lease.verify()))).toEqual(["lost", "lost", "held"]);
    expect((await alive.acquire("job:a")).fence).toBeGreaterThan(a.fence);
    const none = await holdfast(urls, "release", "--prefix", "no:", "--force", "--yes");
    expect([none.code, none.out]).toEqual([0, expect.stringContaining("nothing to release")]);
  });

  test("release KEY --dry-run needs no --force and keeps the lock", async () => {
    const { urls } = await fleet();
    const lease = await (await lockerOf(urls, "web-3:812")).acquire("k");
    const { code, out } = await holdfast(urls, "release", "k", "--dry-run");
    expect([code, out]).toEqual([0, expect.stringContaining(`would be released, held by ${lease.holder}`)]);
    expect(await lease.verify()).toBe("held");
  });

  test("release exits with 2 and keeps the lock if the arguments are invalid", async () => {
    const { urls } = await fleet();
    const lease = await (await lockerOf(urls, "web-3:812")).acquire("k");
    for (const args of [
      ["--prefix", "", "--force", "--yes"],
      ["--owner", "", "--force", "--yes"],
      ["k", "--prefix", "k", "--force", "--yes"],
      ["--prefix", "k", "--yes"],
      ["--force", "--yes"],
    ])
      expect((await holdfast(urls, "release", ...args)).code, args.join(" ")).toBe(2);
    expect(await lease.verify()).toBe("held");
  });

  test("release --prefix releases nothing and exits with 69 without a quorum", async () => {
    const cluster = await fleet();
    const { holder } = await (await lockerOf(cluster.urls, "web")).acquire("k");
    await untilOnAllNodes(cluster, "k");
    for (const node of cluster.nodes.slice(1)) await node.kill();
    const { code, err } = await holdfast(cluster.urls, "release", "--prefix", "k", "--force", "--yes");
    expect([code, err]).toEqual([69, expect.stringContaining("Nothing was released.")]);
    expect(await cluster.nodes[0]?.cli("GET", "k")).toBe(holder);
  });
});

test("list and inspect group the permits of a semaphore under its name", async () => {
  const { urls } = await fleet();
  const [web, jobs] = [await lockerOf(urls, "web-3:812"), await lockerOf(urls, "jobs-1:7")];
  const [first, second] = [web, jobs].map((locker) => locker.semaphore("api", { permits: 3 }));
  const leases = [await first?.acquire(), await second?.acquire()].sort(
    (a, b) => (a?.slot ?? 0) - (b?.slot ?? 0),
  );
  await web.acquire("plain");
  const { out } = await holdfast(urls, "list");
  expect(out).toMatch(/^api +2 permits /m);
  for (const lease of leases) expect(out).toContain(`permit ${lease?.slot}: ${lease?.owner} for `);
  expect(out).toMatch(/^plain +web-3:812 /m);
  expect((await listed(urls, "--prefix", "ap")).locks).toHaveLength(2);
  const { locks } = await listed(urls, "--sort", "key");
  expect(locks.map((lock) => (lock as { permit?: unknown }).permit)).toEqual([
    null,
    ...leases.map((lease) => ({ key: "api", slot: lease?.slot })),
  ]);
  const inspected = await holdfast(urls, "inspect", "api", "--permits", "3");
  expect(inspected).toMatchObject({ code: 0, err: "" });
  expect(inspected.out).toMatch(/^api {2}2 of 3 permits are held\n/);
  for (const lease of leases) expect(inspected.out).toContain(lease?.holder);
  const plain = JSON.parse(
    (await holdfast(urls, "inspect", "api", "--permits", "3", "--json")).out,
  ) as object;
  expect(plain).toMatchObject({ key: "api", permits: 3, held: 2, free: 1, unknown: 0 });
  expect((await holdfast(urls, "inspect", "api", "--permits", "x")).err).toContain(
    "permits must be an integer",
  );
});

test("inspect names the holder of an expired lock or permit, and none after a release", async () => {
  const { urls } = await fleet();
  const locker = await lockerOf(urls, "billing-7");
  await locker.using("released", () => {});
  const terms = { ttlMs: 3_000, autoExtend: false };
  const lease = await locker.acquire("invoice", { ...terms, note: "job 4711" });
  await lease.extend();
  const { fence } = await lease.detach();
  await (await locker.semaphore("api", { permits: 1 }).acquire(terms)).detach();
  await waitFor(async () => (await listed(urls)).locks.length === 0, { what: "both expire" });
  const inspect = async (...args: string[]) => (await holdfast(urls, "inspect", ...args)).out;
  expect(await inspect("invoice")).toContain("last held by billing-7 (job 4711) from ");
  expect(JSON.parse(await inspect("invoice", "--json"))).toMatchObject({
    holder: null,
    lastHolder: { owner: "billing-7", fence, expiredAt: expect.any(String), isConfirmed: true },
  });
  expect(await inspect("api", "--permits", "1")).toContain("permit 0 was last held by billing-7");
  expect(await inspect("released")).not.toContain("last");
});

test("list counts each living waiter once under its own name, and names readers", async () => {
  const cluster = await fleet();
  const { urls } = cluster;
  const [web, pool] = [await lockerOf(urls, "web"), await lockerOf(urls, "pool")];
  await web.acquire("job");
  for (const owner of ["indexer", "backup"]) await web.acquire("catalog", { shared: true, owner });
  for (let permit = 0; permit < 4; permit++) await web.semaphore("api", { permits: 4 }).acquire();
  pool
    .semaphore("api", { permits: 4 })
    .acquire({ owner: "billing" })
    .catch(() => {});
  const doomed = startCli(cleanUp, ["hold", "job", "--wait", "10m"], { HOLDFAST_NODES: urls.join() }, "pipe");
  const waiting = async () => (await listed(urls)).locks.reduce((sum, lock) => sum + lock.waiting, 0);
  const awaited = async () => (await web.list()).filter(({ waiters }) => waiters.length > 0).length;
  await waitFor(async () => (await awaited()) === 5, { what: "the job and each permit have a waiter" });
  expect(await waiting()).toBe(2);
  doomed.child.kill("SIGKILL");
  await waitFor(async () => (await waiting()) === 1, { what: "the killed waiter no longer counts" });
  const { out } = await holdfast(urls, "list");
  expect(out.match(/waits: .*/g)).toEqual([expect.stringMatching(/^waits: billing for [^,]*$/)]);
  expect(out).toMatch(/2 readers: (indexer, backup|backup, indexer)/);
  const permits = (await holdfast(urls, "inspect", "api", "--permits", "4")).out;
  expect(permits.match(/billing/g)).toHaveLength(1);
  // A held key has no last holder.
  expect(permits + (await holdfast(urls, "inspect", "job")).out).not.toContain("last");
});

test("a program's list and forceRelease reject without a quorum, and work in a quarantine", async () => {
  const cluster = await fleet();
  const [web, operator] = [await lockerOf(cluster.urls, "web"), await lockerOf(cluster.urls, "operator")];
  await (await web.acquire("job")).detach();
  await untilOnAllNodes(cluster, "job");
  const [first, second] = cluster.nodes;
  await first?.cli("SAVE");
  await Promise.all([first?.kill(), second?.kill()]);
  await expect(operator.list()).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
  await expect(operator.forceRelease("job")).rejects.toMatchObject({ code: "QUORUM_UNREACHABLE" });
  await first?.restart();
  await waitFor(() => operator.nodes()[0]?.state === "quarantined", { what: "it is back" });
  expect(await operator.list()).toMatchObject([{ key: "job", state: "held" }]);
  expect(await operator.forceRelease("job")).toBe(true);
  expect(await operator.list()).toEqual([]);
});
