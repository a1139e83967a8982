/** G10: what the watch sends, and how long a departure counts. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { ReplicaWatch } from "../../../src/fleet/replica-wait.ts";

test("a server may have no replicas, and each departure blocks locks for 3 s", () => {
  const clock = new VirtualClock();
  const watch = new ReplicaWatch(clock);
  const seeAfter = (ms: number, replicas: number) => {
    clock.skip(ms);
    return watch.see(replicas);
  };
  expect([watch.see(0), watch.see(2)]).toEqual([true, true]);
  for (const replicas of [1, 0])
    expect([0, 2_999, 1].map((ms) => seeAfter(ms, replicas))).toEqual([false, false, true]);
});

test("WAIT never gets 0, which means for ever, and an unconfirmed grant needs a release", async () => {
  const calls: unknown[] = [];
  const call = (...words: unknown[]) => Promise.resolve(calls.push(words) && 0);
  const fault = await new ReplicaWatch(new VirtualClock()).wait(
    call,
    { waitReplicas: 2, nodeTimeoutMs: 0.2 },
    true,
  );
  expect(calls).toEqual([["WAIT", 2, 1]]);
  expect(fault).toMatchObject({ reason: "replicas", sent: true });
});
