/** T1 to T5 and T8: new locks and releases. */
import { describe, expect, test } from "vitest";

import { FIELDS, READERS, TABLE } from "../../../src/table/names.ts";
import { at, LONE, NO_PLAIN_KEY, ONLY_RULES, QUORUM, Server, unused, USED } from "./server.ts";

const BOB = { holder: "bob" };
const TRUST = { terms: { ...LONE, isGuarded: false } };

describe.each([
  ["the usual path", USED],
  ["the general path", "outdated"],
])("on %s", (_, head) => {
  test.each([
    [LONE, 1_000, { endsUs: at(1_000), reliedUs: at(1_000), bound: at(0), fence: at(0) }],
    [LONE, 60_000, { endsUs: at(60_000), reliedUs: at(10_000), bound: at(0), fence: at(0) }],
    [TRUST.terms, 60_000, { endsUs: at(60_000), reliedUs: at(60_000), bound: at(0), fence: at(0) }],
    [QUORUM, 1_000, { endsUs: at(1_000), reliedUs: at(1_000), bound: at(100) + 1, fence: 0 }],
  ])("T3: a new lock has an entry and a plain key (%#)", (terms, ttlMs, times) => {
    const server = new Server(terms);
    expect(server.take({ ttlMs }, { head })).toMatchObject({ nowUs: at(0), mark: 5, born: 5, waiters: 0 });
    expect(server.entry()).toEqual({
      holder: "alice",
      keeper: "-",
      isShared: false,
      born: 5,
      firstUs: at(0),
      ...times,
    });
    expect([server.plain(), server.rest, server.mark]).toEqual([["alice", ttlMs], ["k"], 5]);
    expect(server.commands).toEqual(["HMGET", "TIME", "INFO", "SET", "HSET"]);
  });

  test("the requests of one call are judged one by one", () => {
    const server = new Server();
    server.run("SET", "b", "theirs", "PX", "70");
    const answers = server.takeAll(
      "abc".split("").map((key) => ({ key, holder: key.toUpperCase() })),
      { head },
    );
    expect(answers).toMatchObject([
      { mark: 5 },
      { reason: "foreign", holder: "theirs", remainingMs: 70, key: 0 },
      { mark: 5 },
    ]);
    expect([server.entry("A", "a")?.fence, server.entry("C", "c")?.fence, server.rest]).toEqual([
      at(0),
      at(0),
      ["a", "c"],
    ]);
  });

  test("each refusal of a call has its own details", () => {
    const server = new Server();
    server.takeAll([{ key: "a" }, { key: "b", ...BOB }]);
    expect(
      server.takeAll(
        ["a", "b"].map((key) => ({ key, holder: "carol" })),
        { head },
      ),
    ).toMatchObject([{ holder: "alice" }, BOB]);
  });

  test("two requests of one call don't get the same key", () => {
    const server = new Server();
    expect(server.takeAll([{}, BOB], { head }).map(({ reason }) => reason)).toEqual([undefined, "held"]);
    expect(server.plain()).toEqual(["alice", 1_000]);
  });

  test("T5: an entry refuses a rival, although its plain key is gone", () => {
    const server = new Server();
    server.take();
    server.run("DEL", "k");
    expect(server.to(0.5).takeAll([{ key: "other" }, BOB], { head })[1]).toEqual({
      reason: "held",
      isLease: true,
      holder: "alice",
      remainingMs: 1_000,
      key: 0,
      nowUs: at(0.5),
    });
    expect(server.to(1_000).verdict(BOB, { head })).toBe("held");
    expect(server.plain()).toEqual(NO_PLAIN_KEY);
  });

  test("T1: another replication ID refuses all, unless the client checks that itself", () => {
    const server = new Server();
    server.process = "master_replid:second";
    expect([server.verdict({}, { head }), server.rest]).toEqual(["changed", []]);
    expect(server.verdict({}, { head, checksProcess: false })).toBe("granted");
  });

  test("a request after its deadline is refused", () => {
    const server = new Server();
    expect([server.verdict({}, { head, deadlineUs: at(0) - 1 }), server.rest]).toEqual(["late", []]);
    expect(server.verdict({}, { head, deadlineUs: at(0) })).toBe("granted");
  });

  test("a lone server's fence exceeds a mark that is ahead", () => {
    const server = new Server();
    server.run("HSET", TABLE, FIELDS.mark, `${at(0)}`);
    server.take({}, { head });
    expect(server.entry()).toMatchObject({ born: at(0), fence: at(0) + 1 });
  });

  test("T8: a full server grants no new lock", () => {
    const server = Object.assign(new Server(), { isFull: true });
    expect(() => server.take({}, { head })).toThrow("OOM");
  });
});

