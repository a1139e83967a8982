import { expect, test } from "vitest";

import { Prng } from "../../../../lab/sim/prng.ts";
import { READERS } from "../../../../src/node/format/readers.ts";
import type { Request, Vote } from "../../../../src/node/lock-node.ts";
import { LockTable } from "../../../../src/node/memory/lock-table.ts";
import { LuaNode } from "../../support/lua-node.ts";
import { START_US, SteppedNode, waiter } from "../../support/stepped-node.ts";

const WAITERS = ["a#++", "b#++", "c#++", "gone#++"];
const PAUSES_MS = [0, 0, 0, 0, 1, 1, 99, 100, 101];

type Held = Pick<Request & { op: "acquire" }, "keys" | "holder" | "proposal" | "shared">;

/** Requests as a locker makes them: each attempt has a holder of its own, and only granted locks are extended or released. */
function requestOf(prng: Prng, held: readonly Held[], holder: string, nowUs: number): Request {
  const keys = prng.pick([["k"], ["k"], ["k"], ["l"], ["k", "l"], ["l", "k"]]);
  const rank = prng.int(0, WAITERS.length - 1);
  const waits = waiter(WAITERS[rank]!, 64 * (rank + 1), prng.chance(0.5));
  const [time, lock] = [{ tauUs: nowUs, ttlMs: prng.pick([100, 200, 1_000]) }, held.at(-prng.int(1, 3))];
  const bid = { holder, proposal: nowUs + Number(holder), ...time };
  const shared = prng.pick([undefined, keys, keys.slice(0, 1)]);
  switch (
    prng.pick(
      lock ? ["ask", "wait", "wait", "extend", "release", "release", "hand over", "leave", "stay"] : ["ask"],
    )
  ) {
    case "ask":
      return { op: "acquire", keys, ...bid, shared, isTopUp: prng.chance(0.2) };
    case "wait":
      return { op: "acquire", keys, ...bid, shared, waiter: waits };
    case "extend":
      return {
        op: "extend",
        ...lock!,
        ...time,
        ...(prng.chance(0.3) && { shared: prng.pick([undefined, lock!.keys]) }),
      };
    case "release":
      return { op: "release", ...lock!, shared: lock!.keys, wakes: prng.chance(0.8) };
    case "hand over":
      return { op: "exchange", keys: lock!.keys, ...bid, from: lock!.holder };
    case "leave":
      return { op: "leave", keys, waiter: waits.id };
    default:
      return {
        op: "stay",
        keys: keys.slice(0, 1),
        waiter: waits.id,
        sinceUs: prng.pick([undefined, waits.sinceUs]),
      };
  }
}

/** A server's bounds are larger: they include its floor, and tombstones. */
const withoutFence = (vote: Vote) => ({ ...vote, fence: undefined });

test.each(Array.from({ length: 40 }, (_, seed) => seed))(
  "memory mode decides as a server does, seed %d",
  (seed) => {
    const prng = new Prng(`lock table ${seed}`);
    const notices = { table: [] as string[], server: [] as string[] };
    const notifier = (list: string[]) => (id: string, key?: string) =>
      id !== "gone#++" && (key === undefined || list.push(`${id} ${key}`) > 0);
    const [table, server] = [new LockTable(notifier(notices.table)), new SteppedNode()];
    server.state = new LuaNode(server.server, server.state.marker, notifier(notices.server));
    const held: Held[] = [];
    for (let step = 1; step <= 60; step++) {
      server.pass(prng.pick(PAUSES_MS));
      const request = requestOf(prng, held, `${step}`, server.nowUs);
      const vote = table.apply(request, server.nowUs);
      expect([request, withoutFence(vote), notices.table]).toEqual([
        request,
        withoutFence(server.apply(request)),
        notices.server,
      ]);
      if (
        vote.kind === "granted" &&
        "proposal" in request &&
        "ttlMs" in request &&
        request.holder === `${step}`
      )
        held.push({
          keys: request.keys,
          holder: request.holder,
          proposal: request.proposal,
          shared: "shared" in request ? request.shared : undefined,
        });
      const [own, theirs] = [table, server.state].map((each) =>
        each.inspect(["k", "l"], server.nowUs).keys.map((key) => ({
          ...key,
          fence: key.holder === READERS || (key.holder && key.fence),
          readers: key.readers && new Set(key.readers),
        })),
      );
      expect(own).toEqual(theirs);
    }
  },
);

function setUp() {
  const table = new LockTable((id) => id === "listens");
  const ask = (request: Request) => table.apply(request, START_US);
  const acquire = (holder: string, proposal: number, more = {}) =>
    ask({ op: "acquire", keys: ["k"], holder, proposal, tauUs: 0, ttlMs: 1_000, ...more });
  const release = (holder: string, keys = ["k"]) =>
    ask({ op: "release", keys, holder, proposal: 0, wakes: false, shared: keys });
  return { table, acquire, release };
}

test("a writer needs a fence above all earlier ones, and a reader only above those of writers (N7, J2)", () => {
  const { acquire, release } = setUp();
  const reads = { shared: ["k"] };
  expect([acquire("w", 0), acquire("w", 1)]).toMatchObject([
    { reason: "stale", fence: 0 },
    { kind: "granted" },
  ]);
  release("w");
  expect([acquire("r", 1, reads), acquire("r", 9, reads), acquire("s", 2, reads)]).toMatchObject([
    { reason: "stale", fence: 1 },
    { kind: "granted" },
    { kind: "granted" },
  ]);
  for (const reader of ["r", "s"]) release(reader);
  expect(acquire("w", 9)).toMatchObject({ reason: "stale", fence: 9 });
});

test("the first reader of a key may have any fence", () => {
  expect(setUp().acquire("r", 1, { shared: ["k"] })).toMatchObject({ kind: "granted" });
});

test("a duplicate acquire is granted again (N5)", () => {
  const { acquire } = setUp();
  expect([acquire("w", 1), acquire("w", 1)]).toMatchObject([{ kind: "granted" }, { kind: "granted" }]);
});

test("a sweep drops the oldest unused keys, and their fences still count (N4)", () => {
  const { table, acquire, release } = setUp();
  const keys = ["held", "awaited", "old", "abandoned", "new"];
  keys.forEach((key, index) => acquire(key, 10 - index, { keys: [key] }));
  acquire("w", 11, { keys: ["awaited"], waiter: waiter("listens") });
  acquire("w", 11, { keys: ["abandoned"], waiter: waiter("gone") });
  for (const key of keys.slice(1)) release(key, [key]);
  table.sweep(START_US, 1);
  expect(table.list(START_US)).toMatchObject([
    { name: "held", snapshot: { holder: "held", fence: 10 }, queue: [] },
    { name: "awaited", queue: [["listens", 2]] },
    { name: "new" },
  ]);
  expect(acquire("w", 8)).toMatchObject({ reason: "stale", fence: 8 });
});
