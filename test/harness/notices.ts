/** The release notices of waiting calls. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import type { Lease, Locker } from "../../src/index.ts";
import { untilWaitedFor } from "./modes.ts";

/** A notified call needs a few. One that waits for a timer needs hundreds. */
const ROUND_TRIPS_MAX = 25;

/**
 * Releases the lease once a call is queued for it, and expects a notice to end that call's wait. The call also rechecks its key on a
 * timer, which would hide a lost notice. So the wait is bounded in round trips of the call's locker, which a busy machine slows alike.
 */
export async function releaseToWaiter<T>(
  lease: Lease,
  waiter: Locker,
  waiting: Promise<T>,
  release: () => Promise<unknown> = () => lease.release(),
): Promise<T> {
  let hasEnded = false;
  const end = () => (hasEnded = true);
  void waiting.then(end, end);
  await untilWaitedFor(lease);
  // One node's count is enough for that. These replies follow those to the waiter's attempt on every node.
  await waiter.inspect(lease.key);
  expect(hasEnded, "the call has ended before the release").toBe(false);
  await release();
  for (let trips = 0; trips < ROUND_TRIPS_MAX && !hasEnded; trips++) await waiter.inspect(lease.key);
  expect(hasEnded, `the call has ended within ${ROUND_TRIPS_MAX} round trips of the release`).toBe(true);
  return waiting;
}

export async function untilRefusedToSubscribe(node: ServerNode): Promise<void> {
  const isLogged = async () => /\bcmd=[ps]?subscribe\b/.test(String(await node.cli("ACL", "LOG")));
  await waitFor(isLogged, { what: "the ACL has refused SUBSCRIBE" });
}