test("T1: a reply has the head only if the client knows another", () => {
  const server = new Server();
  expect(server.ask([{ key: "a" }])).toEqual([at(0), 5]);
  expect(server.ask([{ key: "b", shape: "s" }])).toEqual([at(0), 5, null, null]);
  expect(server.ask([{ key: "c" }], { head: "" })).toEqual([at(0), 5, USED]);
  expect(server.ask([{ key: "d", shape: "s" }], { head: "" })).toEqual([at(0), 5, USED, null]);
});

test("T1: a replication ID is no pattern", () => {
  const server = new Server(LONE, USED.replace("first", "f.rst"));
  expect(server.verdict()).toBe("changed");
});

test.each(["", `2${USED.slice(1)}`])("T1: the head %j grants nothing", (head) => {
  const server = new Server(LONE, head);
  expect([server.ask([{}], { checksProcess: false }).at(3), server.rest]).toEqual(["changed", []]);
});

test("T1: a replication ID is no pattern, and may stand anywhere in INFO", () => {
  const server = new Server(LONE, USED.replace("first", "a-b"));
  server.process = "master_replid:a-b";
  expect(server.verdict()).toBe("granted");
});

test("a table without a mark has the mark 0", () => {
  const server = new Server();
  server.run("HDEL", TABLE, FIELDS.mark);
  expect([server.take().mark, server.entry()?.born]).toEqual([0, 0]);
});

test("a quorum's entry is a mere vote until the fence is known", () => {
  const server = new Server(QUORUM);
  server.take();
  expect(server.take(BOB)).toMatchObject({ reason: "held", isLease: false });
  server.take({ kind: "extend", fence: 1 });
  expect(server.take(BOB)).toMatchObject({ reason: "held", isLease: true });
});

test("an acquire that runs twice is refused the second time", () => {
  const server = new Server();
  expect([server.verdict(), server.verdict()]).toEqual(["granted", "kept"]);
});

describe("T2", () => {
  test("an incarnation grants no new lock without a date, nor for a horizon after it", () => {
    expect(new Server(LONE, unused("")).verdict()).toBe("quarantined");
    const server = new Server(LONE, unused(at(0)));
    expect([server.to(9_999.999).verdict(), server.rest, server.mark]).toEqual(["quarantined", [], 5]);
    expect(server.to(10_000).ask([{}]).at(2)).toBe(unused(at(0)).replace("1|0", "1|1"));
    expect(server.head).toMatch(/^1\|1\|/);
  });

  test.each([
    [at(0), at(20_000), "quarantined"],
    [at(0) + 1, at(20_000), "granted"],
    [at(0), at(20_000) - 1, "granted"],
  ])("C9: a longer horizon since %i until %i leaves it %s", (sinceUs, untilUs, verdict) => {
    const server = new Server(LONE, unused(at(0)));
    server.run("HSET", TABLE, FIELDS.horizon, `1 ${untilUs} 0\n20001 ${untilUs} ${sinceUs}\n`);
    expect(server.to(20_000).verdict()).toBe(verdict);
    expect(server.to(20_001).verdict({ key: "later" })).toBe("granted");
  });

  test("C9: a shorter or an expired horizon changes nothing", () => {
    const server = new Server(LONE, unused(at(0)));
    server.run("HSET", TABLE, FIELDS.horizon, `1 ${at(99_000)} 0\n30000 ${at(99_000)} 0\n`);
    expect([29_999, 30_000].map((ms) => server.to(ms).verdict())).toEqual(["quarantined", "granted"]);
  });

  test.each([
    [LONE, at(-5), at(995)],
    [QUORUM, at(-5), at(95)],
    [QUORUM, at(5_000), at(100)],
  ])(
    "a client without a guard is exempt, and the mark rises to the beginning plus B (%#)",
    (terms, beganUs, mark) => {
      const server = new Server({ ...terms, isGuarded: false }, unused("", beganUs));
      expect([server.take().mark, server.mark, server.head?.[2]]).toEqual([mark, mark, "1"]);
    },
  );

  test("a refusal, a test lock and an extension are no use", () => {
    const server = new Server(LONE, unused());
    server.run("SET", "k", "theirs");
    const verdicts = [
      {},
      { key: "probe", shape: "p" },
      { key: "own", kind: "extend", fence: 9 } as const,
    ].map((each) => server.verdict(each));
    expect([verdicts, server.head]).toEqual([["foreign", "granted", "granted"], unused()]);
  });

  test("one grant among refusals is a use", () => {
    const server = new Server(LONE, unused());
    server.takeAll([{}, BOB]);
    expect(server.head?.[2]).toBe("1");
  });
});

