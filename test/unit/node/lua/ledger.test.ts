/** A hash slot's ledger (D5). spec/exhaustive/resharding.test.ts tries every set of keys. */
import { expect, test } from "vitest";

import { acquireOf, LEDGER, MARKER, SEAL, SlotNode } from "../../support/slot-node.ts";

const T0 = 1e15;
/** When `held` grants its lock, and the mark of that lock. */
const [GRANTED, MARK] = [T0 + 2_000, T0 + 1_002_001];
const [RECORD, READERS] = ["{k}:fence", "{k}:shared-by"];
/** The ledger's first version: 20 s beyond the horizon. */
const VERSION = GRANTED + 21_000_000;
const SHARED = { shared: ["k"] };

function held(more = {}) {
  const node = new SlotNode("a");
  node.lingerMs = 100_000;
  const marker = node.admitSlot(T0)!;
  expect(node.lock("v", GRANTED, more)).toBe("granted");
  const lose = (...names: string[]) => names.forEach((name) => node.data.entries.delete(name));
  return { node, marker, lose, markOf: (key = "k") => node.scoreOf(LEDGER, key, 0) };
}

const extension = (nowUs: number, more = {}) =>
  ({ op: "extend", keys: ["k"], holder: "v", tauUs: nowUs, ttlMs: 1_000, ...more }) as const;
const releaseOf = (holder: string, proposal: number) =>
  ({ op: "release", keys: ["k"], holder, proposal, wakes: true }) as const;

test.each([{}, SHARED])("a lock's mark is just beyond its end, and follows an extension (%j)", (more) => {
  const { node, markOf } = held(more);
  expect([markOf(), markOf(""), node.data.textOf(SEAL, 0)]).toEqual([MARK, -VERSION, `${T0}!${VERSION}!`]);
  expect(node.ask(GRANTED + 5_000, extension(GRANTED + 5_000, more))).toEqual(["granted"]);
  expect(markOf()).toBe(MARK + 5_000);
});

test("a lock's mark is also beyond a fence that is ahead of its end", () => {
  const { node, markOf } = held();
  node.ask(MARK + 7, releaseOf("w", MARK + 7));
  expect(markOf()).toBe(MARK + 8);
});

test.each<[string, (node: SlotNode) => unknown, string]>([
  ["in the short form", (node) => node.release("v", GRANTED, GRANTED + 9), "granted alone"],
  ["in a regular call", (node) => node.ask(GRANTED + 9, releaseOf("v", GRANTED))[0], "granted"],
])("a release %s lowers the mark to the fence, also on a full server", (_, release, reply) => {
  const { node, markOf } = held();
  node.refuses = "growth";
  expect([release(node), markOf()]).toEqual([reply, GRANTED]);
  node.refuses = undefined;
  expect(node.lock("w", GRANTED + 10)).toBe("granted");
});

test("a key's last request in a call decides its mark", () => {
  const { node, markOf } = held();
  const nowUs = GRANTED + 1_000;
  const votes = node.ask(nowUs, releaseOf("v", GRANTED), acquireOf("w", nowUs), releaseOf("w", nowUs));
  expect([votes, markOf()]).toEqual([["granted", "granted", "granted"], nowUs]);
});

test("each key of a call has its own mark, and any of them can end the incarnation", () => {
  const { node, lose, markOf } = held({ keys: ["k", "l", "m"] });
  expect(["k", "l", "m"].map((key) => markOf(key))).toEqual([MARK, MARK, MARK]);
  lose("m");
  expect(node.lock("w", GRANTED + 1, { keys: ["a", "b", "m"] })).toBe("unadmitted");
});

test.each([["k"], [RECORD], ["k", RECORD], [LEDGER]])(
  "a slot that has lost %s votes no more, and its next incarnation has no marks",
  (...names) => {
    const { node, marker, lose, markOf } = held();
    lose(...names);
    expect([node.lock("w", MARK - 1), node.data.textOf(SEAL, 0)]).toEqual(["unadmitted", undefined]);
    expect(node.admitSlot(MARK)?.incarnation).not.toBe(marker.incarnation);
    expect([markOf(), markOf("")]).toEqual([undefined, undefined]);
  },
);

