/** C3, C8 and C12: what one client makes of the heads and marks that it reads. */
import { describe, expect, test } from "vitest";

import { Reckoning } from "../../src/clock/reckoning.ts";
import { TableWatch } from "../../src/single/table-watch.ts";
import { digestOf } from "../../src/table/calls.ts";
import { at, LONE, QUORUM } from "./table/server.ts";

const headOf = ({ name = "one", isUsed = false, dateUs = at(0), past = "new" } = {}) =>
  `1|${Number(isUsed)}|process|${name}|${dateUs === Infinity ? "" : dateUs}|${past}||`;

function watching(terms = LONE, horizon = { ms: terms.horizonMs }) {
  let now = 0;
  const reckoning = terms.servers === 1 ? new Reckoning(terms) : undefined;
  reckoning?.observe(at(0), 0, 0);
  const table = new TableWatch(
    terms,
    reckoning,
    { steadyNow: () => now, coarseNow: () => now + 7, now: () => now + 9 },
    () => horizon.ms,
  );
  /** At the client's time `ms`, with the server's clock ahead by `aheadMs`. */
  const see = (ms: number, text = headOf(), aheadMs = 0) => {
    now = ms;
    table.see(text, at(ms + aheadMs));
    return table;
  };
  return { table, see };
}

test("an incarnation is young for a horizon after its date, and for ever without one", () => {
  const { see } = watching();
  expect(see(0, headOf({ dateUs: Infinity }))).toMatchObject({
    isYoung: true,
    quarantine: undefined,
    movedDateUs: undefined,
  });
  expect(see(9_999)).toMatchObject({
    isYoung: true,
    quarantine: { cause: "new", endsAt: 10_007, longerMs: undefined },
  });
  expect(see(10_000)).toMatchObject({
    isYoung: false,
    quarantine: undefined,
    incarnation: { isOld: true },
    movedDateUs: undefined,
  });
  expect(see(10_000, "")).toMatchObject({
    text: "",
    head: undefined,
    incarnation: undefined,
    isYoung: false,
  });
});

test("a client that comes later goes by the date, which on a quorum each vote must pass too", () => {
  expect(watching(QUORUM).see(9_999).incarnation?.isOld).toBe(false);
  expect(watching(QUORUM).see(10_000).incarnation).toMatchObject({ name: "one", isOld: undefined });
});

test("a client that has seen it young also waits by its own clock, and for the server's", () => {
  const { see } = watching(QUORUM);
  see(4_000);
  expect(see(5_000, headOf(), 60_000)).toMatchObject({
    quarantine: { endsAt: 10_007 },
    movedDateUs: undefined,
  });
  expect(see(10_000, headOf(), -500).quarantine?.endsAt).toBe(10_507);
  expect(see(10_000).isYoung).toBe(false);
  expect(see(10_000, headOf(), -500).isYoung).toBe(true);
});

test("a lower date counts, and a higher one doesn't postpone what the client has seen", () => {
  const { see } = watching(QUORUM);
  see(1_000);
  expect(see(1_000, headOf({ dateUs: at(-2_000) })).quarantine?.endsAt).toBe(8_007);
  expect(see(5_000, headOf({ dateUs: at(60_000) }), 57_000).quarantine?.endsAt).toBe(13_007);
  expect(see(11_000, headOf({ dateUs: at(60_000) }), 99_000).isYoung).toBe(false);
});

test("each incarnation has its own quarantine", () => {
  const { see } = watching();
  see(20_000);
  expect(see(20_000, headOf({ name: "two", isUsed: true, dateUs: at(20_000) })).isYoung).toBe(true);
  expect(see(21_000, headOf({ name: "three", dateUs: at(20_000) }), 5_000).quarantine?.endsAt).toBe(30_007);
});

test("a declared server is old, and so is every one without a guard", () => {
  const { see } = watching();
  expect(see(0, headOf({ dateUs: 0 }), -1.8e12).isYoung).toBe(false);
  expect(watching({ ...LONE, isGuarded: false }).see(0)).toMatchObject({
    isYoung: false,
    movedDateUs: undefined,
  });
});

test("C9: a longer horizon lengthens the quarantine, unless a lone server has served it and is in use", () => {
  const horizon = { ms: 10_000 };
  const { see } = watching(LONE, horizon);
  see(10_000);
  horizon.ms = 30_000;
  expect(see(10_000).quarantine).toMatchObject({ endsAt: 30_007, longerMs: 30_000 });
  expect(see(10_000, headOf({ isUsed: true })).isYoung).toBe(false);
});

