/** Scenarios for two builds on the same servers. Each runs with either build going first. */
import { expect } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import type { Lease, LeaseToken, Locker, LockerOptions } from "../../../src/index.ts";
import { RunningCli } from "../../harness/cli.ts";
import { aborted } from "../../harness/failure.ts";
import type { TestServers } from "../../harness/fleet.ts";
import type { Build } from "../release.ts";
import { isWanted, type Mode } from "./fleet.ts";
import type { Program } from "./program.ts";

export interface World {
  readonly mode: Mode;
  readonly servers: TestServers;
  /** Unique to the scenario. In a cluster, all keys with this prefix share a slot. */
  readonly key: string;
  readonly buildOf: (which: "one" | "other") => Build;
  readonly one: Locker;
  readonly other: Locker;
  /** Starts another process, of the build of `one` or `other`. */
  readonly start: (build: "one" | "other", more?: Partial<LockerOptions>) => Promise<Locker>;
  /** The same in a process that can be killed: `code` has `locker`, `key`, `closeOnSignals` and `say`. */
  readonly run: (build: "one" | "other", code: string) => Program;
  readonly options: () => LockerOptions;
}

/** Long enough for a busy machine, but shorter than `LONG_MS`: success proves a release, not an expiry. */
const PATIENT = { waitMs: 60_000 };
const LONG_MS = 300_000;

