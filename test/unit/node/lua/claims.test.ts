/** Claims and reservations on one node (Q9). */
import { beforeEach, describe, expect, test } from "vitest";

import { waiterName } from "../../../../src/node/client-name.ts";
import { holderOf } from "../../../../src/node/holder.ts";
import type { Request, Waiter } from "../../../../src/node/lock-node.ts";
import { claimantIn, isReservation, reservationFor, scoreOf } from "../../../../src/node/format/claims.ts";
import { keySnapshotOf } from "../../../../src/node/format/lock-record.ts";
import {
  OPEN_TIME,
  OPEN_TIME_FACTOR,
  OPEN_TIME_MS_MAX,
  OPEN_TIME_SCORE,
} from "../../../../src/node/format/queue.ts";
import { IDS, LuaNode } from "../../support/lua-node.ts";
import type { ScriptTerms } from "../../../../src/node/format/terms.ts";
import { admissionOf, serverOf } from "../../support/admission.ts";

const START_US = 1_800_000_000_000_000;
const TTL_MS = 1_000;
const DAY_MS = 86_400_000;
const TERMS: ScriptTerms = {
  incarnation: `${IDS}:0`,
  clockWindowMs: 0,
  leadMs: 10_000,
  fenceTtlMs: DAY_MS,
  lingerMs: DAY_MS,
  quarantineMs: 0,
};

let node: LuaNode;
let now: number;
let notified: string[];
let unsubscribed: string[];

beforeEach(() => {
  [now, notified, unsubscribed] = [START_US, [], []];
  node = new LuaNode(serverOf(IDS), undefined, (waiter, key) => {
    if (unsubscribed.includes(waiter)) return false;
    if (key !== undefined) notified.push(waiter);
    return true;
  });
  node.admit(admissionOf(IDS), TERMS, 0);
});

function waiterOf(owner: string, agoMs: number, claimMs = 320): Waiter {
  return {
    id: waiterName(owner, "u"),
    sinceUs: scoreOf(START_US - 1_000 * agoMs, claimMs),
    leavesOthers: false,
  };
}

const [old, young] = [waiterOf("old", 20), waiterOf("young", 10)];
const READS = { shared: ["k"] };

/** Each request takes 1 µs, so that proposals grow. */
function ask(request: Request): string {
  const vote = node.apply(request, TERMS, ++now);
  return vote.kind === "refused" ? vote.reason : vote.kind;
}

const bid = (holder: string) => ({ keys: ["k"], holder, proposal: now, tauUs: now, ttlMs: TTL_MS });
const acquire = (holder: string, waiter?: Waiter, more = {}) =>
  ask({ op: "acquire", ...bid(holder), waiter, ...more });
const claim = (waiter: Waiter, more = {}) => acquire("claim", waiter, { proposal: 0, ...more });
const release = (holder: string, more = {}) =>
  ask({ op: "release", ...bid(holder), proposal: START_US, wakes: true, ...more });
const leave = ({ id }: Waiter) => ask({ op: "leave", keys: ["k"], waiter: id });
const reservedFor = (key = "k") => claimantIn(node.holders([key], now)[0] ?? "")?.id;
const pass = (ms: number) => (now += 1_000 * ms);

/** The waiters queue behind a holder, which then releases the key. */
function releaseTo(waiters: readonly Waiter[], more = {}): void {
  acquire("holder");
  for (const waiter of waiters) acquire("waits", waiter, more);
  release("holder");
}

describe("the formats", () => {
  test.each([
    [1, 32],
    [32, 32],
    [33, 64],
    [992, 992],
    [60_000, 992],
  ])("a claim of %d ms reserves a key for %d ms", (claimMs, ttlMs) => {
    const score = scoreOf(START_US + 63, claimMs);
    expect(score).toBe(START_US + ttlMs / 16);
    expect(reservationFor(old.id, score)).toEqual({ value: `old#u++${score}`, ttlMs });
    expect(reservationFor(old.id, score + 1)?.ttlMs).toBe(ttlMs);
  });

  test("a waiter without a claim gets no reservation", () => {
    expect(reservationFor(old.id, scoreOf(START_US + 63) + 1)).toBeUndefined();
  });

  test.each([holderOf("a++1", 1, "u++1"), holderOf("a", 1, "u", "b#u++1"), "a#b#u++1", "a#u++1x", "u++1"])(
    "S7: the lock %s is no reservation",
    (value) => expect([claimantIn(value), isReservation(value)]).toEqual([undefined, false]),
  );

  test.each(["old#u++1800000000000020", "old#u++", "old#u+"])("a reading shows no holder for %s", (value) => {
    expect(keySnapshotOf(value, 50, "7", START_US)).toEqual({ holder: undefined, remainingMs: 0, fence: 7 });
  });
});