test("a ledger expires 20 s after the last validity that it covers, and is then missed no more", () => {
  const { node, lose } = held({ ttlMs: 60_000 });
  const lastMs = () => node.data.entries.get(LEDGER)!.endMs;
  expect(lastMs()).toBe(VERSION / 1_000 + 1_000);
  node.ask(GRANTED + 1_001, acquireOf("w", GRANTED + 1_001, { keys: ["l"], ttlMs: 10 }));
  expect([lastMs(), node.data.textOf(SEAL, 0)]).toEqual([VERSION / 1_000 + 1_000, `${T0}!${VERSION + 1}!`]);
  lose(LEDGER);
  const full = Object.assign(new SlotNode("a"), { data: node.data.copy() });
  expect([full.lock("x", VERSION, { keys: ["m"] }), node.lock("x", VERSION + 1, { keys: ["m"] })]).toEqual([
    "unadmitted",
    "granted",
  ]);
});

test("it outlasts the longest lock of a call, and a release by 20 s", () => {
  const { node, markOf } = held();
  const nowUs = VERSION + 5_000;
  node.ask(
    nowUs,
    acquireOf("a", nowUs, { keys: ["a"], ttlMs: 10 }),
    acquireOf("b", nowUs, { keys: ["b"], ttlMs: 500 }),
    acquireOf("c", nowUs, { keys: ["c"], ttlMs: 10 }),
  );
  expect(markOf("")).toBe(-nowUs - 20_500_001);
  node.ask(nowUs + 30_000_000, releaseOf("w", nowUs));
  expect(markOf("")).toBe(-nowUs - 50_000_000);
});

test("under a marker without a seal, the ledger has marks and an expiry, but ends no incarnation", () => {
  const { node, lose, markOf } = held();
  const text = node.data.textOf(MARKER, 0)!.replace(" lists=sealed", "");
  node.data.entries.set(MARKER, { value: text, endMs: Infinity });
  lose(SEAL, LEDGER, "k");
  expect([node.lock("w", GRANTED + 1_000), markOf(), markOf("")]).toEqual([
    "granted",
    MARK + 1_000,
    undefined,
  ]);
  lose("k");
  expect([node.lock("x", GRANTED + 2_000), node.data.entries.has(SEAL)]).toEqual(["granted", false]);
  expect(node.data.entries.get(LEDGER)!.endMs).toBe(VERSION / 1_000 + 1_002);
});

test("a client without SETRANGE leaves the version as it is", () => {
  const { node, markOf } = held();
  node.intercept = ([command]) => (command === "SETRANGE" ? { err: "NOPERM" } : undefined);
  const votes = ["l", "m"].map((key) => node.lock("w", GRANTED + 1, { keys: [key] }));
  expect([votes, markOf("")]).toEqual([["granted", "granted"], -VERSION]);
});

test("a release keeps the evidence, and so does the short form", () => {
  const { node, lose } = held();
  const old = node.data.copy();
  node.release("v", GRANTED, GRANTED + 1);
  node.lock("w", GRANTED + 1_000);
  node.data.take(old, (name) => name === "k" || name === RECORD);
  expect(node.release("v", GRANTED, GRANTED + 2_000)).toBe("granted");
  lose("k");
  expect(node.lock("x", GRANTED + 3_000)).toBe("unadmitted");
});

test("an old copy of a set of readers ends the incarnation, once a request can see the set", () => {
  const { node, markOf } = held({ ...SHARED, ttlMs: 60_000 });
  const [old, first] = [node.data.copy(), markOf(READERS)!];
  node.lock("w", GRANTED, SHARED);
  expect([first, markOf(READERS)]).toEqual([GRANTED + 1_000_000, first + 1]);
  node.data.take(old, (name) => name === READERS);
  expect(node.lock("x", GRANTED + 2_000)).toBe("held");
  expect(node.lock("y", GRANTED + 3_000, SHARED)).toBe("unadmitted");
});

