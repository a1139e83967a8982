/** The next step of a call, by its state and an event. */
import { describe, expect, test } from "vitest";

import {
  type CallEvent,
  type CallFacts,
  type CallState,
  type CallTerms,
  NEW_CALL,
  nextStep,
  type Step,
  type Wait,
} from "../../../src/acquire/call-step.ts";
import { NO_CLAIM, type QueueFacts } from "../../../src/acquire/claim.ts";
import { OptionRangeError } from "../../../src/errors.ts";
import type { RetryState } from "../../../src/options/retry-strategies.ts";
import type { Denial, RefusalKind } from "../../../src/quorum/contract.ts";

type Said = Partial<Denial>;

function denied(why: RefusalKind, said: Said = {}): Denial {
  const usual = { heldNodeKeys: [], freeInMs: undefined, isLasting: false, roundTripMs: 1, ahead: undefined };
  return { kind: "denied", why, showsHolder: why === "held", reports: () => [], ...usual, ...said };
}

/** Terms and facts, and what the call has been through: `failures` counts the present denial too. */
type Situation = Partial<CallTerms & CallFacts> & {
  readonly place?: QueueFacts["place"];
  readonly failures?: number;
  readonly claims?: boolean;
};

const TERMS: CallTerms = {
  isSingleTry: false,
  patienceMs: 2_500,
  contactMs: 4_000,
  followsQuietTime: false,
  retry: undefined,
};
const FACTS = {
  now: 0,
  start: 0,
  patientUntil: undefined,
  deadline: Infinity,
  isCancelled: false,
  outlook: "votes",
  paceMs: 0,
  chance: 0.5,
} as const;
const ONCE = { isSingleTry: true, deadline: 0 };

function advance(state: CallState, event: CallEvent, situation: Situation = {}) {
  const queue = situation.place && { place: situation.place, calls: 1 };
  return nextStep(state, event, { ...TERMS, ...situation }, { ...FACTS, queue, ...situation });
}

function stateAfter(denial: Denial, situation: Situation = {}) {
  const { failures = 1, claims = false } = situation;
  const state: CallState = {
    ...NEW_CALL,
    ...(failures > 1 && { attempts: failures - 1, failures: failures - 1, last: denial, reported: denial }),
    step: { do: "send", breaksTie: false, isNotified: false, withinMs: Infinity },
    claim: claims ? { ...NO_CLAIM, ms: 50, lostRaces: 2, slowestMs: 10 } : NO_CLAIM,
  };
  return advance(state, { type: "denied", denial, tookMs: 1 }, situation);
}

const stepAfter = (denial: Denial, more?: Situation): Step => stateAfter(denial, more).step;
const wait = (on: Wait["on"], afterMs: number, notBeforeMs = 0): Step => ({
  do: "wait",
  on,
  afterMs,
  notBeforeMs,
});
const [HELD, UNDECIDED] = [
  { do: "settle", answer: "held" },
  { do: "settle", answer: "undecided" },
] as const;

/** A call with a place in the queue has asked for one. Undefined if it settles. */
function delayMs(denial: Denial, more: Situation): number | undefined {
  const step = stepAfter(denial, { ...(denial.ahead !== undefined && { place: "asked" }), ...more });
  return step.do === "wait" ? step.afterMs : undefined;
}

const [held, queued, split, out] = [
  denied("held"),
  denied("held", { ahead: 0 }),
  denied("split"),
  denied("unreachable"),
];
const silent = denied("unreachable", { hindrance: "silence", isSilent: true });
const cutOff = denied("unreachable", { hindrance: "passing" });
const reserved = denied("held", { showsHolder: false });

