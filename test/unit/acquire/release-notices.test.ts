/** The places of a process in the nodes' queues, as its calls ask for them. */
import { expect, test } from "vitest";

import { ReleaseNotices } from "../../../src/acquire/release-notices.ts";
import { VirtualClock } from "../../../src/clock/virtual-clock.ts";

const listening = { isListening: true, listen: () => {}, deafen: () => {}, ask: () => {} };

function subscribe(...calls: readonly (readonly string[])[]) {
  const clock = new VirtualClock(1_000);
  const notices = new ReleaseNotices({
    noticeSources: [listening],
    quorum: 1,
    waiter: "w",
    idleMs: 0,
    isInUse: () => false,
    clock,
    background: clock,
    closing: new AbortController().signal,
  });
  return calls.map((keys) => {
    const subscription = notices.subscribe(keys);
    subscription.open();
    return subscription;
  });
}

test("a call for several keys that waits for one leaves the queues of the others (Q4)", () => {
  const [one, several] = subscribe(["a"], ["b", "c"]);
  expect([one?.join()?.leavesOthers, several?.join()?.leavesOthers]).toEqual([false, true]);
});

test("the place of a process stays while another call of it waits for one of the keys (Q4)", () => {
  const [several, one] = subscribe(["a", "b"], ["b"]);
  expect(several?.join()?.leavesOthers).toBe(false);
  one?.close({ isGranted: false });
  expect(several?.join()?.leavesOthers).toBe(true);
});
