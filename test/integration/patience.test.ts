/** How calls wait for real servers that are stopped or restarted. scripted/patience.test.ts has the times and the bounds. */
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

test.each([
  ["single", 1],
  ["quorum", 3],
] as const)("in %s mode, a stall beyond the default node timeout only delays calls", async (mode, size) => {
  const { nodes, urls } = await servers(size);
  let hasTimedOut = false;
  const locker = createLocker({
    mode,
    nodes: urls,
    ttlMs: 600_000,
    restartGuard: "trust",
    observer: ({ type }) => void (hasTimedOut ||= type === "extension-failed"),
  });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const lease = await locker.acquire("held");

  for (const node of nodes) node.pause();
  const calls = Promise.all([locker.attempt("free"), locker.attempt("held"), lease.extend()]);
  await waitFor(() => hasTimedOut, { what: "the first round times out" });
  for (const node of nodes) node.resume();

  const [free, held] = await calls;
  expect([free.outcome, held.outcome]).toEqual(["acquired", "held"]);
});

const STRICT = { restartGuard: "strict" } as const;

test.each([
  ["single", 1],
  ["quorum", 3],
] as const)(
  "in %s mode, calls that don't wait for holders outlast a restart and its quarantine",
  async (mode, size) => {
    const { nodes, urls } = await servers(size);
    const locker = createLocker({ mode, nodes: urls, ...STRICT });
    const clients = urls.map((url) => new Redis(url).on("error", () => {}));
    const redlock = new Redlock(clients, { retryCount: 0, holdfast: { ...STRICT, maxTtlMs: 10_000 } });
    cleanUp(() => locker.close({ withinMs: 0 }));
    cleanUp(() => clients.forEach((client) => client.disconnect()));
    await locker.init();
    await redlock.using(["before"], 10_000, async () => {});

    await Promise.all(nodes.map((node) => node.kill()));
    await waitFor(() => locker.nodes().every(({ state }) => state === "unreachable"), {
      what: "the outage shows",
    });
    const calls = Promise.all([
      locker.tryUsing("try", () => "ran"),
      locker.oncePer("minute", "job", () => "ran"),
      locker.semaphore("permits", { permits: 2 }).tryUsing(() => "ran"),
      redlock.using(["facade"], 10_000, async () => ({ ran: true, value: "ran" })),
    ]);
    await Promise.all(nodes.map((node) => node.start()));

    expect(await calls).toEqual(Array(4).fill({ ran: true, value: "ran" }));
  },
);
