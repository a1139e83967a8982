/** Errors and tables name the cause of a fault, not its symptom. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker, type Locker, type LockerOptions } from "../../src/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { runCli } from "../harness/cli.ts";
import { failure, wordsOf } from "../harness/failure.ts";
import { PATIENT } from "../harness/patient.ts";
import { SLOW_MS, validityOfQuickGrant } from "../harness/validity.ts";
import { proxied } from "../../lab/chaos/network/proxy.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

function locker(options: LockerOptions): Locker {
  const made = createLocker(options);
  cleanUp(() => made.close({ withinMs: 0 }));
  return made;
}

async function messageOf(failing: Promise<unknown>): Promise<string> {
  return ((await failure(failing)) as Error).message;
}

test("with two of three nodes dead, the error says that too few clocks are known, not that the live one is wrong", async () => {
  const cluster = await servers(3);
  for (const node of cluster.nodes.slice(1)) await node.kill();
  const client = locker({ mode: "quorum", nodes: cluster.urls });
  const message = await messageOf(client.acquire("k", { waitMs: 300 }));
  expect(message).toContain("its quarantine begins once a majority of the nodes has told the time");
  expect(message).not.toContain("ms off");
});

test("assertHeld() says whether the lease is too short, released, detached or expired", async () => {
  const [url = ""] = (await fleets(1)).urls;
  const client = locker({ mode: "single", nodes: [url], ...PATIENT });
  const says = (ask: () => void): string => {
    try {
      ask();
    } catch (error) {
      return (error as Error).message;
    }
    return "nothing";
  };
  const released = await client.acquire("a");
  expect(says(() => released.assertHeld(6_000_000))).toMatch(
    /^lease on "a" \(fence \d+\) is valid for \d{6} ms more, and 6000000 ms were required;/,
  );
  await released.release();
  expect(says(() => released.assertHeld())).toMatch(
    /^lease on "a" \(fence \d+\) has ended: its holder released or detached it;/,
  );
  const detached = await client.acquire("b");
  await detached.detach();
  expect(says(() => detached.assertHeld())).toContain("has ended: its holder released or detached it");
  const tooLong = await client.acquire("c", { maxHoldMs: 50 });
  await waitFor(() => !tooLong.isHeld(), { what: "its time is over" });
  expect(says(() => tooLong.assertHeld())).toContain("lost: it was held for maxHoldMs");
  const left = await client.acquire("d", { ttlMs: 500 });
  await waitFor(() => !left.isHeld(), { what: "its validity is over" });
  expect(says(() => left.assertHeld())).toContain("lost: its validity ends and it was not extended in time");
});

test("extend() and refresh() errors name the keys and count only the nodes that replied", async () => {
  const cluster = await servers(3);
  const client = locker({ mode: "quorum", nodes: cluster.urls, ttlMs: 30_000, nodeTimeoutMs: 200 });
  await client.init();
  const lease = await client.acquire(["a", "b"]);
  for (const node of cluster.nodes) node.pause();
  cleanUp(() => cluster.nodes.forEach((node) => node.resume()));
  expect(await messageOf(lease.extend())).toMatch(
    /^extension of "a", "b" not confirmed: 2 of 3 nodes must vote and 0 can:\n {2}127/,
  );
  expect(wordsOf(await failure(lease.refresh()))).toMatch(
    /"a", "b" not confirmed: 2 of 3 nodes must vote and 0 can/,
  );
});

test("the error for a late grant blames too little validity, not a missing quorum", async () => {
  const proxies = await proxied(await fleets(3));
  cleanUp(() => Promise.all(proxies.map((proxy) => proxy.close())));
  const client = locker({ mode: "quorum", nodes: proxies.map(({ url }) => url), ...PATIENT });
  const minValidityMs = await validityOfQuickGrant(client);
  for (const proxy of proxies) proxy.delay(SLOW_MS, "down");
  const message = await messageOf(client.acquire("k", { waitMs: 0, minValidityMs }));
  expect(message).toMatch(/granted with too little validity left: 2 of 3 nodes must vote for it in time:\n/);
});

test("the timeout message of a locally queued call doesn't end in a dangling colon", async () => {
  const [url = ""] = (await fleets(1)).urls;
  const client = locker({ mode: "single", nodes: [url] });
  const error = await failure(
    client.acquire("k", { waitMs: 0 }).then(() => client.acquire("k", { waitMs: 0 })),
  );
  expect(wordsOf(error)).not.toMatch(/:$/);
});

test("inspect reports a lock without a TTL, and a key of the wrong type", async () => {
  const cluster = await fleets(1);
  const [node] = cluster.nodes;
  const nodes = ["--nodes", cluster.urls.join(",")];
  await node?.cli("SET", "forever", "stranger");
  const held = await runCli(["inspect", "forever", ...nodes]);
  expect(held.out.split("\n")[0]).toBe("forever  held by stranger for ever (it has no ttl)");
  const client = locker({ mode: "single", nodes: cluster.urls });
  expect(await client.inspect("forever")).toMatchObject({ state: "held", remainingMs: Infinity });
  expect(await client.attempt("forever")).toMatchObject({ outcome: "held", remainingMs: Infinity });
  await node?.cli("HSET", "hash", "field", "value");
  const odd = await runCli(["inspect", "hash", ...nodes]);
  expect([odd.code, odd.out]).toEqual([
    held.code,
    expect.stringContaining("held by another program (the key is not a string)"),
  ]);
});
