/** A replica that leaves its master may be the new one (rule G10). */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { ReplicaWatch } from "../../../src/fleet/replica-wait.ts";
import { replicasIn } from "../../../src/redis/replica-waits.ts";

test("a server that a replica has left gives no lock for a while, and then goes on with the others", async () => {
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

test("a replica that comes back ends the wait", () => {
  const watch = new ReplicaWatch(new VirtualClock());
  expect([2, 1, 2, 3].map((replicas) => watch.see(replicas))).toEqual([true, false, true, true]);
});

test("a backup connects as a replica, and is none", () => {
  const replica = (index: number, state: string) =>
    `slave${index}:ip=10.0.0.1,port=6379,state=${state},offset=14,lag=0\r\n`;
  const info = `role:master\r\nconnected_slaves:3\r\n${replica(0, "online")}${replica(1, "online")}`;
  expect(replicasIn(info + replica(2, "wait_bgsave"))).toBe(2);
  expect(replicasIn("role:master\r\nconnected_slaves:0\r\n")).toBe(0);
});
