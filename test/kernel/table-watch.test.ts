/** C3, C8 and C12: what one client makes of the heads and marks that it reads. */
import { expect, test } from "vitest";

import { Reckoning } from "../../src/clock/reckoning.ts";
import { TableWatch } from "../../src/single/table-watch.ts";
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
    { steadyNow: () => now, coarseNow: () => now + 7 },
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
    quarantine: { past: "new", endsAt: 10_007, longerMs: undefined },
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

test("C8: a jump that the client has seen shortens no quarantine, and moves the date once it exceeds 500 ms", () => {
  expect(watching().see(1_000, headOf(), 60_000)).toMatchObject({
    quarantine: { endsAt: 10_007 },
    movedDateUs: at(60_000),
  });
  expect([500, 501].map((aheadMs) => watching().see(1_000, headOf(), aheadMs).movedDateUs)).toEqual([
    undefined,
    at(501),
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
