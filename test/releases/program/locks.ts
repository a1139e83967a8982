/** Uses every kind of lock in memory mode, and records the results and events. */
import { subscribe, unsubscribe } from "node:diagnostics_channel";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import type { HoldfastEvent, Locker, MemoryOptions } from "../../../src/index.ts";
import type { Build } from "./builds.ts";
import { plain, type Said } from "./differences.ts";

const PATIENT_MS = 60_000;

export async function locks(build: Build): Promise<Said> {
  const prefix = `${build.name}:locks:`;
  const heard: HoldfastEvent[] = [];
  const published: unknown[] = [];
  const hear = (event: unknown) => void published.push(event);
  subscribe("holdfast", hear);
  const open = (more: Partial<MemoryOptions> = {}) =>
    build.index.createLocker({ mode: "memory", owner: "me", keyPrefix: prefix, ...more });
  const observed = open({ observer: (event) => void heard.push(event) });
  const other = open({ owner: "other" });
  const said = {
    ...(await leases(observed, other)),
    ...(await others(observed)),
    "locker.shardOf": observed.shardOf("job"),
    "locker.nodes": plain(observed.nodes()),
  };
  await Promise.all([observed.close(), other.close()]);
  unsubscribe("holdfast", hear);
  // Keeps the first event of each type, since their number depends on the machine.
  const types = new Map(heard.toReversed().map((event) => [`event ${event.type}`, plain(event)]));
  const channel = heard.every((event) => published.includes(event)) ? "every event" : "not every event";
  return { ...said, ...Object.fromEntries(types), "diagnostics channel holdfast": channel };
}

async function leases(locker: Locker, other: Locker): Promise<Said> {
  const lease = await locker.acquire("job");
  const { key, keys, shared, holder, owner, waiters, fence, signal } = lease;
  const attempt = await other.attempt("job");
  const waiting = other.acquire("job", { waitMs: PATIENT_MS });
  // In memory mode, a loop without a pause would starve the event loop.
  await waitFor(() => lease.extend().then(() => lease.waiters > 0), {
    what: "the holder is told of a waiter",
  });
  const said = {
    lease: plain({ key, keys, shared, holder, owner, waiters, fence, signal: signal.aborted }),
    "lease.isHeld()": lease.isHeld(),
    "lease.remainingMs()": plain(lease.remainingMs()),
    "lease.verify()": await lease.verify(),
    "lease.refresh()": await lease.refresh(),
    "attempt of a held key": plain(attempt),
    "tryAcquire of a held key": await other.tryAcquire("job"),
    "locker.inspect()": plain(await locker.inspect("job")),
    "locker.leases()": locker.leases().length,
    "locker.verify()": await locker.verify(lease),
    "lease.release()": plain(await lease.release()),
  };
  const token = await (await waiting).detach();
  const adopted = await locker.adopt(token);
  const moved = { token: plain(token), adopted: adopted.fence === token.fence && adopted.isHeld() };
  await adopted.release();
  const reader = await locker.acquire("job", { shared: true });
  await (await other.acquire("job", { shared: ["job"] })).release();
  const readers = plain((await locker.inspect("job")).readers);
  await reader.release();
  return { ...said, ...moved, "readers of a shared key": readers };
}

async function others(locker: Locker): Promise<Said> {
  const depth = await locker.using("outer", (lease) =>
    locker.using("outer", { within: lease }, () => locker.depth("outer")),
  );
  const semaphore = locker.semaphore("api", { permits: 1 });
  const permit = await semaphore.acquire();
  const inspection = plain(await semaphore.inspect());
  await permit.release();
  const led = await locker.lead("leader", async ({ term, value, lease, signal }) => ({
    term: plain({ term, value, signal: signal.aborted, key: lease.key }),
    leader: plain(await locker.leader("leader")),
    watched: plain(await firstOf(locker.watchLeader("leader"))),
  }));
  const named = locker.workspace("team").lock("report");
  const name = await named.using(({ key }) => key);
  return {
    "depth within a lease": depth,
    "semaphore.inspect()": inspection,
    ...led,
    "key in a workspace": name,
  };
}

async function firstOf<T>(values: AsyncIterable<T>): Promise<T | undefined> {
  for await (const value of values) return value;
  return undefined;
}

/** Finds which calls extend by default, by watching a short lease. */
export async function extension({ name, index }: Build): Promise<Said> {
  const fate = async (
    ttlMs: number,
    take: (locker: Locker, isSettled: Promise<unknown>) => Promise<unknown>,
  ) => {
    let settle: (event: HoldfastEvent) => void = () => {};
    const isSettled = new Promise<HoldfastEvent>((resolve) => (settle = resolve));
    const observer = (event: HoldfastEvent) => void (/^(extended|lost)$/.test(event.type) && settle(event));
    const keyPrefix = `${name}:extension:`;
    const locker = index.createLocker({ mode: "memory", ttlMs, keyPrefix, observer });
    await take(locker, isSettled).catch((error: unknown) => {
      if (!index.isHoldfastError(error) || error.code !== "LEASE_LOST") throw error;
    });
    const event = await isSettled;
    await locker.close({ withinMs: 0 });
    return event;
  };
  /** On a busy machine a short lease may expire before its extension, so retry with a longer one. */
  const ofUsing = async (ttlMs = 500): Promise<HoldfastEvent> => {
    const event = await fate(ttlMs, (locker, isSettled) => locker.using("c", () => isSettled));
    return event.type === "extended" || ttlMs > 10_000 ? event : ofUsing(2 * ttlMs);
  };
  const [acquire, tryAcquire, using] = await Promise.all([
    fate(500, (locker) => locker.acquire("a")),
    fate(500, (locker) => locker.tryAcquire("b")),
    ofUsing(),
  ]);
  return {
    "lease of acquire": acquire.type,
    "lease of tryAcquire": tryAcquire.type,
    "lease of using": using.type,
    // The remaining validity depends on the machine, so only the field's type is compared.
    "event lost": kinds(acquire),
    "event extended": kinds(using),
  };
}

function kinds(event: HoldfastEvent): Said {
  return Object.fromEntries(Object.entries(event).map(([name, value]) => [name, typeof value]));
}
