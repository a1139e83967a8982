/** Requests of several keys, and those that other programs' data or a failed write is in the way of. */
import { expect, test } from "vitest";

import { OTHER_TYPE } from "../../../../src/node/format/lock-record.ts";
import { START_US, SteppedNode, waiter } from "../../support/stepped-node.ts";

test("N6, E2: a refusal names the position of its key", () => {
  const node = new SteppedNode();
  node.acquire("v");
  expect(node.acquire("w", { keys: ["free", "k"] })).toMatchObject({
    reason: "held",
    key: 1,
    ahead: undefined,
  });
  expect(node.extend("v", { keys: ["k", "free"] })).toMatchObject({ reason: "missing", key: 1 });
});

test("N6: an empty field doesn't name another library's empty value", () => {
  const node = new SteppedNode();
  node.command("SET", "k", "");
  expect(node.acquire("v", { hasNoLease: true })).toMatchObject({ reason: "held", holder: "" });
});

test("J5: a reader with a ttl of its own stays behind a waiting writer", () => {
  const node = new SteppedNode();
  node.read("first");
  node.acquire("w#1.1", { waiter: waiter("w#++") });
  expect(node.read("second", { ttlMs: 5 })).toMatchObject({ reason: "held" });
});

test("N9: another program's data in place of the readers fails the request, and changes nothing", () => {
  const node = new SteppedNode();
  node.command("SET", "{k}:shared-by", "theirs");
  expect(node.read("v")).toMatchObject({
    detail: expect.stringContaining("the readers of k holds something else"),
  });
  expect(node.state.size).toBe(1);
});

test("N9: a lock whose record can't be written is gone, also for the rest of the batch", () => {
  const node = new SteppedNode();
  node.acquire("v");
  node.state.intercept = ([name, key]) => (name === "SET" && key === "{k}:fence" ? { err: "no" } : undefined);
  const lock = { keys: ["k"], tauUs: START_US, ttlMs: 1_000 };
  const requests = [
    { op: "exchange", ...lock, holder: "w", from: "v", proposal: START_US + 1 },
    { op: "extend", ...lock, holder: "v" },
  ] as const;
  expect(node.state.applyAll(requests, node.terms, node.nowUs)).toMatchObject([
    { detail: "no" },
    { reason: "missing" },
  ]);
  expect(node.text("k")).toBeUndefined();
});

test("an inspection reads each of its keys", () => {
  const node = new SteppedNode();
  node.acquire("v");
  node.state.setIfAbsent("hash", OTHER_TYPE, 1_000, node.nowUs);
  const { keys } = node.state.inspect(["hash", "free", "k"], node.nowUs);
  expect(keys.map(({ holder }) => holder)).toEqual([OTHER_TYPE, undefined, "v"]);
});

test.each(["ended", "foreign"])("an inspection shows no readers that are %s", (kind) => {
  const node = new SteppedNode();
  node.read("v");
  if (kind === "ended") node.command("ZADD", "{k}:shared-by", 1, "v");
  else node.command("SET", "{k}:shared-by", "theirs");
  expect(node.key()?.readers).toEqual([]);
});
