/** The release notices of waiting calls. */
import { vi } from "vitest";

import { NoticeSubscription } from "../../src/acquire/release-notices.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";

// oxlint-disable-next-line typescript/unbound-method -- It is called on a subscription.
const { sleep } = NoticeSubscription.prototype;

/**
 * A waiting call also rechecks its key on a timer (Q5), which would hide a lost notice. Resolves once this many calls of this process
 * are queued and asleep without that timer. Unless a notice wakes them, the test times out. Not for concurrent tests.
 */
export async function untilOnlyNoticesWake(calls = 1): Promise<void> {
  const timerless = new Set<NoticeSubscription>();
  const spy = vi.spyOn(NoticeSubscription.prototype, "sleep");
  spy.mockImplementation(function (this: NoticeSubscription, ms, signal) {
    if (this.hasJoined) timerless.add(this);
    return sleep.call(this, this.hasJoined ? Infinity : ms, signal);
  });
  const areAsleep = () => [...timerless].filter(({ latch }) => latch !== undefined).length >= calls;
  await waitFor(areAsleep, { what: "the calls wait for a notice" }).finally(() => spy.mockRestore());
}

export async function untilRefusedToSubscribe(node: ServerNode): Promise<void> {
  const isLogged = async () => String(await node.cli("ACL", "LOG")).includes("holdfast:wake:");
  await waitFor(isLogged, { what: "the ACL has refused SUBSCRIBE" });
}
