/**
 * A rolling upgrade, and its rollback: processes of a release and of today's code use the same keys of the same servers.
 */
import { expect } from "vitest";

import { waitFor } from "../../../lab/chaos/machine/wait-for.ts";
import type { Lease, Locker } from "../../../src/index.ts";
import { extent } from "../../harness/extent.ts";
import type { Build } from "../release.ts";
import { isWanted, type Mode } from "./fleet.ts";
import { initialize } from "../../harness/fleet.ts";

/** The processes in the order of their start: an upgrade, and a rollback from it. */
const UPGRADE: readonly Build[] = ["released", "today", "released"];
const DOWNGRADE: readonly Build[] = ["today", "released", "today"];

interface Client {
  readonly build: Build;
  readonly locker: Locker;
}

export interface Story {
  readonly restartGuard: "strict" | "trust";
  readonly order: readonly Build[];
}

const STORIES: readonly Story[] = [
  { restartGuard: "strict", order: UPGRADE },
  { restartGuard: "strict", order: DOWNGRADE },
  { restartGuard: "trust", order: UPGRADE },
  { restartGuard: "trust", order: DOWNGRADE },
];
/** A strict cluster client takes seconds to admit 16,384 slots, so these use only two. */
const STORIES_OF_CLUSTER: readonly Story[] = [
  { restartGuard: "strict", order: ["released", "today"] },
  { restartGuard: "trust", order: DOWNGRADE },
];

export function storiesOf({ mode }: Mode): readonly Story[] {
  if (mode === "cluster") return STORIES_OF_CLUSTER;
  return extent(
    STORIES.filter((_, index) => index % 3 === 0),
    STORIES,
  );
}

export async function told(
  { restartGuard, order }: Story,
  start: (build: Build) => Locker,
  heard: readonly string[],
): Promise<void> {
  const running: Client[] = [];
  let fence = 0;
  for (const build of order) {
    const locker = start(build);
    // Each build begins with a quarantine of its own, and `init` needs `force` after a flush.
    const isFirst = running.every((each) => each.build !== build);
    if (isFirst && restartGuard === "strict") await initialize(locker, { force: true });
    // Two processes may start on new servers at the same time.
    const twin = running.length === 0 ? start(build) : undefined;
    await Promise.all([locker.ready(), twin?.ready()]);
    await twin?.close();
    const client = { build, locker };
    for (const other of running) {
      fence = await takeTurns(other, client, fence, heard);
      fence = await takeTurns(client, other, fence, heard);
    }
    running.push(client);
  }
  for (const { locker } of running)
    expect(locker.nodes().filter(({ state }) => state !== "admitted")).toEqual([]);
  await Promise.all(running.map(({ locker }) => locker.close({ withinMs: 0 })));
}

/** Passes a key between two lockers in every possible way, checks that fences increase, and returns the last one. */
async function takeTurns(
  { locker: one, build: ones }: Client,
  { locker: other, build: others }: Client,
  before: number,
  heard: readonly string[],
): Promise<number> {
  const key = "{upgrade}:job";
  const first = await one.acquire(key, { owner: "first" });
  expect(first.fence).toBeGreaterThan(before);
  expect(await other.attempt(key)).toMatchObject({ outcome: "held", owner: "first", holder: first.holder });
  await first.extend();
  // The release finds a fence only in the holder's value.
  const fence = ones === "today" && others === "released" ? undefined : first.fence;
  expect(await other.inspect(key)).toMatchObject({ state: "held", holder: first.holder, fence });

  const waiting = other.acquire(key, { waitMs: 60_000 });
  // Each build has its own lines, so a waiter of the other one polls.
  if (ones === others) await isWanted(first);
  const told = heard.length;
  expect((await first.release()).outcome).toBe("released");
  const second = await waiting;
  if (ones === others)
    await waitFor(() => heard.includes(key, told), { what: "the release is told to the client that waits" });
  expect(second.fence).toBeGreaterThan(first.fence);

  // The release refuses today's tokens.
  const adopter = ones === "released" && others === "today" ? other : one;
  const adopted = await moved(second, adopter);
  await adopted.extend();
  for (const each of [one, other]) expect(await each.tryAcquire(key)).toBeUndefined();
  expect(await other.verify(adopted)).toBe("held");
  await adopted.release();
  // Today's readers join those of the release, whose readers wait for today's.
  return ones === "today" ? shared(other, one, adopted.fence) : shared(one, other, adopted.fence);
}

/** A token travels as JSON. */
async function moved(lease: Lease, to: Locker): Promise<Lease> {
  const token = JSON.parse(JSON.stringify(await lease.detach())) as Awaited<ReturnType<Lease["detach"]>>;
  const adopted = await to.adopt(token);
  expect(adopted).toMatchObject({ holder: lease.holder, fence: lease.fence });
  return adopted;
}

/** Readers of both builds at once, and a writer after them; then two keys in one call. */
async function shared(one: Locker, other: Locker, before: number): Promise<number> {
  const keys = ["{upgrade}:job", "{upgrade}:other"];
  const reader = await one.acquire(keys[0] ?? "", { shared: true });
  const second = await other.acquire(keys[0] ?? "", { shared: true });
  expect(Math.min(reader.fence, second.fence)).toBeGreaterThan(before);
  await reader.release();
  for (const each of [one, other]) expect(await each.tryAcquire(keys)).toBeUndefined();
  await second.extend();
  await second.release();
  const writer = await one.acquire(keys);
  expect(writer.fence).toBeGreaterThan(Math.max(reader.fence, second.fence));
  expect(await other.tryAcquire(keys[1] ?? "")).toBeUndefined();
  await writer.release();
  return writer.fence;
}