describe("a single try (C10, L10)", () => {
  test.each<[string, Denial, Situation, Step]>([
    ["says held if a quorum names one holder", held, {}, HELD],
    ["repeats a split vote", split, {}, wait("timer", 1)],
    ["repeats a fifth split vote", split, { failures: 5 }, wait("timer", 16)],
    [
      "pauses for 250 ms at most, however distant",
      { ...split, roundTripMs: 100 },
      { failures: 5, chance: 1 },
      wait("timer", 250),
    ],
    ["gives a reservation a round trip to become a lock", reserved, {}, wait("timer", 2)],
    ["repeats a grant that came too late", denied("slow"), {}, wait("timer", 1)],
    ["doesn't repeat the fourth in a row", denied("slow"), { failures: 4 }, UNDECIDED],
    ["obeys the rate limit", split, { paceMs: 20 }, wait("timer", 20, 20)],
    ["ignores the retry strategy", split, { failures: 13, retry: () => undefined }, wait("timer", 32)],
    ["asks silent nodes again", silent, { patientUntil: 900 }, wait("timer", 10)],
    ["doesn't if it has no patience", silent, { patientUntil: 0 }, UNDECIDED],
    ["asks again if its connection ended", cutOff, { patientUntil: 0 }, wait("timer", 10)],
    ["waits for a new connection", out, { outlook: "recovering", patientUntil: 0 }, wait("reconnect", 4_000)],
    ["waits in a young outage", out, { outlook: "away", patientUntil: 9_000 }, wait("quorum", 7_500)],
    ["waits in a quarantine", out, { outlook: "quarantined", patientUntil: 9_000 }, wait("quorum", 7_500)],
    [
      "asks a last time before its patience ends",
      out,
      { outlook: "away", patientUntil: 70 },
      wait("quorum", 66),
    ],
    ["fails at once in a long outage", silent, { outlook: "out", patientUntil: -1 }, UNDECIDED],
    ["is repeated anew after a pause", split, { start: 9_000, now: 9_001 }, wait("timer", 1)],
    ["fails at once if the nodes would refuse again", out, {}, UNDECIDED],
    ["fails at once if the nodes need an operator", { ...cutOff, isLasting: true }, {}, UNDECIDED],
    ["isn't repeated without room for a round trip", split, { patienceMs: 1 }, UNDECIDED],
    ["ends when it is cancelled", split, { isCancelled: true }, UNDECIDED],
  ])("%s", (_, denial, more, step) => {
    expect(stepAfter(denial, { ...ONCE, ...more })).toEqual(step);
  });

  /** Each attempt is drawn by node: a rival's letter, `+` for a grant, `-` for silence, `.` for a node that is down. */
  function answerAfter(attempts: Record<number, string>) {
    let state = NEW_CALL;
    for (const [at, picture] of Object.entries(attempts)) {
      const nodesWith = (letter: string) => [0, 1, 2].filter((node) => picture[node] === letter);
      const rivals = picture.match(/[a-z]/g) ?? [];
      const split = {
        rivals,
        oldestMs: 0,
        granted: nodesWith("+"),
        silent: nodesWith("-"),
        isShutOut: !picture.includes("+"),
      };
      const probed = denied("held", { showsHolder: false, isLostTiebreak: true });
      const denial = { PROBE: probed, "---": silent }[picture] ?? denied("split", { split });
      state = advance(state, { type: "denied", denial, tookMs: 1 }, { ...ONCE, now: Number(at) });
    }
    return state.step?.do === "settle" ? state.step.answer : "goes on";
  }

  test.each<[string, Record<number, string>, string]>([
    ["one value stays for 251 ms", { 0: "a+.", 9: "a+.", 251: "a+." }, "held"],
    ["it stays beside a hung node", { 0: "a+-", 9: "a+-", 251: "a+-" }, "held"],
    ["it stays beside changing rivals", { 0: "ab+", 9: "ac+", 251: "a+." }, "held"],
    ["it stays while the call loses a tiebreak", { 0: "a+.", 9: "a+.", 99: "PROBE", 251: "a+." }, "held"],
    ["it has stayed for 250 ms", { 0: "a+.", 9: "a+.", 250: "a+." }, "goes on"],
    ["it was seen only twice", { 0: "a+.", 900: "a+." }, "goes on"],
    ["all nodes stalled in between", { 0: "a+.", 9: "a+.", 250: "---", 300: "a+." }, "goes on"],
    ["the release of its own vote is late", { 0: "a+b", 9: "a-+", 99: "a-+", 300: "a-+" }, "goes on"],
    ["the values change", { 0: "a+.", 200: "b+.", 400: "c+.", 600: "a+." }, "goes on"],
    ["they change for all its patience", { 9_000: "a+.", 11_400: "b+.", 11_500: "c+." }, "undecided"],
    ["they change for less", { 9_000: "a+.", 11_400: "b+." }, "goes on"],
    ["no node is free, twice with other values", { 0: "abc", 9: "d+e", 20: "fgh" }, "held"],
    ["no node is free, but one value is the same", { 0: "abc", 9: "aef" }, "goes on"],
    ["a value was seen twice, and its patience ends", { 0: "a+.", 2_490: "b+.", 2_500: "b+." }, "held"],
    ["no node was free once, and its patience ends", { 0: "abc", 2_500: "d+e" }, "held"],
  ])("without a value on a quorum, if %s", (_, attempts, answer) => {
    expect(answerAfter(attempts)).toBe(answer);
  });
});

