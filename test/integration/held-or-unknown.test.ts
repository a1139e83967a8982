/** Given the same votes, every call reports the same outcome for a key that it did not acquire. */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { CALLS, HELD, UNKNOWN } from "../harness/outcomes.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { PATIENT } from "../harness/patient.ts";
import { untilAllVote, untilOnAllNodes } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

async function words(locker: Locker): Promise<readonly string[]> {
  const said: string[] = [];
  for (const call of CALLS) said.push(await call(locker));
  return said;
}

/** Three nodes on which another client holds the key. */
async function heldFleet() {
  const cluster = await servers(3);
  const [, second, third] = cluster.nodes;
  if (second === undefined || third === undefined) throw new Error("too few nodes");
  const holder = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
  cleanUp(() => holder.close({ withinMs: 0 }));
  await holder.init();
  await untilAllVote(holder);
  await holder.acquire("key");
  await untilOnAllNodes(cluster, "key");
  const contender = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT });
  cleanUp(() => contender.close({ withinMs: 0 }));
  await untilAllVote(contender);
  return { second, third, contender };
}

test("every method reports 'held' if all nodes name the holder", async () => {
  const { contender } = await heldFleet();
  expect(await words(contender)).toEqual(HELD);
});

test("every method reports 'held' if one node is dead and two name the holder", async () => {
  const { contender, second } = await heldFleet();
  await second.kill();
  expect(await words(contender)).toEqual(HELD);
});

test("every method reports 'unknown' if two of three nodes are dead", async () => {
  const { contender, second, third } = await heldFleet();
  await second.kill();
  await third.kill();
  expect(await words(contender)).toEqual(UNKNOWN);
});
