/** A replica that leaves its master may be the new one (rule G10). */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { REPLICA_LEFT, ReplicaWatch } from "../../../src/fleet/guard/replica-wait.ts";
import { withoutGrant } from "../../../src/fleet/guard/votes.ts";
import type { Vote } from "../../../src/node/lock-node.ts";
import { replicasIn } from "../../../src/redis/requests/replica-waits.ts";
import { votesOf } from "../support/votes.ts";

test("after a replica leaves, a server grants no locks for 3 s, then continues with the rest", async () => {
  const clock = new VirtualClock();
  const watch = new ReplicaWatch(clock);
  expect(watch.see(2)).toBe(true);
  expect(watch.see(1)).toBe(false);
  await clock.advance(2_900);
  expect(watch.see(1)).toBe(false);
  await clock.advance(200);
  expect(watch.see(1)).toBe(true);
  expect(watch.most).toBe(1);
});

test("a server grants locks again as soon as the missing replica returns", () => {
  const watch = new ReplicaWatch(new VirtualClock());
  expect([2, 1, 2, 3].map((replicas) => watch.see(replicas))).toEqual([true, false, true, true]);
});

test("a backup client isn't counted as a replica", () => {
  const replica = (index: number, state: string) =>
    `slave${index}:ip=10.0.0.1,port=6379,state=${state},offset=14,lag=0\r\n`;
  const info = `role:master\r\nconnected_slaves:3\r\n${replica(0, "online")}${replica(1, "online")}`;
  expect(replicasIn(info + replica(2, "wait_bgsave"))).toBe(2);
  expect(replicasIn("role:master\r\nconnected_slaves:0\r\n")).toBe(0);
});

describe("commands sent, and departed replicas (G10)", () => {
  test("allows a server without replicas, and blocks new locks for 3 s after each replica leaves", () => {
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

  test("a grant that too few replicas acknowledged fails and must be released", () => {
    const watch = new ReplicaWatch(new VirtualClock());
    const request = watch.requestFor({ waitReplicas: 2, nodeTimeoutMs: 50 }, true);
    expect(watch.faultOf(request, { acknowledged: 1 })).toMatchObject({ reason: "replicas", sent: true });
    expect(watch.faultOf(request, { acknowledged: 2 })).toBeUndefined();
  });

  test.each([
    [3, true, true],
    [2, true, false],
    [3, false, false],
  ])(
    "with %d replicas and waitReplicas 2 (new lock: %s), counts the online replicas: %s",
    (replicas, isNewLock, countsOnline) => {
      const watch = new ReplicaWatch(new VirtualClock());
      watch.see(replicas);
      const request = watch.requestFor({ waitReplicas: 2, nodeTimeoutMs: 50 }, isNewLock);
      expect(request).toEqual({ replicas: 2, timeoutMs: 50, countsOnline });
    },
  );

  test("K3: a replica failure voids all grants of a batched extension, and keeps its refusals", () => {
    const each = votesOf("m g") as [Vote, Vote];
    expect(withoutGrant({ ...each[0], each }, REPLICA_LEFT)).toEqual({
      ...each[0],
      each: [each[0], REPLICA_LEFT],
    });
  });
});

test("a missing count of replicas counts as none", () => {
  const watch = new ReplicaWatch(new VirtualClock());
  watch.see(1);
  const request = { replicas: 1, timeoutMs: 50, countsOnline: true };
  expect(watch.faultOf(request, { acknowledged: 1 })).toBe(REPLICA_LEFT);
});