test("so does a copy from an earlier incarnation, after as many calls", () => {
  const { node, lose } = held({ ...SHARED, ttlMs: 60_000 });
  const old = node.data.copy();
  lose(SEAL);
  node.admitSlot(GRANTED + 1);
  node.lock("w", GRANTED + 2, SHARED);
  node.data.take(old, (name) => name === READERS);
  expect(node.lock("x", GRANTED + 3, SHARED)).toBe("unadmitted");
});

test("it doesn't once no reader can rely on its lock", () => {
  const { node, lose } = held(SHARED);
  lose(READERS);
  expect(node.lock("y", MARK, SHARED)).not.toBe("unadmitted");
});

test("so does an old copy of the ledger, although its keys agree with it", () => {
  const { node } = held();
  node.release("v", GRANTED, GRANTED + 1);
  const old = node.data.copy();
  node.lock("w", GRANTED + 2, { keys: ["l"] });
  node.data.take(old, (name) => name === LEDGER);
  expect(node.lock("x", GRANTED + 3)).toBe("unadmitted");
});

test.each([
  ["an extension", {}, (node: SlotNode) => node.ask(GRANTED + 9, extension(GRANTED + 9))],
  [
    "an extension before a refusal",
    {},
    (node: SlotNode) => node.ask(GRANTED + 9, extension(GRANTED + 9), acquireOf("w", GRANTED + 9)),
  ],
  ["a shorter reader", SHARED, (node: SlotNode) => node.lock("w", GRANTED + 9, SHARED)],
])("%s marks a long lock of an earlier incarnation, although it moves no end", (_, more, request) => {
  const { node, lose, markOf } = held({ ...more, ttlMs: 60_000 });
  const mark = markOf();
  lose(SEAL);
  node.admitSlot(GRANTED + 1);
  request(node);
  expect([markOf(), markOf("")]).toEqual([mark, -VERSION - 9]);
});

test("a request's own opcode decides, wherever it stands in its call", () => {
  const { node, markOf } = held(SHARED);
  const first = markOf(READERS)!;
  const nowUs = GRANTED + 1;
  const requests = [
    acquireOf("a", nowUs, { keys: ["l"] }),
    acquireOf("w", nowUs, SHARED),
    acquireOf("x", nowUs),
  ];
  expect([node.ask(nowUs, ...requests), markOf(READERS)]).toEqual([
    ["granted", "granted", "held"],
    first + 1,
  ]);
});

test("a refusal writes nothing, and a reader that can't lower a mark still gives the ledger a version", () => {
  const { node, lose, markOf } = held({ ...SHARED, ttlMs: 60_000 });
  expect([node.lock("w", GRANTED + 1), markOf("")]).toEqual(["held", -VERSION]);
  node.commandStats = "";
  lose("k", RECORD, READERS);
  expect([node.lock("x", GRANTED + 2, SHARED), markOf("")]).toEqual(["granted", -VERSION - 1]);
});

test("a call that ends the incarnation brings no seal back", () => {
  const { node, lose } = held();
  lose("k");
  node.ask(GRANTED + 1, { ...releaseOf("w", GRANTED + 1), keys: ["k", "l"] });
  expect(node.data.entries.has(SEAL)).toBe(false);
});

test("a shared request finds a writer's lock, and a free key, as they are", () => {
  const { node } = held();
  expect(node.lock("w", GRANTED + 1, SHARED)).toBe("held");
  node.data.entries.set("l", { value: "readers#shared", endMs: Infinity });
  expect(node.lock("w", GRANTED + 2, { keys: ["l"], shared: ["l"] })).toBe("held");
});

test("a past mark that its key lacks bounds the next fence, and a tombstone doesn't lower it", () => {
  const { node, lose, markOf } = held();
  lose("k", RECORD);
  expect(node.lock("w", MARK, { proposal: MARK })).toBe("stale");
  expect([node.release("w", GRANTED - 1, MARK), markOf()]).toEqual(["granted", MARK]);
  expect([node.lock("x", MARK + 1), markOf()]).toEqual(["granted", MARK + 1_000_000]);
});

