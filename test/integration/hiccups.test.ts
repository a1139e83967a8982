/** L10 on real servers that are stopped. scripted/hiccups.test.ts has the times and the bounds. */
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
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
