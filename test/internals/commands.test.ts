/** The commands beside what the core stores: markers, notes, queues and the requests of a test lock. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../src/index.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { OPEN_TIME, OPEN_TIME_SCORE } from "../../src/node/format/queue.ts";
import { MARKER_KEY } from "../../src/node/key-names.ts";
import { parseMarker } from "../../src/node/marker-text.ts";
import { LETTER } from "../../src/node/wire/opcodes.ts";
import { LISTS_KEY } from "../../src/redis/mandate/record.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { runCli, startCli } from "../harness/cli.ts";
import { initialize, untilOnAllNodes } from "../harness/fleet.ts";

const cleanUp = afterEachTest();
const startServers = serversFor(cleanUp);

async function fleet(size: number, ttlMs = 10_000): Promise<Cluster> {
  const cluster = await startServers(size);
  await using operator = createLocker({ mode: "quorum", nodes: cluster.urls, ttlMs });
  await initialize(operator);
  return cluster;
}

function holdfast(urls: readonly string[], ...args: string[]) {
  return runCli(args, { HOLDFAST_NODES: urls.join() });
}

test.for([
  [["release", "a:fence", "--force", "--yes"], /not be holdfast:node nor end in :fence/],
  [["inspect", "holdfast:waiting"], /nor be holdfast:waiting .* got "holdfast:waiting"/],
  [["run", "--key", "a", "--key", "holdfast:node", "--", "true"], /got "holdfast:node"/],
  [["watch", "holdfast:key:{x}"], /got "holdfast:key:\{x\}"/],
] as const)("%j refuses the name of the library's own data", async ([args, expected]) => {
  const { urls } = await fleet(1);
  expect(await holdfast(urls, ...args)).toMatchObject({ code: 2, err: expect.stringMatching(expected) });
});

test("list counts neither a killed waiter that is still queued, nor the member that stores an open time", async () => {
  const cluster = await fleet(3);
  await using locker = createLocker({ mode: "quorum", nodes: cluster.urls });
  await using _ = await locker.acquire("job", { ttlMs: 600_000, autoExtend: true });
  const doomed = startCli(
    cleanUp,
    ["hold", "job", "--wait", "10m"],
    { HOLDFAST_NODES: cluster.urls.join() },
    "pipe",
  );
  await untilOnAllNodes(cluster, "{job}:line");
  for (const node of cluster.nodes) await node.cli("ZADD", "{job}:line", String(OPEN_TIME_SCORE), OPEN_TIME);
  const listed = async () => (await holdfast(cluster.urls, "list", "--json")).out;
  expect(await listed()).toContain('"waiting":1');
  doomed.child.kill("SIGKILL");
  await waitFor(async () => (await listed()).includes('"waiting":0'), { what: "it no longer counts" });
  expect(await cluster.nodes[0]?.cli("ZCARD", "{job}:line")).toBe(2);
});

test("doctor changes only the ttls in a marker, and leaves a record and the waiting flag", async () => {
  const { urls, nodes } = await fleet(1);
  const marker = async () => {
    const {
      ttlMs: _,
      earlierTtlMs: __,
      turnUs: ___,
      ...kept
    } = parseMarker(await nodes[0]?.cli("GET", MARKER_KEY))!;
    return kept;
  };
  const before = await marker();
  expect(await holdfast(urls, "doctor")).toMatchObject({ code: 0 });
  expect(await marker()).toEqual(before);
  for (const key of (await nodes[0]!.cli("KEYS", "*")) as string[])
    expect(key).toMatch(/^\{holdfast-probe:[0-9a-f-]{36}\}:fence$|^holdfast:(?:waiting$|node)/);
});

test("doctor reports that a user without MGET can't lock", async () => {
  const { urls, nodes } = await fleet(3);
  for (const node of nodes) await node.cli("ACL", "SETUSER", "default", "-mget");
  const { code, out } = await holdfast(urls, "doctor", "--json");
  expect([code, JSON.parse(out)]).toMatchObject([1, { shards: [{ canLock: false, voters: 0 }] }]);
  expect(out).toContain("docs/operations.md");
});

test("doctor takes a second test lock if the reply to the release of the first is late", async () => {
  const { urls, nodes } = await fleet(3);
  await using proxy = await startProxy(nodes[0]!.port);
  const loneRelease = { from: "client", keeps: "down", mark: /^\*9\r\n\$7\r\nEVALSHA/m } as const;
  // Holds the replies from the first release until doctor has given up on it, and sent another.
  const another = { ...loneRelease, mark: new RegExp(`\r\n${LETTER.release}3\r\n`) };
  proxy.catchNext(loneRelease, () => proxy.catchNext(another, () => proxy.flush()));
  expect((await holdfast(urls.with(0, proxy.url), "doctor")).out).toContain("and released it late");
});

test("a client leaves a note on a quarantine that its long lock has raised", async () => {
  const { urls, nodes } = await fleet(3, 700);
  const clients = urls.map((url) => new Redis(url).on("error", () => {}));
  cleanUp(() => clients.forEach((client) => client.disconnect()));
  const redlock = new Redlock(clients, { retryCount: -1, holdfast: { maxTtlMs: 700 } }).on("error", () => {});
  await redlock.acquire(["job"], 3_600_000);
  await nodes[0]?.restartEmpty();
  await waitFor(async () => String(await nodes[0]?.cli("GET", LISTS_KEY)).includes('["quarantine",'), {
    what: "the client's note",
  });
});

test("ok-to-stop guesses from the markers of a client that has left no note, and takes --quarantine-ttl instead", async () => {
  const { urls, nodes } = await fleet(3, 700);
  const ask = (...args: string[]) =>
    holdfast(urls, "ok-to-stop", "--json", "--ttl", "700ms", "--wait", "4m", ...args);
  // A client doesn't wait for its notes when it closes, so a short one such as `init` may leave none.
  await Promise.all(nodes.map((node) => node.cli("DEL", LISTS_KEY)));
  const { code, out, err } = await ask();
  expect([code, JSON.parse(out)]).toMatchObject([0, { guessedTtlMs: 700 }]);
  expect(err).toContain("a client has left no record of its options");
  await nodes[0]?.restartEmpty();
  expect(await ask("--quarantine-ttl", "1s")).toMatchObject({
    code: 0,
    err: expect.not.stringContaining("guess"),
  });
});
