/** Foreign values under the names of records, and ACL users that may not use them. */
import { expect, test } from "vitest";

import { createLocker, type Locker } from "../../src/index.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { fleetsFor, initialize, untilAllVote } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const [servers, fleets] = [serversFor(cleanUp), fleetsFor(cleanUp)];

function client(nodes: readonly string[], more: object = {}): Locker {
  const mode = nodes.length === 1 ? "single" : "quorum";
  const locker = createLocker({ mode, nodes, ...PATIENT, waitMs: 60_000, ...more });
  cleanUp(() => locker.close({ withinMs: 0 }));
  return locker;
}

test.each([
  ["a list", ["RPUSH", "x"]],
  ["text", ["SET", "not a number"]],
  ["NaN", ["SET", "nan"]],
  ["infinity", ["SET", "inf"]],
  ["an out-of-range number", ["SET", "1e300"]],
])(
  "grants no lock while the fence key holds %s, and recovers once it is deleted",
  async (_, [command = "", ...args]) => {
    const { nodes, urls } = await fleets(3);
    const onAll = (name: string, ...words: string[]) =>
      Promise.all(nodes.map((node) => node.cli(name, ...words)));
    const locker = client(urls);
    await untilAllVote(locker);
    const key = `fenced:${args.join("")}:${command}`;
    await onAll(command, `{${key}}:fence`, ...args);
    const error = await failure(locker.acquire(key, { waitMs: 100 }));
    expect(["ACQUIRE_TIMEOUT", "QUORUM_UNREACHABLE"]).toContain((error as { code?: string }).code);
    await onAll("DEL", `{${key}}:fence`);
    const lease = await locker.acquire(key);
    expect(Number.isSafeInteger(lease.fence)).toBe(true);
    await lease.release();
  },
);

test.skipIf(clockShimUnavailable()).each([[["odd", "k"]], [["k", "odd"]]])(
  "an expired lock stays free after an acquire of %j fails on a wrong type in a fence record",
  async (keys) => {
    const { nodes, urls } = await fleets(1, { clockShim: true });
    const locker = client(urls, { mode: "quorum", clockWindowMs: 20_000 });
    await (await locker.acquire("k")).detach();
    nodes[0]?.clock?.step(2 * PATIENT.ttlMs);
    await nodes[0]?.cli("HSET", "{odd}:fence", "field", "value");
    expect((await failure(locker.acquire(keys, { waitMs: 0 }))).message).toContain("holds something else");
    expect(await locker.tryAcquire("k")).toBeDefined();
  },
);

test("a line of the record of lists that no client can read stops no lock", async () => {
  const { urls, nodes } = await fleets(1);
  await nodes[0]?.cli("SET", LISTS_KEY, '[["elsewhere:6379"],"",""]\t{"nodes":7,"lastUs":1}');
  expect(await client(urls).acquire("invoice", { waitMs: 0 })).toBeDefined();
});

test("a user that may not read the record of clients still locks", async () => {
  const { nodes, urls } = await servers(1);
  const keys = ["~holdfast:node", "~holdfast:[^n]*", "~holdfast:node:{[^l]*", "~*job*"];
  await nodes[0]?.cli("ACL", "SETUSER", "app", "on", ">secret", "+@all", ...keys);
  const locker = client(urls.map((url) => url.replace("//", "//app:secret@")));
  await initialize(locker);
  expect(await locker.using("job", () => "done")).toBe("done");
});

test("a user whose ACL lacks the list of records gets a lock at the first try", async () => {
  const { nodes, urls } = await fleets(1);
  await nodes[0]?.cli(
    "ACL",
    "SETUSER",
    "default",
    "resetkeys",
    "~holdfast:node",
    "~holdfast:waiting",
    "~*job*",
  );
  expect(await client(urls).using("job", { waitMs: 0 }, () => "locked")).toBe("locked");
});

test.each(["a:fence", "a:line", "a:shared-by"])(
  "%s is reserved, although no record has a name without braces",
  async (key) => {
    await using locker = createLocker({ mode: "memory" });
    expect(await failure(locker.acquire(key))).toMatchObject({ code: "CONFIG_INVALID" });
  },
);