describe("T4: an entry that has ended", () => {
  test.each([
    [LONE, 1_000, at(1_000)],
    [LONE, 60_000, at(10_000)],
    [QUORUM, 50, at(100) + 1],
  ])("raises the mark to its reliance and its bound when a rival removes it (%#)", (terms, ttlMs, mark) => {
    const server = new Server(terms);
    server.take({ ttlMs });
    expect(server.to(ttlMs + 0.001).take(BOB)).toMatchObject({ mark, born: mark });
    expect([server.entry("bob")?.born, server.plain()]).toEqual([mark, ["bob", 1_000]]);
  });

  test("raises a mark that is ahead by 1, before any fence of the call is computed", () => {
    const server = new Server();
    server.take({ keys: ["c", "d"] });
    server.run("HSET", TABLE, FIELDS.mark, `${at(5_000)}`);
    server.to(2_000).takeAll([
      { keys: ["a", "b"], ...BOB },
      { keys: ["c", "d"], holder: "carol" },
    ]);
    expect([server.mark, server.entry("bob", "a")?.fence, server.entry("carol", "d")?.fence]).toEqual(
      [2, 3, 3].map((us) => at(5_000) + us),
    );
  });

  test("leaves a plain key that another library has set again for longer, or for ever", () => {
    const verdictWith = (...expiry: string[]) => {
      const server = new Server();
      server.take();
      server.to(2_000).run("SET", "k", "alice", ...expiry);
      return server.verdict(BOB);
    };
    expect([verdictWith("PX", "2"), verdictWith("PX", "3"), verdictWith()]).toEqual([
      "granted",
      "foreign",
      "foreign",
    ]);
  });

  test("leaves another value, and a key of another type", () => {
    const server = new Server();
    server.take({ keys: ["a", "b"] });
    server.to(2_000).run("SET", "a", "theirs", "PX", "1");
    server.run("HSET", "b", "field", "text");
    expect(
      server.takeAll([
        { key: "a", ...BOB },
        { key: "b", ...BOB },
      ]),
    ).toMatchObject([
      { reason: "foreign", holder: "theirs" },
      { reason: "foreign", holder: undefined, remainingMs: Infinity },
    ]);
  });

  test.each(
    [
      [at(900), 100_000, 50_000, 100],
      [at(2_000), 0, 5_000_000, undefined],
      [at(1_999), 1_000, 5_000_000, undefined],
      [at(1_999), 999, 1_000_000, 1],
      [at(2_001), 999, 1_001_000, 0],
    ].map(([nowUs = 0, slackUs = 0, doubtUs = 0, remainingMs], index) => ({
      reckoned: { nowUs, slackUs: index === 0 ? 2_000_000 : slackUs, doubtUs },
      remainingMs,
    })),
  )("C8: stays while its holder relies on it by the client's reckoning (%#)", ({ reckoned, remainingMs }) => {
    const server = new Server();
    server.take();
    expect(server.to(2_000).take(BOB, { reckoned }).remainingMs).toBe(remainingMs);
  });
});

