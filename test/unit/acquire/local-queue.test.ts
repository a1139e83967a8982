/** Calls of one process with overlapping keys: order of arrival, overtaking, and no starvation. */
import { setMaxListeners } from "node:events";

import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { LocalQueue, PASS_HOLDER_MS, type Turn } from "../../../src/acquire/local-queue.ts";
import { addTo, removeFrom } from "../../../src/acquire/rows.ts";
import { Ticket } from "../../../src/acquire/ticket.ts";
import { OpenCalls } from "../../../src/clock/open-calls.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { Gate } from "../../harness/gate.ts";

const CLOSING = new AbortController().signal;
setMaxListeners(0, CLOSING);

/** A ticket in its queue. */
class Call extends Ticket {
  readonly #queue: LocalQueue<Call>;

  constructor(queue: LocalQueue<Call>, keys: readonly string[], sharedKeys?: readonly string[]) {
    super(keys, sharedKeys);
    this.#queue = queue;
    queue.join(this);
  }

  turn(): Promise<Turn> {
    return this.#queue.turn(this, { deadline: () => Infinity, signal: undefined, closing: CLOSING });
  }

  after(): Call | undefined {
    return this.#queue.after(this);
  }

  hand(): boolean {
    return this.#queue.handLockTo(this);
  }

  hold(): void {
    this.#queue.noteLocked(this);
  }

  stuck(keys: readonly string[]): void {
    this.#queue.noteBlocked(this, keys);
  }

  leave(): void {
    this.#queue.leave(this);
  }
}

function setUp() {
  const clock = new VirtualClock(1_000);
  const queue = new LocalQueue<Call>(clock);
  const join = (...keys: string[]): Call => new Call(queue, keys);
  /** Joins and gets its lock. */
  const hold = (...keys: string[]): Call => {
    const call = join(...keys);
    expect(call.isActive).toBe(true);
    call.hold();
    return call;
  };
  return { clock, queue, join, hold };
}

describe("readers", () => {
  test("readers proceed together, but don't overtake an earlier writer", () => {
    const { queue, join } = setUp();
    const read = (...keys: string[]) => new Call(queue, keys, keys);
    const first = [read("a"), read("a"), read("a", "b")];
    expect(first.map(({ isActive }) => isActive)).toEqual([true, true, true]);
    const writer = join("a");
    const later = [read("a"), read("a")];
    expect([writer, ...later].map(({ isActive }) => isActive)).toEqual([false, false, false]);
    for (const each of first) each.leave();
    expect([writer, ...later].map(({ isActive }) => isActive)).toEqual([true, false, false]);
    writer.leave();
    expect(later.map(({ isActive }) => isActive)).toEqual([true, true]);
  });
});

describe("overtaking a blocked call", () => {
  test.each([[["a", "b"]], [["b", "a"]]])("a call for a free key overtakes a blocked call for %j", (both) => {
    const { queue, join, hold } = setUp();
    const b = hold("b");
    const ab = join(...both);
    expect(ab.isActive).toBe(false);
    const a = join("a");
    expect(a.isActive).toBe(true);
    a.hold();
    expect(join("b").isActive).toBe(false);
    expect(join("a", "c").isActive).toBe(false);
    expect(join("c").isActive).toBe(true); // Past the one before, which waits for `a`.
    a.leave();
    b.leave();
    expect(ab.isActive).toBe(true);
    expect(queue.waiting).toBe(2);
  });

  test("a call overtakes an active call once the nodes report which key blocks it", () => {
    const { join } = setUp();
    const ab = join("a", "b");
    const [early, other] = [join("a"), join("b")];
    expect([early.isActive, other.isActive]).toEqual([false, false]);
    ab.stuck(["b"]);
    expect([early.isActive, other.isActive]).toEqual([true, false]);
    ab.stuck(["a"]); // By the one that went past.
    expect(join("a").isActive).toBe(false);
  });

  test("a call doesn't overtake a call that holds its lock or isn't blocked", () => {
    const { join } = setUp();
    const ab = join("a", "b");
    ab.stuck(["b"]);
    ab.hold();
    expect(join("a").isActive).toBe(false);
    const cd = join("c", "d");
    expect(cd.isActive).toBe(true);
    expect(join("c").isActive).toBe(false);
  });

  test("blocking propagates along a chain of calls with overlapping keys", () => {
    const { join, hold } = setUp();
    const d = hold("d");
    const places = [join("c", "d"), join("b", "c"), join("a", "b")];
    // `cd` waits for `d`, so `bc` goes past it, and `ab` waits for `bc`.
    expect(places.map(({ isActive }) => isActive)).toEqual([false, true, false]);
    expect(join("a").isActive).toBe(true);
    d.leave();
    expect(places[0]?.isActive).toBe(false);
    places[1]?.leave();
    expect(places[0]?.isActive).toBe(true);
  });

  test("a handover skips a blocked call", () => {
    const { join, hold } = setUp();
    hold("b");
    const ab = join("a", "b");
    const [first, second] = [join("a"), join("a")];
    first.hold();
    expect(first.after()).toBe(second);
    expect(second.hand()).toBe(true);
    first.leave();
    expect([second.isActive, ab.isActive]).toEqual([true, false]);
  });
});

