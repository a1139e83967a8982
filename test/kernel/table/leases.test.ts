/** T3 to T7: extensions, adoptions, kept locks and revocations. */
import { describe, expect, test } from "vitest";

import { READERS } from "../../../src/table/names.ts";
import { LUA } from "../../../src/table/script.ts";
import { at, LONE, NO_PLAIN_KEY, ONLY_RULES, QUORUM, Server, unused, USED } from "./server.ts";

const FENCE = at(0);
const BOB = { holder: "bob" };
const EXTEND = { kind: "extend", fence: FENCE } as const;
const adoption = (keeper: string, from = "-") => ({ kind: "adopt", fence: FENCE, keeper, from }) as const;

function heldOn(asked = {}, terms = LONE): Server {
  const server = new Server(terms);
  server.take(asked);
  return server;
}

describe.each([
  ["the usual path", LUA],
  ["the general path", ONLY_RULES],
])("an extension on %s", (_, script) => {
  const held = (...given: Parameters<typeof heldOn>) => Object.assign(heldOn(...given), { script });

  test("T3, T4: raises the end, the reliance and the mark, and keeps the entry's birth", () => {
    const server = Object.assign(held({}, QUORUM), { isFull: true });
    expect(server.to(500).take({ ...EXTEND, ttlMs: 20_000 })).toMatchObject({
      born: 5,
      mark: FENCE,
      waiters: 0,
    });
    expect(server.entry()).toMatchObject({
      firstUs: at(0),
      endsUs: at(20_500),
      reliedUs: at(10_500),
      bound: at(100) + 1,
      fence: FENCE,
    });
    expect([server.plain(), server.mark]).toEqual([["alice", 20_000], FENCE]);
  });

  test("T3: shortens nothing", () => {
    const server = held({ ttlMs: 5_000 });
    server.to(0.5).take({ ...EXTEND, fence: 7 });
    expect(server.entry()).toMatchObject({ endsUs: at(5_000), reliedUs: at(5_000), fence: FENCE });
    expect(server.plain()).toEqual(["alice", 5_000]);
  });

  test("has its own TTL and fence among others in its call", () => {
    const server = new Server();
    server.takeAll([
      { ...EXTEND, key: "a", fence: 7 },
      { ...EXTEND, key: "b", ttlMs: 2_000, fence: 9 },
    ]);
    expect([server.entry("alice", "a"), server.entry("alice", "b")]).toMatchObject([
      { endsUs: at(1_000), born: 7, bound: 7 },
      { endsUs: at(2_000), born: 9, fence: 9 },
    ]);
  });

  test("of several keys replies with the latest birth", () => {
    const server = held({ key: "b" });
    expect(server.take({ ...EXTEND, keys: ["a", "b"] }).born).toBe(FENCE);
  });

  test("that one key refuses leaves the other's plain key", () => {
    const server = held({ key: "a" });
    server.take({ key: "b", ...BOB });
    expect([server.verdict({ ...EXTEND, keys: ["a", "b"] }), server.plain("a")]).toEqual([
      "held",
      ["alice", 1_000],
    ]);
  });

  test.each([
    ["extend", USED, "granted"],
    ["keep", USED, "granted"],
    ["mend", USED, "missing"],
    ["mend", unused(""), "granted"],
    ["confirm", unused(""), "missing"],
    ["adopt", unused(""), "missing"],
  ] as const)("T3: as %s on %s, a missing entry is %s", (kind, head, verdict) => {
    const server = new Server(LONE, head);
    expect(server.verdict({ kind, fence: FENCE })).toBe(verdict);
    expect([server.entry()?.born, server.plain()[0]]).toEqual(
      verdict === "granted" ? [FENCE, "alice"] : [undefined, null],
    );
  });

  test("T3: of an entry that has ended is born anew", () => {
    const server = held();
    expect(server.to(1_000).take(EXTEND).born).toBe(5);
    expect(server.to(2_001).take(EXTEND).born).toBe(at(2_000));
  });

  test.each([
    ["extend", unused(), FENCE + 1, "granted"],
    ["extend", unused(), FENCE, "held"],
    ["confirm", unused(), FENCE + 1, "held"],
    ["extend", USED, FENCE + 1, "held"],
  ] as const)(
    "T3: as %s on %s with the fence %i beside an older lock is %s",
    (kind, head, fence, verdict) => {
      const server = new Server(LONE, head);
      server.take({ ...EXTEND, ...BOB, ttlMs: 9_000 });
      expect(server.verdict({ kind, fence })).toBe(verdict);
      if (verdict === "granted") expect([server.mark, server.plain()]).toEqual([FENCE + 2, ["alice", 1_000]]);
    },
  );

  test("T3: a new lock replaces no entry of a young table", () => {
    const server = new Server(QUORUM, unused());
    server.take({ shape: "p" });
    expect(server.verdict(BOB)).toBe("held");
  });

  test("T5: is refused by another library's value", () => {
    const server = held();
    server.run("SET", "k", READERS);
    expect(server.verdict(EXTEND)).toBe("foreign");
  });

  test.each([
    [false, 5],
    [true, FENCE + 1],
  ])(
    "T5: puts the plain key back, which with redlockClients %s leaves it born at %i",
    (hasForeignClients, born) => {
      const server = held({}, { ...LONE, hasForeignClients });
      expect(server.take(EXTEND).born).toBe(5);
      server.run("DEL", "k");
      expect([server.take(EXTEND).born, server.plain()]).toEqual([born, ["alice", 1_000]]);
    },
  );

  test("T5: with redlockClients, a reader that puts the plain key back gives all readers a new birth", () => {
    const server = held({ shape: "s" }, { ...LONE, hasForeignClients: true });
    server.take({ holder: "carol", shape: "s" });
    expect(server.mark).toBe(5);
    server.run("DEL", "k");
    server.take({ ...BOB, shape: "s" });
    expect(["alice", "carol", "bob"].map((holder) => server.entry(holder)?.born)).toEqual([6, 6, 6]);
  });

  test("downgrades a writer, and never upgrades a reader", () => {
    const server = held();
    expect([server.take({ ...EXTEND, shape: "s" }).born, server.plain()[0]]).toEqual([5, READERS]);
    expect([
      server.verdict({ ...BOB, shape: "s" }),
      server.verdict({ ...EXTEND, shape: "s" }),
      server.verdict(EXTEND),
    ]).toEqual(["granted", "granted", "kept"]);
    expect(server.field("k")).toBe("2");
  });
});

