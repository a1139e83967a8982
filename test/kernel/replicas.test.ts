/** `waitReplicas` without a guard, on a server with more replicas than WAIT asks for. */
import { expect, test } from "vitest";

import { replicasIn } from "../../src/single/replicas.ts";
import { headOf, Site } from "./site.ts";

const ONLINE = "ip=b,state=online,offset=1";
const TRUSTING = { restartGuard: "trust", waitReplicas: 1 };

async function withReplicas(count: number, options: object = TRUSTING) {
  const site = new Site(headOf(), options);
  site.replicas = 1;
  Object.assign(site.info, { slave0: ONLINE, slave1: count > 1 ? ONLINE : undefined });
  await site.during(() => site.events.up());
  let serial = 0;
  const lock = async () => (await site.take({ keys: [`k${serial++}`] }))[0]?.reason ?? "granted";
  return { site, lock };
}

test("only replicas that are online count", () => {
  const info = new Map(
    Object.entries({ slave0: ONLINE, slave1: "state=wait_bgsave", slave10: ONLINE, x: ONLINE }),
  );
  expect([replicasIn(info), replicasIn(undefined)]).toEqual([2, 0]);
});

test.each([
  [2, TRUSTING, true],
  [1, TRUSTING, false],
  [2, { restartGuard: "trust" }, false],
  [2, { waitReplicas: 1 }, false],
])("with %i replicas and %j, a reading follows each new lock: %s", async (count, options, follows) => {
  const { site, lock } = await withReplicas(count, options);
  expect([await lock(), site.log.includes("INFO")]).toEqual(["granted", follows]);
  await site.take({ kind: "extend", fence: 9 });
  expect(site.log).not.toContain("INFO");
});

test("no new lock counts for 3 s after one has left, since that may be the new primary", async () => {
  const { site, lock } = await withReplicas(2);
  site.info["slave1"] = undefined;
  expect(await lock()).toBe("replicas");
  await site.clock.advance(2_999);
  expect(await lock()).toBe("replicas");
  await site.clock.advance(1);
  expect(await lock()).toBe("granted");
});

test("nor after a departure that follows a return which only a reading has shown", async () => {
  const { site, lock } = await withReplicas(2);
  for (const slave1 of [undefined, ONLINE]) {
    site.info["slave1"] = slave1;
    await site.examine();
    await site.clock.advance(2_000);
  }
  site.info["slave1"] = undefined;
  expect(await lock()).toBe("replicas");
});

test("each departure has its own 3 s", async () => {
  const { site, lock } = await withReplicas(2);
  const verdicts = [];
  for (const slave1 of [undefined, ONLINE, undefined]) {
    site.info["slave1"] = slave1;
    verdicts.push(await lock());
    await site.clock.advance(2_000);
  }
  expect(verdicts).toEqual(["replicas", "granted", "replicas"]);
});