describe("a release", () => {
  test("reserves the key for the first waiter, and shows no holder", () => {
    releaseTo([young, old]);
    expect(notified).toEqual([old.id]);
    expect(node.inspect(["k"], now).keys).toEqual([{ holder: undefined, remainingMs: 0, fence: START_US }]);
    expect([acquire("new"), acquire("new", undefined, READS), acquire("y", young)]).toEqual([
      "held",
      "held",
      "held",
    ]);
    expect(acquire("o", old)).toBe("granted");
  });

  test("skips a dead waiter, and reserves nothing for one without a claim", () => {
    unsubscribed.push(old.id);
    releaseTo([old, waiterOf("near", 15, 0), young]);
    expect(acquire("new")).toBe("granted");
  });

  test("waits for a hung waiter once, for as long as it claimed", () => {
    releaseTo([old]);
    pass(320);
    expect(acquire("new")).toBe("held");
    pass(1);
    expect([acquire("new"), release("new"), acquire("newer")]).toEqual(["granted", "granted", "granted"]);
  });

  test("reserves the key for the longest claim among the readers that it notifies", () => {
    const far = waiterOf("far", 15, 640);
    releaseTo([old, far, waiterOf("as far", 12, 640), young, waiterOf("near", 5, 0)], READS);
    expect([notified.length, reservedFor()]).toEqual([5, far.id]);
  });
});

describe("a reservation", () => {
  test("yields to an older waiter, and its own waiter keeps its place", () => {
    releaseTo([young]);
    expect(acquire("same time", waiterOf("zeno", 10))).toBe("held");
    expect([acquire("o", old), release("o")]).toEqual(["granted", "granted"]);
    expect(reservedFor()).toBe(young.id);
  });

  test("leaves no place in the queue for its waiter once that has the lock", () => {
    releaseTo([old]);
    expect([acquire("o", old), release("o"), acquire("new")]).toEqual(["granted", "granted", "granted"]);
  });

  test("passes to the next waiter when its own leaves, and not when another does", () => {
    releaseTo([old, young]);
    leave(waiterOf("other", 5));
    expect(reservedFor()).toBe(old.id);
    leave(old);
    expect(reservedFor()).toBe(young.id);
  });

  test("for a reader admits other readers, unless a writer waits before them (J5)", () => {
    releaseTo([old], READS);
    expect([acquire("w"), acquire("r", undefined, READS), release("r", READS)]).toEqual([
      "held",
      "granted",
      "granted",
    ]);
    expect([acquire("y", young), acquire("r2", undefined, READS)]).toEqual(["held", "held"]);
    expect(acquire("o", old, READS)).toBe("granted");
  });

  test("tells its waiter's STAY to ask (Q5)", () => {
    claim(old);
    acquire("y", young);
    const stay = ({ id }: Waiter) => ask({ op: "stay", keys: ["k"], waiter: id });
    expect([stay(old), stay(young)]).toEqual(["missing", "granted"]);
  });
});