test("T3: a kept lock has exactly its TTL, and nobody relies on it", () => {
  const server = heldOn({ ttlMs: 5_000 });
  server.take({ ...EXTEND, kind: "keep" });
  expect([server.entry(), server.plain()]).toMatchObject([
    { endsUs: at(1_000), reliedUs: 0 },
    ["alice", 1_000],
  ]);
  server.to(1_000).take({ ...EXTEND, kind: "keep", ttlMs: 1 });
  expect(server.to(1_001.001).take(BOB).mark).toBe(FENCE + 1);
});

test.each([
  [["alice"], 1_000],
  [["alice", "bob"], 5_000],
])("T5: after a reader's lock is kept, the plain key of %j lasts %i ms", (readers, ttlMs) => {
  const server = new Server();
  for (const holder of readers) server.take({ holder, shape: "s", ttlMs: 5_000 });
  server.take({ ...EXTEND, kind: "keep", shape: "s" });
  expect(server.plain()).toEqual([READERS, ttlMs]);
});

describe("T6", () => {
  test("an adoption replaces the keeper, and only the new one extends or releases", () => {
    const server = heldOn();
    expect([
      server.verdict(adoption("one")),
      server.verdict(adoption("one")),
      server.verdict(EXTEND),
    ]).toEqual(["granted", "granted", "kept"]);
    server.give();
    expect(server.entry()?.keeper).toBe("one");
    expect(server.verdict({ ...EXTEND, keeper: "one", from: "elsewhere" })).toBe("granted");
    server.give({ keeper: "one", from: "elsewhere" });
    expect(server.rest).toEqual([]);
  });

  test("a writer's token never gets an entry that was downgraded", () => {
    const server = heldOn({ ttlMs: 60_000 });
    server.take({ ...EXTEND, shape: "s" });
    expect(server.to(20_000).verdict(adoption("one"))).toBe("kept");
  });

  test("an adopter releases an entry that its adoption has not reached", () => {
    const server = heldOn();
    server.give({ keeper: "one", from: "-" });
    expect([server.rest, server.plain()]).toEqual([[], NO_PLAIN_KEY]);
  });

  test("a second adoption waits until the first adopter can't rely on the entry, and raises the mark to that time", () => {
    const server = heldOn({ ttlMs: 60_000 });
    server.take(adoption("one"));
    const reckoned = (ms: number) => ({ reckoned: { nowUs: at(ms), slackUs: 1e9, doubtUs: 0 } });
    expect([server.to(10_000).verdict(adoption("two"), reckoned(11_000)), server.mark]).toEqual([
      "kept",
      FENCE,
    ]);
    expect(server.to(11_000).verdict(adoption("two"), reckoned(10_000))).toBe("kept");
    expect(server.verdict({ ...adoption("two"), kind: "confirm" })).toBe("kept");
    expect(server.take(adoption("two")).mark).toBe(at(10_000));
  });

  test("an entry that was taken from a lapsed keeper is new to every request but an adoption", () => {
    const server = heldOn({ ttlMs: 60_000 });
    server.take(adoption("one"));
    server.to(11_000).take({ ...EXTEND, key: "other", fence: at(20_000) });
    expect(server.take(adoption("two"))).toMatchObject({ born: 5, mark: at(20_000) + 1 });
    expect(server.take({ ...EXTEND, keeper: "two" }).born).toBe(at(20_000) + 1);
  });

  test("a failed adoption restores the previous keeper, also after a repeat", () => {
    const server = heldOn();
    for (const each of [adoption("one"), adoption("two", "one"), adoption("two", "one")]) server.take(each);
    server.isFull = true;
    const keepers = ["one", "two"].map(
      (keeper) => (
        server.order({ op: "disown", keys: ["none", "k"], holder: "alice", keeper }),
        server.entry()?.keeper
      ),
    );
    expect(keepers).toEqual(["two", "one"]);
  });
});