test("the largest such mark counts, and the floor still does", () => {
  const { node, lose } = held();
  node.release("v", GRANTED, GRANTED + 1);
  node.lock("w", GRANTED - 1_000, { keys: ["l"] });
  node.ask(GRANTED, { ...releaseOf("w", GRANTED - 1_000), keys: ["l"] });
  lose(RECORD, "{l}:fence");
  expect(node.lock("x", GRANTED + 2, { keys: ["k", "l"], proposal: GRANTED })).toBe("stale");
  expect(node.lock("x", GRANTED + 2, { keys: ["new"], proposal: T0 })).toBe("stale");
});

test("a mark that its key shows doesn't bound a reader", () => {
  const { node } = held(SHARED);
  node.release("v", GRANTED, GRANTED + 1, ["k"]);
  expect(node.lock("w", GRANTED + 2, { ...SHARED, proposal: GRANTED - 1 })).toBe("granted");
});

test.each([
  ["cmdstat_del:calls=1", "granted"],
  ["cmdstat_config|get:calls=1", "granted"],
  ["cmdstat_migrate:calls=1", "unadmitted"],
  ["cmdstat_restore-asking:calls=1", "unadmitted"],
  ["cmdstat_config|resetstat:calls=1", "unadmitted"],
  ["cmdstat_config:calls=1", "unadmitted"],
])("after a manual DEL on a server with %s, an acquire is %s", (stats, vote) => {
  const { node, lose } = held();
  node.commandStats = stats;
  lose("k");
  expect(node.lock("w", GRANTED + 1)).toBe(vote);
});

test.each([{ err: "NOPERM" }, "# Commandstats"])("a server that answers %j may have moved keys", (reply) => {
  const { node, lose } = held();
  node.commandStats = "";
  node.intercept = ([, section]) => (section === "commandstats" ? reply : undefined);
  lose("k");
  expect(node.lock("w", GRANTED + 1)).toBe("unadmitted");
});

test("a client without ZSCORE locks, and leaves the ledger alone", () => {
  const { node, markOf } = held();
  node.intercept = ([command]) => (command === "ZSCORE" ? { err: "NOPERM" } : undefined);
  expect([node.lock("w", GRANTED, { keys: ["l"] }), markOf("l")]).toEqual(["granted", undefined]);
  expect([node.release("v", GRANTED, GRANTED + 1), markOf()]).toEqual(["granted alone", MARK]);
});

test("a refusal marks no lock of a client that keeps no ledger", () => {
  const { node, markOf } = held();
  node.data.entries.set("l", { value: "old", endMs: Infinity });
  node.data.entries.set("{l}:fence", { value: `${GRANTED} ${(MARK - 1) / 1_000} old`, endMs: Infinity });
  expect([node.lock("w", GRANTED + 1, { keys: ["l"] }), markOf("l")]).toEqual(["held", undefined]);
});

test("a write drops the marks that passed 20 s ago", () => {
  const { node, markOf } = held();
  node.release("v", GRANTED, GRANTED + 1);
  const after = (us: number) => {
    node.lock("w", GRANTED + us, { keys: [`k${us}`] });
    return markOf();
  };
  expect([after(19_999_999), after(20_000_000), markOf("")]).toEqual([
    GRANTED,
    undefined,
    -VERSION - 20_000_000,
  ]);
});

test.each([
  [false, MARK],
  [true, undefined],
])(
  "an ADMIT that continues the incarnation, with resetsFloor: %s, leaves the mark %s",
  (resetsFloor, mark) => {
    const { node, marker, markOf } = held();
    expect(node.admitSlot(GRANTED + 1, { resetsFloor })?.incarnation).toBe(marker.incarnation);
    expect([markOf(), node.lock("w", GRANTED + 2)]).toEqual([mark, "held"]);
  },
);