describe("a call that may wait", () => {
  const claiming = { place: "asked", claims: true, failures: 5 } as const;

  test.each<[string, Denial, Situation, Step]>([
    ["polls if there are no notices", held, {}, wait("timer", 37.5)],
    ["asks at once if that joins the queue", held, { place: "can join" }, wait("notice", 0)],
    [
      "asks no sooner than the rate limit allows",
      held,
      { place: "can join", paceMs: 40 },
      wait("notice", 40, 40),
    ],
    ["waits for a notice or 500 ms while queued", queued, { place: "asked" }, wait("notice", 500)],
    ["does the same if the queue is full", held, { place: "asked" }, wait("notice", 500)],
    ["waits for 5 minutes while its place is watched", queued, { place: "watched" }, wait("notice", 300_000)],
    ["asks within a round trip if its claim is first (Q9)", split, claiming, wait("notice", 0.5)],
    [
      "gives the first waiter its turn if it is not (Q9)",
      { ...split, ahead: 3 },
      claiming,
      wait("notice", 30),
    ],
    ["asks four round trips before the deadline", held, { deadline: 10 }, wait("timer", 6)],
    [
      "leaves half its time if its first reply was late",
      { ...held, roundTripMs: 220 },
      { deadline: 780 },
      wait("timer", 390),
    ],
    ["waits for a quorum during an outage", out, { outlook: "out" }, wait("quorum", 7_500)],
    [
      "follows the retry strategy during an outage",
      out,
      { outlook: "out", retry: () => 7 },
      wait("timer", 7),
    ],
    ["follows it behind another library's lock", held, { place: "asked", retry: () => 7 }, wait("notice", 7)],
    ["settles if the strategy gives up", held, { retry: () => undefined }, HELD],
    ["settles if the nodes need an operator", { ...out, isLasting: true }, {}, UNDECIDED],
    [
      "waits for a new connection past its deadline after a quiet time",
      out,
      { deadline: 0, followsQuietTime: true, outlook: "recovering" },
      wait("reconnect", 4_000),
    ],
    [
      "does so only once",
      out,
      {
        deadline: 0,
        followsQuietTime: true,
        outlook: "recovering",
        failures: 2,
      },
      UNDECIDED,
    ],
  ])("%s", (_, denial, more, step) => {
    expect(stepAfter(denial, more)).toEqual(step);
  });

  test("asks at once when it has earned its claim, so that the nodes store it (Q9)", () => {
    const lose = (state: CallState, blocker: string) => {
      const notified = advance(state, { type: "woke", freed: ["k"] });
      return advance(
        notified,
        { type: "denied", denial: { ...queued, blocker }, tookMs: 1 },
        { place: "asked" },
      );
    };
    const first = lose(stateAfter(queued), "a");
    const second = lose(first, "b");
    expect([first, second, lose(second, "c")].map(({ step }) => step)).toEqual(
      [500, 0, 500].map((ms) => wait("notice", ms)),
    );
  });

  const send = (withinMs: number, more = {}) => ({
    do: "send",
    breaksTie: false,
    isNotified: false,
    withinMs,
    ...more,
  });

  test.each<[string, Denial, Situation & { freed?: string[] }, object]>([
    ["says held", queued, {}, HELD],
    ["doesn't know after a split vote", split, {}, UNDECIDED],
    ["doesn't know after a reservation", reserved, {}, UNDECIDED],
    ["asks if it was notified", queued, { now: 1, freed: ["k"] }, send(3, { isNotified: true })],
    ["asks if a quarantine has moved the deadline", queued, { deadline: 100 }, send(96)],
  ])("with no room for another attempt, waits out its deadline and %s", (_, denial, more, step) => {
    const state = stateAfter(denial, { place: "asked", deadline: 4, failures: 2 });
    expect(state.step).toMatchObject({ do: "wait", afterMs: 4 });
    const event = { type: "woke", freed: more.freed ?? [] } as const;
    expect(advance(state, event, { now: 4, deadline: 4, ...more }).step).toEqual(step);
  });

  test("with no room for another attempt, doesn't end when its subscription is ready", () => {
    const state = stateAfter(queued, { place: "asked", deadline: 4, failures: 2 });
    expect(advance(state, { type: "woke", freed: [] }, { now: 1, deadline: 4 }).step).toEqual(
      wait("timer", 3),
    );
  });

  test.each<[RefusalKind, string]>([
    ["split", "held"],
    ["stale", "held"],
    ["slow", "undecided"],
    ["unreachable", "undecided"],
  ])("that has seen a holder, and then a '%s' denial, ends as %s", (why, answer) => {
    const state = advance(stateAfter(held), { type: "denied", denial: denied(why), tookMs: 1 });
    expect(advance(state, { type: "overdue" }).step).toEqual({ do: "settle", answer });
  });

  test.each<[RefusalKind, Situation, boolean]>([
    ["split", {}, true],
    ["stale", {}, true],
    ["split", { failures: 8 }, false],
    ["split", claiming, false],
    ["held", {}, false],
    ["unreachable", {}, false],
  ])("after a '%s' denial with %j, probes first: %s (C7)", (why, more, breaksTie) => {
    const state = advance(stateAfter(denied(why), more), { type: "woke", freed: [] }, more);
    expect(state.step).toMatchObject({ do: "send", breaksTie });
  });

  test("holds back for a notified waiter, at most until its deadline, and then makes its first attempt (Q6)", () => {
    const state = advance(NEW_CALL, { type: "began", holdBackMs: 30 }, { deadline: 20 });
    expect(state.step).toEqual(wait("timer", 20));
    expect(advance(state, { type: "woke", freed: [] }, { now: 20, deadline: 20 }).step).toEqual(
      send(Infinity),
    );
  });

  test.each<[RefusalKind, number, boolean, string]>([
    ["held", 1, true, "another client has the key"],
    ["split", 1, false, "contenders blocked each other"],
    ["split", 12, false, "twelve still count as contention"],
    ["split", 13, true, "thirteen suggest that another client left votes behind"],
    ["stale", 12, false, "the next proposal is larger"],
    ["stale", 13, true, "larger proposals do not help"],
    ["slow", 13, true, "thirteen slow grants count too"],
    ["unreachable", 1, false, "no holder is known"],
    ["unreachable", 100, false, "the count doesn't matter in an outage"],
  ])("after a '%s' denial, %d in a row, waits for a notice: %s (%s)", (why, failures, waits) => {
    const step = stepAfter(denied(why), { failures, place: "not listening" });
    expect(step).toMatchObject({ on: waits ? "notice" : "timer" });
  });
});