describe("C11", () => {
  const TAKE_OVER = { shape: "t", holder: "theirs", keeper: "one" };

  test("another library's lock is taken over only with its value, and lasts at least as long", () => {
    const server = new Server();
    expect([server.verdict(TAKE_OVER), server.plain()]).toEqual(["missing", NO_PLAIN_KEY]);
    server.run("SET", "k", "theirs", "PX", "5000");
    expect([server.verdict({ holder: "theirs" }), server.verdict({ ...TAKE_OVER, holder: "other" })]).toEqual(
      ["foreign", "foreign"],
    );
    expect([server.verdict(TAKE_OVER), server.entry("theirs")?.keeper, server.plain()]).toEqual([
      "granted",
      "one",
      ["theirs", 5_000],
    ]);
  });

  test("U6: a reader's lock is taken over as a reader's, with its keeper", () => {
    const server = new Server();
    server.run("SET", "k", READERS, "PX", "5000");
    server.take({ shape: "s", kind: "extend", fence: 9 });
    expect([server.verdict({ ...TAKE_OVER, shape: "r" }), server.entry("theirs")]).toMatchObject([
      "granted",
      { isShared: true, keeper: "one" },
    ]);
  });

  test("a takeover that fails leaves the plain key", () => {
    const server = new Server();
    server.run("SET", "k", "theirs", "PX", "5000");
    server.take(TAKE_OVER);
    server.order({ op: "disown", keys: ["k"], holder: "theirs", keeper: "one" });
    expect([server.rest, server.plain()[0], server.mark]).toEqual([[], "theirs", 6]);
  });
});

describe("T7", () => {
  const revoke = (server: Server, holder = "alice") =>
    server.order({ op: "revoke", keys: ["none", "k"], holder });

  test("nobody extends or adopts a revoked entry, and its removal raises the mark to the bound on its fence", () => {
    const server = Object.assign(heldOn({}, QUORUM), { isFull: true });
    revoke(server);
    expect(server.plain()).toEqual(NO_PLAIN_KEY);
    server.isFull = false;
    expect([EXTEND, adoption("one")].map((each) => server.to(1).verdict(each))).toEqual([
      "revoked",
      "revoked",
    ]);
    expect(server.take(BOB).mark).toBe(at(100) + 1);
  });

  test("it needs no plain key on a full server", () => {
    const server = Object.assign(heldOn(), { isFull: true });
    server.run("DEL", "k");
    revoke(server);
    expect(server.field("k")).toContain("\n! ");
  });

  test("a rival removes it at once", () => {
    const server = heldOn();
    revoke(server);
    expect(server.take(BOB).mark).toBe(FENCE);
  });

  test("ends another library's lock, and no other holder's", () => {
    const server = heldOn();
    revoke(server, "bob");
    expect([server.entry()?.keeper, server.plain()[0]]).toEqual(["-", "alice"]);
    server.run("SET", "none", "bob");
    revoke(server, "bob");
    expect(server.plain("none")).toEqual(NO_PLAIN_KEY);
  });

  test("leaves the plain key to the other readers", () => {
    const server = heldOn({ shape: "s" });
    server.take({ ...BOB, shape: "s" });
    revoke(server);
    expect(server.plain()[0]).toBe(READERS);
    server.give(BOB);
    revoke(server);
    expect(server.plain()).toEqual(NO_PLAIN_KEY);
  });
});
