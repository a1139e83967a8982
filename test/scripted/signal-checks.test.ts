/** A check of the signal reads the clock, so it stops a loop that gives no timer a turn. */
import { describe, expect, test } from "vitest";

import type { Lease, Locker } from "../../src/index.ts";
import { KEY, Site } from "./support/site.ts";

const SINGLE = { mode: "single", ttlMs: 2_000, quarantineTtlMs: 2_000 } as const;
const STEP_MS = 30;

type Work = (signal: AbortSignal, lease: Lease) => void;

const CALLS: Readonly<Record<string, (locker: Locker, work: Work) => Promise<unknown>>> = {
  using: (locker, work) => locker.using(KEY, (lease) => work(lease.signal, lease)),
  acquire: (locker, work) => locker.acquire(KEY).then((lease) => work(lease.signal, lease)),
  "a ttl below the servers' least": (locker, work) =>
    locker.acquire(KEY, { ttlMs: 200 }).then((lease) => work(lease.signal, lease)),
  "a lock that outlasts its validity (C1)": (locker, work) =>
    locker.using(KEY, { ttlMs: 60_000 }, (lease) => work(lease.signal, lease)),
  maxHoldMs: (locker, work) => locker.using(KEY, { maxHoldMs: 700 }, (lease) => work(lease.signal, lease)),
  "a permit": (locker, work) =>
    locker.semaphore(KEY, { permits: 2 }).using((lease) => work(lease.signal, lease)),
  "a nested call": (locker, work) =>
    locker.using(KEY, (within) => locker.using(KEY, { within }, (lease) => work(lease.signal, lease))),
  "a leader": (locker, work) => {
    const resign = new AbortController();
    const body = ({ signal, lease }: { signal: AbortSignal; lease: Lease }) => {
      work(signal, lease);
      resign.abort();
    };
    return locker.lead(KEY, { signal: resign.signal }, body);
  },
};

const CHECKS: Readonly<Record<string, (signal: AbortSignal) => boolean>> = {
  aborted: (signal) => !signal.aborted,
  reason: (signal) => signal.reason === undefined,
  throwIfAborted: (signal) => {
    try {
      signal.throwIfAborted();
      return true;
    } catch {
      return false;
    }
  },
};

describe.each(Object.entries(CALLS))("%s", (_, call) => {
  test.each(Object.entries(CHECKS))("%s never passes after the validity", async (__, passes) => {
    const site = new Site(1, SINGLE);
    const { locker, process } = await site.open("alice");
    const seen = { steps: 0, lateSteps: 0, events: 0, leftMs: 0, reason: undefined as unknown };
    const work: Work = (signal, lease) => {
      signal.addEventListener("abort", () => seen.events++);
      for (; seen.steps < 200 && passes(signal); seen.steps++) {
        if (!lease.isHeld()) seen.lateSteps++;
        process.stop(STEP_MS);
      }
      Object.assign(seen, { leftMs: lease.remainingMs(), reason: signal.reason as unknown });
    };
    await site.simulation.run(call(locker, work).catch(() => {}));
    expect(seen).toMatchObject({ lateSteps: 0, events: 1, reason: { code: "LEASE_LOST" } });
    expect(seen.leftMs, "no earlier than the guard").toBeLessThanOrEqual(100);
  });
});

test("a release hides no expiry from the signal", async () => {
  const site = new Site(1, SINGLE);
  const alice = await site.open("alice");
  const signals = [];
  for (const workMs of [100, 5_000]) {
    const lease = await site.take(alice);
    signals.push(lease.signal);
    alice.process.stop(workMs);
    await site.simulation.run(lease.release());
  }
  expect(signals.map(({ reason }) => reason.lossCause)).toEqual(["released", "expired"]);
});

const ENDS: Readonly<
  Record<string, (locker: Locker, keep: (signal: AbortSignal) => void) => Promise<unknown>>
> = {
  using: (locker, keep) => locker.using(KEY, ({ signal }) => keep(signal)),
  tryUsing: (locker, keep) => locker.tryUsing(KEY, ({ signal }) => keep(signal)),
  oncePer: (locker, keep) => locker.oncePer("day", KEY, ({ signal }) => keep(signal)),
  lead: (locker, keep) => locker.lead(KEY, ({ signal }) => keep(signal)),
  computeOnce: (locker, keep) =>
    locker.computeOnce(KEY, { read: () => undefined, compute: ({ signal }) => keep(signal) }),
  "a permit": (locker, keep) => locker.semaphore(KEY, { permits: 2 }).using(({ signal }) => keep(signal)),
  release: (locker, keep) => locker.acquire(KEY).then((lease) => (keep(lease.signal), lease.release())),
  detach: (locker, keep) => locker.acquire(KEY).then((lease) => (keep(lease.signal), lease.detach())),
  "a release before the signal is read": (locker, keep) =>
    locker.acquire(KEY).then((lease) => lease.release().then(() => keep(lease.signal))),
};

test.each(Object.entries(ENDS))("after %s, every check fails and no listener runs", async (_, call) => {
  const site = new Site(1, SINGLE);
  const { locker } = await site.open("alice");
  const [signals, events]: [AbortSignal[], Event[]] = [[], []];
  const keep = (signal: AbortSignal) => {
    signals.push(signal);
    for (const each of [signal, AbortSignal.any([signal])])
      each.addEventListener("abort", (event) => events.push(event));
  };
  await site.simulation.run(call(locker, keep));
  const [signal] = signals as [AbortSignal];
  expect(Object.values(CHECKS).map((passes) => passes(signal))).toEqual([false, false, false]);
  expect(signal.reason).toMatchObject({ code: "LEASE_LOST", lossCause: "released" });
  expect(AbortSignal.any([signal]).reason).toBe(signal.reason);
  await site.simulation.pass(10_000);
  await site.simulation.run(locker.close());
  expect(events).toEqual([]);
});