describe("an overtaken call", () => {
  test("an overtaken call goes next once only its overtakers block it", () => {
    const { clock, join, hold } = setUp();
    const b = hold("b");
    const ab = join("a", "b");
    const a = join("a");
    a.hold();
    const later = join("a");
    b.leave(); // Only `a` is in its way now.
    const other = join("b");
    expect([other.isActive, a.after(), ab.isActive]).toEqual([false, undefined, false]);
    a.leave();
    expect([ab.isActive, later.isActive, other.isActive]).toEqual([true, false, false]);
    ab.leave();
    expect([later.isActive, other.isActive]).toEqual([true, true]);
    expect(clock.pending).toBe(0);
  });

  test("an overtaken call reserves its keys for 100 ms, once per overtaking lease", async () => {
    const { clock, join, hold } = setUp();
    const b = hold("b");
    join("a", "b");
    join("a").hold();
    b.leave();
    const others = [join("b"), join("b")];
    await clock.advance(99);
    expect(others.map(({ isActive }) => isActive)).toEqual([false, false]);
    await clock.advance(1);
    expect(others.map(({ isActive }) => isActive)).toEqual([true, false]);
    others[0]?.leave(); // The same lease still blocks it, which is no further lost chance.
    expect(others[1]?.isActive).toBe(true);
    expect(clock.pending).toBe(1); // The holder's, until it is passed.
  });

  test("an overtaken call lists locally held keys last, so that the nodes report the other held keys", () => {
    const { join } = setUp();
    const ab = join("a", "b");
    expect(ab.keysInAskingOrder()).toBe(ab.nodeKeys);
    ab.stuck(["b"]);
    const a = join("a");
    a.hold();
    expect(ab.keysInAskingOrder()).toEqual(["b", "a"]);
    ab.stuck(["a"]);
    expect(ab.keysInAskingOrder()).toEqual(["b", "a"]);
    a.leave();
    expect(ab.keysInAskingOrder()).toEqual(["a", "b"]);
  });

  test("a call lists the key that it waits for first, so that it stays in that key's queue", () => {
    const abc = setUp().join("a", "b", "c");
    abc.stuck(["c"]);
    expect(abc.keysInAskingOrder()).toEqual(["c", "a", "b"]);
  });

  test("an overtaken call leaves no timer or reservation behind when it gives up", async () => {
    const { clock, queue, join, hold } = setUp();
    const b = hold("b");
    const ab = join("a", "b");
    const a = join("a");
    a.hold();
    b.leave();
    const other = join("b");
    ab.leave();
    expect(other.isActive).toBe(true);
    for (const ticket of [a, other]) ticket.leave();
    expect([clock.pending, queue.waiting, queue.isInUse("a"), queue.isInUse("b")]).toEqual([
      0,
      0,
      false,
      false,
    ]);
  });
});

interface Visit {
  readonly atMs: number;
  readonly keys: readonly string[];
  /** Those of the keys that it shares with others. */
  readonly shared?: readonly string[];
  readonly holdMs: number;
}

/** Calls that come, hold and leave. `waitedMs` of each, in the order in which they came. */
async function run(calls: readonly Visit[]): Promise<number[]> {
  const { clock, queue } = setUp();
  const began = clock.now();
  const inside = new Map<Visit, Promise<void>>();
  const holdersOf = (key: string, { shared }: Visit) =>
    [...inside].filter(
      ([other]) => other.keys.includes(key) && !(shared?.includes(key) && other.shared?.includes(key)),
    );
  const hasLongHolds = calls.some(({ holdMs }) => holdMs > PASS_HOLDER_MS);
  const waitedMs: number[] = calls.map(() => Infinity);
  calls.forEach((visit, index) =>
    clock.at(began + visit.atMs, () => {
      const call = new Call(queue, visit.keys, visit.shared);
      const came = clock.now();
      void call.turn().then(async () => {
        // The nodes refuse a call that has passed a holder, until that releases.
        const heldKey = () => call.keysInAskingOrder().find((key) => holdersOf(key, visit).length > 0);
        for (let key; (key = heldKey()) !== undefined;) {
          expect(hasLongHolds).toBe(true);
          call.stuck([key]);
          await Promise.all(holdersOf(key, visit).map(([, left]) => left));
        }
        const left = new Gate();
        inside.set(visit, left.opened);
        waitedMs[index] = clock.now() - came;
        call.hold();
        clock.at(clock.now() + visit.holdMs, () => {
          inside.delete(visit);
          call.leave();
          left.open();
        });
      });
    }),
  );
  await clock.advance(60_000);
  expect([queue.waiting, clock.pending]).toEqual([0, 0]);
  return waitedMs;
}