describe("the open time (Q10)", () => {
  /** The waiter takes its turn, and releases the key after this time. */
  function takeTurn(waiter: Waiter, holdMs: number, meanwhile: readonly Waiter[] = []): void {
    const proposal = now;
    expect(acquire(waiter.id, waiter, { ttlMs: 100_000 })).toBe("granted");
    pass(holdMs);
    for (const other of meanwhile) acquire("waits", other);
    release(waiter.id, { proposal });
  }

  /** Whether a claim is overruled for exactly this time. */
  function expectOpenFor(ms: number): void {
    pass(ms - 1);
    expect([claim(young), reservedFor()]).toEqual(["stale", undefined]);
    pass(1);
    expect([claim(young), reservedFor()]).toEqual(["stale", young.id]);
  }

  test("lasts twice as long as the reserved turn before it", () => {
    releaseTo([old]);
    takeTurn(old, 100);
    const endMs = Math.floor(now / 1_000) + OPEN_TIME_FACTOR * 100;
    expect(node.scoreOf("{k}:line", OPEN_TIME, now)).toBe(OPEN_TIME_SCORE + 2 * endMs);
    expectOpenFor(200);
  });

  test("begins once all that were waiting have had their turns, and lasts twice as long as those", () => {
    releaseTo([old, young]);
    takeTurn(old, 100);
    expect(reservedFor()).toBe(young.id);
    takeTurn(young, 50);
    expectOpenFor(300);
  });

  test("begins before the turn of a waiter that came during the run, which is still notified", () => {
    const late = waiterOf("late", -1);
    releaseTo([old]);
    takeTurn(old, 100, [late]);
    expect([reservedFor(), notified.at(-1), acquire("poller")]).toEqual([undefined, late.id, "granted"]);
  });

  test("is not prolonged by the turns in it", () => {
    releaseTo([old]);
    takeTurn(old, 100);
    takeTurn(waiterOf("near", 0, 0), 150, [young]);
    expect(reservedFor()).toBeUndefined();
    expectOpenFor(50);
  });

  test("follows no turn that was not reserved", () => {
    takeTurn(old, 100, [waiterOf("near", 0, 0)]);
    expect([claim(young), reservedFor()]).toEqual(["stale", young.id]);
  });

  test("doesn't begin when a waiter passes its reservation on, and counts the turns before that", () => {
    const third = waiterOf("third", 5);
    releaseTo([old, young, third]);
    takeTurn(old, 100);
    leave(young);
    takeTurn(third, 50);
    expectOpenFor(300);
  });

  test("lasts a minute at most", () => {
    releaseTo([old]);
    takeTurn(old, 40_000);
    expectOpenFor(OPEN_TIME_MS_MAX);
  });

  test("ends if the clock is set back by more than that", () => {
    releaseTo([old]);
    takeTurn(old, 100);
    pass(200 - 60_000);
    expect([claim(young), reservedFor()]).toEqual(["stale", undefined]);
    pass(-1);
    expect([claim(young), reservedFor()]).toEqual(["stale", young.id]);
  });

  test("is not shortened by a proposal that was ahead of the node's clock", () => {
    releaseTo([old, young]);
    takeTurn(old, 100);
    acquire("y", young, { proposal: now + 50_000 });
    release("y", { proposal: now + 50_000 });
    expectOpenFor(200);
  });

  test("counts as no waiter (Q7), and leaves nothing once it is over", () => {
    releaseTo([old]);
    takeTurn(old, 100);
    acquire("next");
    const extend = () => node.apply({ op: "extend", ...bid("next") }, TERMS, ++now);
    expect(extend()).not.toHaveProperty("waiting");
    acquire("y", young);
    expect(extend()).toMatchObject({ waiting: 1 });
    leave(young);
    expect(node.scoreOf("{k}:line", OPEN_TIME, now)).toBeDefined();
    pass(200);
    release("next");
    expect([node.scoreOf("{k}:line", OPEN_TIME, now), notified]).toEqual([undefined, [old.id]]);
  });
});

describe("a refused waiter", () => {
  test("reserves a free key for its next proposal, without a notice", () => {
    expect([claim(old), acquire("new"), notified]).toEqual(["stale", "held", []]);
    expect(acquire("o", old)).toBe("granted");
  });

  test("reserves nothing without a claim, or where the server refuses writes", () => {
    claim(waiterOf("near", 5, 0));
    node.refuses = "growth";
    claim(old);
    expect(node.holders(["k"], now)).toEqual([undefined]);
  });

  test("takes a younger waiter's reservation, which that gets back afterwards", () => {
    releaseTo([young]);
    claim(old);
    expect(reservedFor()).toBe(old.id);
    leave(old);
    expect(reservedFor()).toBe(young.id);
  });

  test("passes the key to an older waiter after its own lost vote", () => {
    acquire("y", young);
    acquire("o", old);
    release("y", { wakes: false });
    claim(young);
    expect([reservedFor(), notified]).toEqual([old.id, [old.id]]);
  });

  test("claims its other keys too, unless it leaves their queues (Q4)", () => {
    const both = { keys: ["j", "k", "l"] };
    acquire("holder");
    acquire("holder of l", undefined, { keys: ["l"] });
    acquire("o", old, both);
    expect([reservedFor("j"), ...node.holders(["k", "l"], now)]).toEqual([old.id, "holder", "holder of l"]);
    acquire("o", { ...old, leavesOthers: true }, both);
    expect(reservedFor("j")).toBeUndefined();
  });

  test("N4: doesn't replace a lock that has ended, whose end counts as a fence", () => {
    acquire("crashed");
    acquire("y", young);
    pass(TTL_MS + 1);
    claim(old);
    leave(waiterOf("other", 5));
    expect(notified).toEqual([old.id]);
    expect(acquire("early", undefined, { proposal: START_US + 1_000 * TTL_MS })).toBe("stale");
  });

  test("S1: doesn't take a recorded lock for a reservation, whatever its value", () => {
    acquire(`young#u++${young.sinceUs}`);
    expect(acquire("o", old)).toBe("held");
  });
});