test("C8: a jump that the client has seen shortens no quarantine, and moves the date once it exceeds 500 ms and the drift", () => {
  expect(watching().see(1_000, headOf(), 60_000)).toMatchObject({
    quarantine: { endsAt: 10_007 },
    movedDateUs: at(60_000),
  });
  expect([639, 640].map((aheadMs) => watching().see(1_000, headOf(), aheadMs).movedDateUs)).toEqual([
    undefined,
    at(640),
  ]);
  expect(watching().see(1_000, headOf({ isUsed: true }), 60_000).movedDateUs).toBeUndefined();
  const { see } = watching();
  see(1_000, headOf(), -300);
  expect(see(2_000).quarantine?.endsAt).toBe(10_307);
});

test("a step back after the quarantine moves the date along", () => {
  const { see } = watching();
  see(10_000);
  expect(see(11_000, headOf(), -60_000)).toMatchObject({ isYoung: false, movedDateUs: at(-59_000) });
  expect(see(11_000, "").movedDateUs).toBeUndefined();
});

test.each([
  [{}, false],
  [{ isUsed: true }, true],
  [{ past: "data-loss" }, true],
])("the head %j shows use: %s", (head, isUse) => {
  const { see } = watching();
  see(0, headOf(head));
  expect(see(0, headOf({ name: "two" })).hasSeenUse).toBe(isUse);
});

test("C12: a mark that falls within an incarnation shows an older table", () => {
  const { see, table } = watching();
  const isOlder = (mark: number) => (table.seeMark(mark), table.isRolledBack);
  expect(table.isRolledBack).toBe(false);
  see(0);
  expect([0, 9, 9, 8, 10].map(isOlder)).toEqual([false, false, false, true, true]);
  see(0, headOf({ name: "two" }));
  expect(isOlder(0)).toBe(false);
});

test("C12: so does one of the last eight incarnations", () => {
  const returns = (name: string) => {
    const { see } = watching();
    for (const each of "abcdefghij") see(0, headOf({ name: each }));
    return see(0, headOf({ name })).isRolledBack;
  };
  expect("abiz".split("").map(returns)).toEqual([false, true, true, false]);
});

test("C12: a return from another slot's table is no rollback", () => {
  const { see, table } = watching();
  see(0);
  see(0, headOf({ name: "two" }));
  table.forgetNames();
  expect(see(0).isRolledBack).toBe(false);
});