describe("retry delay for a held key without release notices", () => {
  test.each<[string, number | undefined, number, number]>([
    ["1 ms after it expires, regardless of jitter", 5, 0.9, 6],
    ["after 1 ms if it expires now", 0, 0.9, 1],
    ["after 25 ms with the least jitter", 1_000, 0, 25],
    ["after 50 ms with the most jitter", 1_000, 1, 50],
    ["after 25 to 50 ms if its expiry is unknown", undefined, 0.5, 37.5],
  ])("without release notices, retries a held key %s", (_, freeInMs, chance, expected) => {
    expect(delayMs(denied("held", { freeInMs }), { chance })).toBe(expected);
  });
});

describe("retry delay for a queued waiter", () => {
  test.each<[string, Said, number, number]>([
    [
      "the first waiter retries 1 ms after the lock expires",
      { freeInMs: 5, ahead: 0, roundTripMs: 2 },
      0.5,
      6,
    ],
    [
      "the second waiter retries four round trips after the first",
      { freeInMs: 5, ahead: 1, roundTripMs: 2 },
      0.5,
      5 + 1 + 1 * 4 * 2,
    ],
    [
      "the fourth waiter retries twelve round trips after the first",
      { freeInMs: 5, ahead: 3, roundTripMs: 2 },
      0.5,
      5 + 1 + 3 * 4 * 2,
    ],
    [
      "waiters are staggered by round trips of at least 0.2 ms",
      { freeInMs: 5, ahead: 5, roundTripMs: 0.001 },
      0.5,
      5 + 1 + 5 * 4 * 0.2,
    ],
    [
      "a waiter polls after 500 ms even if the lock expires much later",
      { freeInMs: 60_000, ahead: 0 },
      0.5,
      500,
    ],
    ["a waiter polls a long lock after 250 ms with the least jitter", { freeInMs: 60_000, ahead: 0 }, 0, 250],
    ["a waiter still polls if the expiry is unknown", { freeInMs: undefined, ahead: 0 }, 0.5, 500],
  ])("%s", (_, said, chance, expected) => {
    expect(delayMs(denied("held", said), { chance })).toBeCloseTo(expected, 9);
  });

  test("the loser of a tiebreak retries after 16 round trips, since a failing winner sends no notice", () => {
    const at = (roundTripMs: number) =>
      delayMs(denied("held", { ahead: 0, roundTripMs, isLostTiebreak: true }), { chance: 0.5 });
    expect(at(1)).toBe(20);
    expect(at(2)).toBe(32);
    expect(at(100)).toBe(500);
  });

  test("a waiter further back in the queue polls later, up to 2 s", () => {
    const at = (ahead: number) =>
      delayMs(denied("held", { ahead, isLostTiebreak: true }), {
        chance: 0.5,
      });
    expect(at(2)).toBe(20);
    expect(at(10)).toBe(100);
    expect(at(500)).toBe(2_000);
  });

  test("a queued waiter ignores the custom retry strategy", () => {
    const retry = () => 7;
    expect(delayMs(denied("held", { freeInMs: 5, ahead: 0 }), { retry })).toBe(6);
  });
});