describe("several keys", () => {
  test("are granted on all or on none", () => {
    const server = new Server();
    server.take({ key: "c", ...BOB });
    expect(server.take({ keys: ["a", "b", "c", "d"] })).toMatchObject({ reason: "held", key: 2 });
    expect([server.rest, server.plain("a"), server.plain("b"), server.plain("c")[0]]).toEqual([
      ["c"],
      NO_PLAIN_KEY,
      NO_PLAIN_KEY,
      "bob",
    ]);
  });

  test("an ended reader stays beside a new one, and goes before a writer's fence is computed", () => {
    const server = new Server();
    server.take({ keys: ["a", "b"], shape: "ss" });
    server.to(2_000).take({ keys: ["a", "b", "c", "d", "e"], shape: "xsxxx", ...BOB });
    expect([server.entry("alice", "b")?.endsUs, server.entry("alice", "a")]).toEqual([at(1_000), undefined]);
  });

  test("each have their own mode", () => {
    const server = new Server();
    server.take({ keys: ["a", "b"], shape: "xs" });
    expect(
      server
        .takeAll([
          { keys: ["c", "b"], shape: "xs", ...BOB },
          { keys: ["d", "a"], shape: "xs", holder: "carol" },
        ])
        .map(({ reason }) => reason),
    ).toEqual([undefined, "held"]);
  });

  test("may need more words than one command takes", () => {
    const server = new Server();
    const keys = Array.from({ length: 2_001 }, (_, index) => `k${index}`);
    server.take({ keys });
    expect(server.rest).toHaveLength(keys.length);
    server.run("DEL", "k0");
    server.give({ keys });
    expect(server.rest).toEqual([]);
  });
});

describe("readers", () => {
  const reader = (holder: string, ttlMs = 1_000) => ({ holder, ttlMs, shape: "s" });
  const readersOf = (server: Server) =>
    server
      .read("k")
      .keys[0]?.entries.map(({ holder }) => holder)
      .sort()
      .join("");

  test("share a key, whose plain key lasts as long as any of them", () => {
    const server = new Server();
    expect([reader("a", 3_000), reader("b")].map((each) => server.verdict(each))).toEqual([
      "granted",
      "granted",
    ]);
    expect([server.plain(), server.field("k")]).toEqual([[READERS, 3_000], "2"]);
    expect(server.entry("b")).toMatchObject({ isShared: true, endsUs: at(1_000), fence: at(0) });
    expect(server.to(2_000).take(BOB)).toMatchObject({ reason: "held", holder: READERS, remainingMs: 1_000 });
    expect([server.to(3_000.001).verdict(BOB), server.rest]).toEqual(["granted", ["k"]]);
  });

  test("are refused by a writer, and by the plain key of readers that the table has lost", () => {
    const server = new Server();
    server.take();
    server.run("SET", "lost", READERS);
    expect([server.verdict(reader("a")), server.verdict({ ...reader("a"), key: "lost" })]).toEqual([
      "held",
      "foreign",
    ]);
    expect(server.verdict({ ...reader("a"), key: "lost", kind: "extend", fence: 9 })).toBe("granted");
  });

  test.each(["abc", "bca", "cab"])("leave in the order %s, and the last one frees the key", (order) => {
    const server = new Server();
    for (const holder of "abc") server.take(reader(holder));
    const left = order
      .split("")
      .map((holder) => (server.give({ holder }), [readersOf(server), server.plain()[0]]));
    expect(left).toEqual([
      [order.slice(1).split("").sort().join(""), READERS],
      [order[2], READERS],
      ["", null],
    ]);
    expect([server.rest, server.mark]).toEqual([[], 8]);
  });

  test("that have ended take their plain key along, although one that has left made it last", () => {
    const server = new Server();
    for (const each of [reader("a"), reader("b", 9_000)]) server.take(each);
    server.give({ holder: "b" });
    expect(server.to(2_000).verdict(BOB)).toBe("granted");
  });
});

