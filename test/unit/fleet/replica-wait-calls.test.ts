/** G10: what the watch sends, and how long a departure counts. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { REPLICA_LEFT, ReplicaWatch, withoutGrant } from "../../../src/fleet/replica-wait.ts";
import type { Vote } from "../../../src/node/lock-node.ts";
import { votesOf } from "../support/votes.ts";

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

test.each([
  [3, true, ["WAIT 2 50", "INFO replication"]],
  [2, true, ["WAIT 2 50"]],
  [3, false, ["WAIT 2 50"]],
])("with %d replicas, and a new lock: %s, the calls are %j", async (replicas, isNewLock, expected) => {
  const [watch, calls] = [new ReplicaWatch(new VirtualClock()), [] as string[]];
  watch.see(replicas);
  await watch.wait(
    (...words) => Promise.resolve(calls.push(words.join(" "))),
    { waitReplicas: 2, nodeTimeoutMs: 50 },
    isNewLock,
  );
  expect(calls).toEqual(expected);
});

test("K3: every grant of a common extension is withdrawn, and every refusal stays", () => {
  const each = votesOf("m g") as [Vote, Vote];
  expect(withoutGrant({ ...each[0], each }, REPLICA_LEFT)).toEqual({
    ...each[0],
    each: [each[0], REPLICA_LEFT],
  });
});