describe("M2: a successor", () => {
  const namesOf = (dates: Record<string, number>) =>
    Object.fromEntries(Object.entries(dates).map(([key, us]) => [digestOf(key), us]));
  const named = (dates: Record<string, number>, head = {}) =>
    `${headOf(head)}|${JSON.stringify(namesOf(dates))}`;

  function succeeding(succession = {}, ...given: Parameters<typeof watching>) {
    const all = watching(...given);
    all.table.succession = {
      key: "a",
      epoch: 0,
      needsOwnDate: false,
      hasPredecessor: true,
      handOverMs: 2_000,
      contestMs: 2_000,
      ...succession,
    };
    return all;
  }

  test("waits longer, from the date of this client's name for it", () => {
    const { see } = succeeding();
    const head = named({ a: at(1_000), b: at(-60_000) }, { dateUs: at(-60_000) });
    expect(see(1_500, head)).toMatchObject({
      head: { dateUs: at(1_000) },
      incarnation: { name: "one", dateUs: at(3_000), contestedUntil: 3_009 },
      quarantine: { cause: "new", endsAt: 13_007, longerMs: undefined },
    });
    expect(see(12_999, head).isYoung).toBe(true);
    expect(see(13_000, head).incarnation).toMatchObject({ isOld: true, contestedUntil: undefined });
  });

  test("M3: only a successor is contested", () => {
    expect(watching().see(0).incarnation).toMatchObject({ dateUs: at(0), contestedUntil: undefined });
  });

  test("C9: names a longer horizon without its own extra time", () => {
    const { see } = succeeding({}, LONE, { ms: 11_000 });
    expect(see(0, named({ a: at(0) })).quarantine).toMatchObject({ endsAt: 13_007, longerMs: 11_000 });
  });

  test.each([
    [{}, at(-60_000), Infinity, true],
    [{}, 0, 0, false],
    [{ needsOwnDate: true }, 0, Infinity, true],
    [{ key: undefined }, at(-11_999), at(-11_999), true],
  ])(
    "with %j, in a table of the date %d without its name, has the date %d",
    (succession, dateUs, is, isYoung) => {
      const table = succeeding(succession).see(0, headOf({ dateUs }));
      expect([table.head?.dateUs, table.isYoung]).toEqual([is, isYoung]);
    },
  );

  test.each([
    [true, { isUsed: true }, "new-name"],
    [true, { dateUs: 0 }, "new-name"],
    [true, {}, "new"],
    [false, { isUsed: true }, "new"],
  ])(
    "that needs its own date (%s) in a head with %j waits with the cause %s",
    (needsOwnDate, head, cause) => {
      const { see } = succeeding({ needsOwnDate, hasPredecessor: false, handOverMs: 0 });
      expect(see(0, named({ a: at(0) }, head)).quarantine).toMatchObject({ cause, endsAt: 10_007 });
    },
  );

  test.each([
    [at(-2), at(-2), true],
    [at(-2), 0, true],
    [at(-1), 0, false],
    [at(-2), at(-1), false],
  ])(
    "C12: that began at %d, with the date %d, is from before the name led elsewhere: %s",
    (began, dateUs, is) => {
      const { see } = succeeding({ elsewhereUs: at(-1) });
      expect(see(0, named({ a: dateUs }, { name: `one@${began}+0` })).isRolledBack).toBe(is);
    },
  );

  test("that init has declared has no extra time, and keeps its stamps", () => {
    const table = succeeding({ epoch: 1 }).see(0, named({ a: 0 }));
    expect(table.incarnation).toMatchObject({ name: "one", dateUs: 0, isOld: true });
  });

  test("begins again at each epoch, which no stamp outlives", () => {
    const { see, table } = succeeding({ epoch: 1 });
    const head = named({ a: at(0), b: at(20_000) }, { isUsed: true });
    expect(see(20_000, head).incarnation).toMatchObject({ name: "one 1", isOld: true });
    expect(succeeding({ epoch: 1 }).see(0, head).quarantine?.cause).toBe("failover");
    table.succession = {
      key: "b",
      epoch: 2,
      needsOwnDate: true,
      hasPredecessor: true,
      handOverMs: 2_000,
      contestMs: 2_000,
    };
    expect(see(20_000, head)).toMatchObject({
      incarnation: { name: "one 2", isOld: false },
      quarantine: { cause: "failover", endsAt: 32_007 },
    });
    expect(see(20_000, named({ b: at(20_000) }, { past: "eviction" })).quarantine?.cause).toBe("eviction");
  });

  test("is dated under its name, which only lowers the incarnation's date", () => {
    const table = succeeding().see(0, named({ b: 7 }, { dateUs: 7 }));
    expect([9, 5, 0].map((us) => table.dated(us)).map((head) => [head?.dateUs, head?.names])).toEqual([
      [7, namesOf({ b: 7, a: 9 })],
      [5, namesOf({ b: 7, a: 5 })],
      [0, namesOf({ b: 0, a: 0 })],
    ]);
  });

  test("and any other server by the incarnation's date, while init dates all names", () => {
    const { see, table } = watching();
    expect(table.dated(9)).toBeUndefined();
    see(0, named({ b: 7 }, { dateUs: 7 }));
    expect([9, 0].map((us) => table.dated(us)).map((head) => [head?.dateUs, head?.names])).toEqual([
      [9, namesOf({ b: 7 })],
      [0, namesOf({ b: 0 })],
    ]);
  });

  test("keeps the last 64 names", () => {
    const keys = Array.from({ length: 64 }, (_, index) => `name${index}`);
    const datesOf = (some: string[]) => Object.fromEntries(some.map((key) => [key, 7]));
    const table = succeeding().see(0, named(datesOf(keys)));
    expect(table.dated(7)?.names).toEqual(namesOf(datesOf([...keys.slice(1), "a"])));
  });

  const UNSEEN = { hasPredecessor: false, handOverMs: 0, contestMs: 1 };

  test("without a sign of a predecessor needs a date for its name only until it is used", () => {
    const dateOf = (head: object) => succeeding(UNSEEN).see(0, headOf(head)).head?.dateUs;
    expect([{ dateUs: 1 }, { dateUs: 1, isUsed: true }, { dateUs: 0 }].map(dateOf)).toEqual([Infinity, 1, 0]);
    expect(succeeding().see(0, headOf({ isUsed: true })).head?.dateUs).toBe(Infinity);
  });

  test("M3: without such a sign is still contested, and waits no longer", () => {
    expect(succeeding(UNSEEN).see(0, named({ a: at(0) }))).toMatchObject({
      incarnation: { contestedUntil: 10 },
      quarantine: { endsAt: 10_007 },
    });
  });

  test("without such a sign serves no second quarantine when its route turns out to be fixed", () => {
    const { see, table } = succeeding(UNSEEN);
    see(10_000, named({ a: at(0) }));
    table.succession = undefined;
    expect(see(10_000, named({ a: at(0) }), -5_000).isYoung).toBe(false);
  });
});

test("the client's own wait begins again for another incarnation of the same date", () => {
  const { see } = watching(QUORUM);
  see(20_000);
  see(20_000, headOf({ name: "two" }), -15_000);
  expect(see(21_000, headOf({ name: "two" })).quarantine?.endsAt).toBe(25_007);
});