describe("random mixes of overlapping keys", () => {
  test("calls with random overlapping keys exclude each other, finish and leave the queue empty", async () => {
    const keys = fc.uniqueArray(fc.constantFrom("a", "b", "c", "d"), { minLength: 1, maxLength: 4 });
    const shared = fc.subarray(["a", "b", "c", "d"]);
    const call = fc.record({ atMs: fc.nat(200), keys, shared, holdMs: fc.integer({ min: 1, max: 50 }) });
    const property = fc.property(fc.array(call, { minLength: 2, maxLength: 30 }), async (calls) => {
      for (const waited of await run(calls)) expect(waited).toBeLessThan(60_000);
    });
    await fc.assert(property, { numRuns: 300 });
  });

  test.each([[["a"]], [["a", "b"]]])("a writer for %j is not starved by readers", async (keys) => {
    const readers = (key: string, offsetMs: number): Visit[] =>
      Array.from({ length: 400 }, (_, turn) => ({
        atMs: offsetMs + 20 * turn,
        keys: [key],
        shared: [key],
        holdMs: 50,
      }));
    const writer = { atMs: 500, keys, holdMs: 10 };
    const waited = await run([...readers("a", 0), ...readers("b", 5), writer]);
    expect(waited.at(-1)).toBeLessThan(1_000);
  });

  test.each([5, 50, 300, 1_500])(
    "a call for two keys is not starved by overlapping %d ms leases on either key",
    async (holdMs) => {
      const stream = (key: string, offsetMs: number) =>
        Array.from({ length: 200 }, (_, turn) => ({
          atMs: offsetMs + turn * holdMs * 0.9,
          keys: [key],
          holdMs,
        }));
      const pair = { atMs: 0.7 * holdMs, keys: ["a", "b"], holdMs };
      const calls = [...stream("a", 0), ...stream("b", 0.5 * holdMs), pair].filter(
        ({ atMs }) => atMs < 20_000,
      );
      const waited = await run(calls);
      expect(waited.at(-1)).toBeLessThan(300 + 8 * holdMs);
    },
  );

  test("a call for a free key doesn't wait behind a blocked call", async () => {
    const calls = [
      { atMs: 0, keys: ["b"], holdMs: 30_000 },
      { atMs: 1, keys: ["a", "b"], holdMs: 10 },
      ...Array.from({ length: 100 }, (_, turn) => ({ atMs: 10 + 20 * turn, keys: ["a"], holdMs: 10 })),
    ];
    const [, pair, ...singles] = await run(calls);
    expect(singles).toEqual(singles.map(() => 0));
    expect(pair).toBeCloseTo(29_999, 0);
  });
});

describe("broken invariants", () => {
  test("throws if a ticket joins the local queue twice", () => {
    const queue = new LocalQueue<Ticket>(new VirtualClock());
    const ticket = new Ticket(["a"]);
    queue.join(ticket);
    expect(() => queue.join(ticket)).toThrow("bug: a ticket joined the local queue twice");
    queue.leave(ticket);
    expect(() => queue.join(ticket)).toThrow("bug: a ticket joined the local queue twice");
  });

  test("throws when removing a ticket that isn't queued for the key", () => {
    const row = new Map<string, string[]>();
    addTo(row, "a", "first");
    addTo(row, "a", "second");
    removeFrom(row, "a", "second");
    expect(() => removeFrom(row, "a", "second")).toThrow("bug: a ticket is not in its row");
    removeFrom(row, "a", "first");
    expect(() => removeFrom(row, "a", "first")).toThrow("bug: a ticket is not in its row");
    expect(row.size).toBe(0);
  });

  test("throws if more tickets leave the queue than joined it", () => {
    const queue = new LocalQueue<Ticket>(new VirtualClock());
    const ticket = new Ticket(["a"]);
    queue.join(ticket);
    ticket.isActive = ticket.isAlone = false;
    expect(() => queue.leave(ticket)).toThrow("bug: more tickets left the queue than joined it");
  });

  test("throws if more calls end than began", async () => {
    const open = new OpenCalls();
    open.begin();
    const ended = open.allEnded();
    open.end();
    await ended;
    expect(() => open.end()).toThrow("bug: more calls ended than began");
  });
});

test("the work for one key's readers grows no faster than their number, also with a writer behind them", async () => {
  const looksFor = async (count: number) => {
    const clock = new VirtualClock();
    const queue = new LocalQueue<Ticket>(clock);
    let looks = 0;
    const readers = Array.from({ length: count }, () => new Ticket(["k"], ["k"]));
    for (const reader of readers) {
      const { sharedKeys } = reader;
      Object.defineProperties(reader, { sharedKeys: { get: () => (looks++, sharedKeys) } });
      let isPassable = false;
      Object.defineProperty(reader, "isPassable", {
        get: () => (looks++, isPassable),
        set(to: boolean) {
          isPassable = to;
        },
      });
      queue.join(reader);
      queue.noteLocked(reader);
    }
    const writer = new Ticket(["k"]);
    queue.join(writer);
    const turn = queue.turn(writer, { deadline: () => Infinity, signal: undefined, closing: CLOSING });
    await clock.advance(PASS_HOLDER_MS);
    expect(await turn).toBe("first");
    for (const ticket of [...readers, writer]) queue.leave(ticket);
    expect(queue.isInUse("k")).toBe(false);
    return looks;
  };
  expect(await looksFor(1_000)).toBeLessThan(11 * (await looksFor(100)));
});
