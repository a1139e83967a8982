/** The facade's locks that another process releases by their value, on a real server. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { Lock, Redlock } from "../../src/integrations/redlock/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

async function passedOn() {
  const [node] = (await fleetsFor(cleanUp)(1)).nodes;
  const open = () => {
    const client = new Redis(node!.url).on("error", () => {});
    const redlock = new Redlock([client]).on("error", () => {});
    cleanUp(() => redlock.quit().finally(() => client.disconnect()));
    return redlock;
  };
  const lock = await open().acquire(["k"], 300_000);
  const release = () => new Lock(open(), ["k"], lock.value, [], lock.expiration).release();
  return { node: node!, lock, release };
}

test("T3: its first holder's confirmation doesn't bring it back", { tags: ["slow"] }, async () => {
  const { node, lock, release } = await passedOn();
  await release();
  await waitFor(() => !lock.lease.isHeld(), { what: "its first holder has noticed" });
  expect(await node.cli("EXISTS", "k")).toBe(0);
});

test("T6: its value doesn't end a lock that another process has adopted", async () => {
  const { node, lock, release } = await passedOn();
  await using locker = createLocker({ mode: "single", nodes: [node.url] });
  const adopted = await locker.adopt(await lock.lease.detach());
  await expect(release()).rejects.toThrow(/quorum/);
  await adopted.extend();
  await adopted.release();
});

test("C11: a release after a restart ends it, although its value can't vouch for it", async () => {
  const { node, lock, release } = await passedOn();
  await node.cli("SAVE");
  await node.restart();
  await lock.lease.extend();
  await expect(release()).rejects.toThrow(/quorum/);
  expect(await node.cli("EXISTS", "k")).toBe(0);
});