export const SCENARIOS: Readonly<Record<string, (world: World) => Promise<void>>> = {
  async "share a semaphore"({ key, one, other }) {
    const [ours, theirs] = [one, other].map((locker) => locker.semaphore(key, { permits: 2 }));
    if (ours === undefined || theirs === undefined) throw new Error("no semaphore");
    const permits = [await ours.acquire(), await theirs.acquire()];
    expect(new Set(permits.map(({ slot }) => slot)).size).toBe(2);
    for (const semaphore of [ours, theirs]) {
      expect(await semaphore.tryAcquire()).toBeUndefined();
      expect(await semaphore.inspect()).toMatchObject({ held: 2, free: 0 });
    }
    await Promise.all(permits.map((permit) => permit.release()));
    const all = await ours.acquire({ ...PATIENT, all: true });
    expect(await theirs.tryAcquire()).toBeUndefined();
    await all.release();
    await (await theirs.acquire(PATIENT)).release();
  },

  async "never exceed a semaphore's limit with several permits at once"({ key, one, other }) {
    const [ours, theirs] = [one.semaphore(key, { permits: 4 }), other.semaphore(key, { permits: 4 })];
    const three = await ours.acquire({ ...PATIENT, permits: 3 });
    const last = await theirs.acquire(PATIENT);
    expect(await theirs.tryAcquire()).toBeUndefined();
    await three.release();
    expect(await ours.tryAcquire({ permits: 4 })).toBeUndefined();
    await last.release();

    let inUse = 0;
    const work = async (semaphore: typeof ours, permits: number, options: object): Promise<void> => {
      for (let round = 0; round < 5; round++) {
        const lease = await semaphore.acquire({ ...PATIENT, ...options });
        expect((inUse += permits)).toBeLessThanOrEqual(4);
        // A round trip, so that the holders overlap.
        await lease.extend();
        inUse -= permits;
        await lease.release();
      }
    };
    await Promise.all([
      ...[2, 3, 4].map((permits) => work(ours, permits, { permits })),
      ...[1, 1, 1].map((permits) => work(theirs, permits, {})),
      work(theirs, 4, { all: true }),
    ]);
  },

  async "succeed each other as leader"({ key, buildOf, one, other }) {
    const resign = new AbortController();
    let begin: (term: number) => void = () => {};
    const began = new Promise<number>((resolve) => (begin = resolve));
    const first = one.lead(key, { value: "one" }, async ({ term }) => {
      begin(term);
      await aborted(resign.signal);
    });
    const term = await began;
    const second = other.lead(key, { value: "other" }, async (mine) => ({
      term: mine.term,
      seen: await one.leader(key),
    }));
    // The release finds a term only in the holder's value.
    const isUpgrade = buildOf("other") === "today";
    expect(await other.leader(key)).toEqual(
      isUpgrade ? expect.objectContaining({ value: "one", term }) : undefined,
    );
    resign.abort();
    await first;
    const next = await second;
    expect(next?.term).toBeGreaterThan(term);
    expect(next?.seen).toEqual(
      isUpgrade ? undefined : expect.objectContaining({ value: "other", term: next?.term }),
    );
  },

  async "respect each other's holdAtLeastMs and lockDelayMs"({ key, one, other, start }) {
    const done = await one.acquire(`${key}:done`, { holdAtLeastMs: 30_000 });
    await done.release();
    expect(await other.attempt(`${key}:done`)).toMatchObject({ outcome: "held" });

    const ending = await start("one");
    const work = await ending.acquire(`${key}:ending`, { holdAtLeastMs: 30_000 });
    const closed = ending.close();
    await work.release();
    await closed;
    expect(await other.attempt(`${key}:ending`)).toMatchObject({ outcome: "held" });

    const late = await one.acquire(`${key}:late`, { maxHoldMs: 1, lockDelayMs: 30_000 });
    await aborted(late.signal);
    await late.release();
    expect(await other.attempt(`${key}:late`)).toMatchObject({ outcome: "held" });

    const early = await one.acquire(`${key}:early`, { lockDelayMs: 30_000 });
    await early.release();
    await (await other.acquire(`${key}:early`, PATIENT)).release();
  },

  async "respect each other's finished jobs"({ key, other, start }) {
    const ending = await start("one");
    expect(await ending.oncePer("day", key, () => 1)).toEqual({ ran: true, value: 1 });
    await ending.close();
    expect(await other.oncePer("day", key, () => 2)).toEqual({ ran: false });
    expect((await other.inspect(key)).remainingMs).toBeGreaterThan(0.89 * 86_400_000);
  },

  async "detect a forced release, after which the other has the lock"({ key, one, other, buildOf, start }) {
    const lost = await one.acquire(key);
    // The release only deletes the plain key, which frees no lock of today's.
    const operator = await start(buildOf("one") === "today" ? "one" : "other");
    expect(await operator.forceRelease(key)).toBe(true);
    const next = await other.acquire(key, PATIENT);
    expect(next.fence).toBeGreaterThan(lost.fence);
    await expect(lost.extend()).rejects.toMatchObject({ code: "LEASE_LOST" });
    await next.extend();
    await next.release();
  },

  async "share servers with programs that use other node lists and prefixes"({ mode, servers, key, start }) {
    const held: Lease[] = [];
    for (const which of ["one", "other"] as const)
      for (const [index, list] of mode.lists.entries()) {
        const locker = await start(which, {
          nodes: list.map((server) => servers.urls[server] ?? ""),
          keyPrefix: index === 0 ? "" : `list${index}:`,
        });
        held.push(await locker.acquire(`${key}:${which}:${index}`, PATIENT));
      }
    for (const lease of held) await lease.extend();
    const outcomes = await Promise.all(held.map((lease) => lease.release()));
    expect(outcomes.map(({ outcome }) => outcome)).toEqual(held.map(() => "released"));
  },

  async "take over the locks of a killed process of the other build"({ key, buildOf, other, run, start }) {
    const killed = run(
      "one",
      `const held = await locker.acquire(key + ":held");
      locker.acquire(key + ":held", { waitMs: Infinity }).catch(() => {});
      while (held.waiters === 0) await held.extend();
      const read = await locker.acquire(key + ":read", { shared: true });
      const free = await locker.acquire(key + ":free");
      await free.release();
      say({ held: await held.detach(), read: await read.detach(), free: free.fence });`,
    );
    const left = (await killed.said()) as { held: LeaseToken; read: LeaseToken; free: number };
    await killed.end("SIGKILL");
    const [held, read, free] = ["held", "read", "free"].map((name) => `${key}:${name}`) as [
      string,
      string,
      string,
    ];
    expect(await other.attempt(held)).toMatchObject({ outcome: "held", holder: left.held.holder });
    const isUpgrade = buildOf("other") === "today";
    if (!isUpgrade) await expect(other.adopt(left.held)).rejects.toMatchObject({ code: "OPTION_RANGE" });
    const adopter = isUpgrade ? other : await start("one");
    const adopted = await adopter.adopt(left.held);
    expect(adopted.fence).toBe(left.held.fence);
    expect((await adopted.release()).outcome).toBe("released");
    expect((await other.acquire(held, PATIENT)).fence).toBeGreaterThan(left.held.fence);
    expect((await other.inspect(free)).largestFence).toBeGreaterThanOrEqual(left.free);
    expect((await other.acquire(free, PATIENT)).fence).toBeGreaterThan(left.free);

    expect(await other.tryAcquire(read)).toBeUndefined();
    await (await adopter.acquire(read, { ...PATIENT, shared: true })).release();
    await (await adopter.adopt(left.read)).release();
    expect((await other.acquire(read, PATIENT)).fence).toBeGreaterThan(left.read.fence);
  },

  async "release their locks on SIGTERM"({ key, other, run }) {
    const holds = `const hold = (until) => locker.using(key, { ttlMs: ${LONG_MS} }, (lease) => { say("holds"); return until(lease); });
      const signalled = () => new Promise((resolve) => process.once("SIGTERM", () => setTimeout(resolve, 50)));
      closeOnSignals(locker);`;
    const stories = {
      holder: `await hold(({ signal }) => new Promise((resolve) => signal.addEventListener("abort", resolve)));`,
      "holder whose locker is closing": `await hold(() => { locker.close(); return signalled(); });`,
    };
    for (const [name, story] of Object.entries(stories)) {
      const program = run("one", `${holds} ${story}`);
      expect(await program.said()).toBe("holds");
      const waiting = other.acquire(key, PATIENT);
      expect(await program.end("SIGTERM"), name).toEqual({ code: 143, signal: null });
      await (await waiting).release();
    }
  },

  async "take turns with holdfast run"({ key, buildOf, one, other, options, mode }) {
    const before = await one.acquire(key, { ttlMs: LONG_MS });
    const nodes = (options() as { nodes: readonly string[] }).nodes.join();
    const command = ["--", "sh", "-c", "echo works; exec sleep 600"];
    const cli = new RunningCli(
      ["run", "--mode", mode.mode, "--key", key, "--wait", "1m", "--ttl", `${LONG_MS}ms`, ...command],
      {
        HOLDFAST_NODES: nodes,
        HOLDFAST_NODE_TIMEOUT_MS: "10000",
        HOLDFAST_RESTART_GUARD: "trust",
        HOLDFAST_CLOCK_WINDOW_MS: "5000",
      },
    );
    try {
      if (buildOf("one") === "today") await isWanted(before);
      await before.release();
      await waitFor(() => cli.out.includes("works"), { what: "the command runs" });
      expect(await other.attempt(key)).toMatchObject({ outcome: "held" });
      const waiting = other.acquire(key, PATIENT);
      cli.child.kill("SIGTERM");
      expect((await cli.end()).code).toBe(143);
      await (await waiting).release();
    } finally {
      cli.child.kill("SIGKILL");
    }
  },
};