describe("random backoff after a split vote", () => {
  test.each<[string, RefusalKind, number, number, number]>([
    ["two round trips after the first split vote", "split", 1, 1, 2],
    ["four round trips after the second split vote", "split", 2, 1, 4],
    ["64 round trips after the sixth split vote", "split", 6, 1, 64],
    ["64 round trips after further split votes", "split", 12, 1, 64],
    ["four round trips after the second stale fence", "stale", 2, 1, 4],
    ["four round trips after the second late grant", "slow", 2, 1, 4],
    ["0.4 ms if round trips take less than 0.2 ms", "split", 1, 0.001, 2 * 0.2],
  ])("backs off for up to %s", (_, why, failures, roundTripMs, mostMs) => {
    const denial = denied(why, { roundTripMs });
    const at = (chance: number) => delayMs(denial, { failures, chance });
    expect(at(0)).toBe(0);
    expect(at(0.5)).toBeCloseTo(mostMs / 2, 9);
    expect(at(1)).toBeCloseTo(mostMs, 9);
  });

  test("treats thirteen split votes in a row as a held key", () => {
    expect(delayMs(denied("split", { freeInMs: 5 }), { failures: 13 })).toBe(6);
  });

  test("ignores the custom retry strategy after a split vote", () => {
    const retry = () => 7;
    expect(delayMs(denied("split"), { chance: 1, retry })).toBe(2);
  });
});

test.each<[number, number]>([
  [1, 20],
  [2, 40],
  [3, 80],
  [4, 160],
  [5, 250],
  [50, 250],
])("after failure %d to reach a quorum, backs off for up to %d ms", (failures, mostMs) => {
  const at = (chance: number) => delayMs(denied("unreachable"), { failures, chance });
  expect([at(0), at(0.5), at(1)]).toEqual([0, mostMs / 2, mostMs]);
});

describe("custom retry strategy", () => {
  test.each<[string, Denial, number, RetryState]>([
    ["when another client holds the key", denied("held"), 3, { failures: 3, why: "held", chance: 0.25 }],
    ["after too many split votes", denied("split"), 13, { failures: 13, why: "held", chance: 0.25 }],
    ["when no quorum can vote", denied("unreachable"), 2, { failures: 2, why: "unreachable", chance: 0.25 }],
  ])("asks the custom retry strategy %s", (_, denial, failures, expected) => {
    const heard: RetryState[] = [];
    const retry = (state: RetryState) => (heard.push(state), 7);
    expect(delayMs(denial, { failures, chance: 0.25, retry })).toBe(7);
    expect(heard).toEqual([expected]);
  });

  test.each<[string, number | undefined]>([
    ["undefined gives up", undefined],
    ["0 retries immediately", 0],
    ["Infinity waits until the deadline", Infinity],
  ])("a retry strategy that returns %s", (_, delay) => {
    expect(delayMs(denied("held"), { retry: () => delay })).toBe(delay);
  });

  test.each([-1, -0.001, Number.NaN, -Infinity, "7 ms" as unknown as number])(
    "rejects %s as a retry delay",
    (delay) => {
      expect(() => delayMs(denied("held"), { retry: () => delay })).toThrow(OptionRangeError);
    },
  );
});

describe("polling before release notices are available", () => {
  test.each([
    ["polls every 25 to 50 ms", 1, 0, 25],
    ["polls every 25 to 50 ms", 1, 0.99, 50],
    ["polls less often if replies are slow", 100, 0, 800],
    ["polls less often if replies are slow", 100, 0.99, 1_592],
  ])("a waiter without notices %s (round trip %d ms, jitter %d)", (_, roundTripMs, chance, expected) => {
    expect(delayMs(denied("held", { roundTripMs }), { chance })).toBeCloseTo(expected, -1);
  });

  test("a polling waiter retries as soon as the lock expires, even if replies are slow", () => {
    expect(delayMs(denied("held", { roundTripMs: 100, freeInMs: 20 }), {})).toBe(21);
  });
});