describe.each([
  ["the usual path", false],
  ["the general path", true],
])("a release on %s", (_, isGeneral) => {
  function held(...keys: string[]): Server {
    const server = new Server();
    for (const key of keys) server.take({ key });
    return Object.assign(server, isGeneral && { script: ONLY_RULES });
  }
  const locksOn = (server: Server) => server.rest.filter((field) => field !== "waiting");

  test.each([
    [[0, 0], 6],
    [[5, 0], 6],
    [[7, at(3)], at(3)],
    [[at(3), 7], at(3)],
  ])("T4: with the fences %j raises the mark to %i", (fences, mark) => {
    const server = Object.assign(held("a", "b"), { isFull: true });
    expect(server.give({ key: "a", fence: fences[0] ?? 0 }, { key: "b", fence: fences[1] ?? 0 })).toEqual([]);
    expect([server.mark, locksOn(server), server.plain("a"), server.plain("b")]).toEqual([
      mark,
      [],
      NO_PLAIN_KEY,
      NO_PLAIN_KEY,
    ]);
  });

  test.each([{ holder: "bob" }, { holder: "alic" }, { holder: "lice" }, { keeper: "other" }])(
    "by %j changes nothing",
    (other) => {
      const server = held("k");
      server.run("SET", "k", other.holder ?? "alice");
      server.give({ ...other, fence: at(9) });
      expect([server.mark, server.entry()?.holder]).toEqual([5, "alice"]);
      expect(server.plain()[0]).toBe(other.holder ? null : "alice");
    },
  );

  test("T6: by the adopter frees its entry", () => {
    const server = held("k");
    server.take({ kind: "adopt", fence: 1, keeper: "one", from: "-" });
    server.give({ keeper: "one", from: "-" });
    expect(locksOn(server)).toEqual([]);
  });

  test("frees only its own of two locks", () => {
    const server = held("a", "b");
    server.give({ key: "a", holder: "bob" }, { key: "b" });
    expect([locksOn(server), server.plain("a")[0], server.plain("b")[0]]).toEqual([["a"], "alice", null]);
  });

  test("T5: leaves another library's value, also on a full server", () => {
    const server = held("k");
    server.run("SET", "k", "theirs");
    Object.assign(server, { isFull: true }).give();
    expect([locksOn(server), server.plain()[0], server.mark]).toEqual([[], "theirs", 6]);
  });
});

test("usual locks and releases end before the script creates the functions for its rules, and a release needs no time", () => {
  const server = new Server();
  server.script = server.script.slice(0, server.script.indexOf("local fields"));
  const locks = ["a", "b", "c"].map((key) => ({ key, holder: `${key}-b.%`, keeper: "-" }));
  expect(server.ask(locks)).toEqual([at(0), 5]);
  expect([server.give(...locks), server.commands]).toEqual([[], ["HMGET", "MGET", "DEL", "HSET", "HDEL"]]);
  expect(server.rest).toEqual([]);
});

test.each([0.042, 123.456])("so they do at %f ms past a second, after a mark with as many digits", (ms) => {
  const server = new Server().to(ms);
  server.script = server.script.slice(0, server.script.indexOf("local fields"));
  server.run("HSET", TABLE, FIELDS.mark, `${at(0)}`);
  expect(server.ask([{}], { deadlineUs: at(ms) + 1 })).toEqual([at(ms), at(0)]);
  expect([server.give({ fence: at(ms) }), server.mark]).toEqual([[], at(ms)]);
});

test("T4: a usual release with a fence of fewer digits raises the mark by 1", () => {
  const server = new Server();
  server.run("HSET", TABLE, FIELDS.mark, "100");
  server.take();
  server.give({ fence: 99 });
  expect(server.mark).toBe(101);
});

test("a keeper is no pattern", () => {
  const server = new Server();
  server.take();
  server.give({ keeper: "." });
  expect(server.rest).toEqual(["k"]);
});

test("T3: on a quorum, a new lock on several keys has only a bound on its fence", () => {
  const server = new Server(QUORUM);
  server.take({ keys: ["k", "l"] });
  expect(server.entry()).toMatchObject({ bound: at(100) + 1, fence: 0 });
});
