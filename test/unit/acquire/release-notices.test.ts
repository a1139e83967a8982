/** The places of a process in the nodes' queues, as its calls ask for them. */
import { expect, test } from "vitest";

import { ReleaseNotices } from "../../../src/acquire/release-notices.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { client, world } from "../support/sim-world.ts";

const listening = { isListening: true, listen: () => {}, stopListening: () => {}, ask: () => {} };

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

test("a multi-key call that waits for one key leaves the other keys' queues (Q4)", () => {
  const [one, several] = subscribe(["a"], ["b", "c"]);
  expect([one?.join()?.leavesOthers, several?.join()?.leavesOthers]).toEqual([false, true]);
});

test("a process keeps its queue position while another of its calls waits for the key (Q4)", () => {
  const [several, one] = subscribe(["a", "b"], ["b"]);
  expect(several?.join()?.leavesOthers).toBe(false);
  one?.close({ isGranted: false });
  expect(several?.join()?.leavesOthers).toBe(true);
});

test("a call that yielded to a waiter unsubscribes once its first attempt is granted (Q2, Q6)", async () => {
  const here = await world("a b", {}, 1);
  const { simulation } = here;
  const [first, second] = [client(here, 0).locker, client(here, 1).locker];
  const lease = await simulation.run(first.acquire("k"));
  const reader = second.acquire("k", { shared: true });
  await simulation.pass(100);
  await simulation.run(
    Promise.all([reader, lease.release().then(() => first.acquire("k", { shared: true }))]),
  );
  await simulation.pass(100);
  expect(simulation.servers[0]?.subscriptions).toBe(2);
  await simulation.pass(6_000);
  expect(simulation.servers[0]?.subscriptions).toBe(0);
});
