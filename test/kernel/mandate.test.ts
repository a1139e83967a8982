/** M1 to M3: when a confirmation covers a request, and when a client asks for the next. */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import { Mandate, successionAfter } from "../../src/mandate/mandate.ts";
import type { Confirmation } from "../../src/redis/authority.ts";
import type { Link } from "../../src/redis/link.ts";
import { LONE } from "./table/server.ts";

const DENIED = { fault: "another server is named" };
const CHANGED = { fault: "the primary has changed" };

/** A source that gives `reply` after `takesMs`, each as it is at the question. A mandate of these terms lasts 1,830 ms. */
function named({ lastsMs = 1_830, isGuarded = true } = {}) {
  const clock = new VirtualClock();
  const link = { session: 1, isReady: true };
  const source = {
    lastsMs: lastsMs as number | undefined,
    succession: undefined,
    reachedAt: undefined as number | undefined,
    reply: {} as Confirmation,
    takesMs: 0,
    /** When it was asked, and about which process. */
    asked: [] as number[],
    about: "",
    changes: 0,
    confirm(runId: string) {
      const { reply, takesMs } = source;
      source.asked.push(clock.now());
      source.about = runId;
      return new Promise<Confirmation>((resolve) => clock.at(clock.now() + takesMs, () => resolve(reply)));
    },
  };
  const terms = { ...LONE, isGuarded };
  const mandate = new Mandate(source, link as Link, { terms, clock }, () => source.changes++);
  /** Resolves to the result, or to "open" if `ms` don't suffice for one. */
  const within = async <T>(ms: number, work: Promise<T>) => {
    await clock.advance(ms);
    return Promise.race([work, Promise.resolve("open")]);
  };
  const check = (runId = "a") => within(0, mandate.check(runId));
  const request = () => mandate.beforeRequest(Number(mandate.lastsMs));
  return { clock, link, source, mandate, within, check, request };
}

/** Confirmed at the time 0. */
async function confirmed(...given: Parameters<typeof named>) {
  const all = named(...given);
  await all.check();
  all.source.asked.length = 0;
  return all;
}

test("M2: a successor without an epoch takes the date of a declared server", () => {
  expect(successionAfter(2_000)).toMatchObject({ epoch: 0, needsOwnDate: false });
});

describe("a confirmation", () => {
  test("counts from its question, however late its reply is", async () => {
    const { clock, source, mandate, within } = named();
    source.takesMs = 300;
    await clock.advance(50);
    const checked = mandate.check("a");
    expect([await within(299, checked), mandate.covers(0), source.about]).toEqual(["open", false, "a"]);
    expect([await within(1, checked), mandate.covers(50), mandate.covers(51)]).toEqual([
      undefined,
      true,
      false,
    ]);
    expect(source.changes).toBe(0);
  });

  test("counts from the time that its source gives, and only for the slots that it names", async () => {
    const { source, mandate, check } = named();
    source.reply = { askedAt: -500, holds: (slot) => slot === 7 };
    await check();
    expect([mandate.covers(-500, 7), mandate.covers(-499, 7)]).toEqual([true, false]);
    expect([mandate.covers(-500, 8), mandate.covers(-Infinity, 8)]).toEqual([false, true]);
    expect((await confirmed()).mandate.covers(0, 8)).toBe(true);
  });

  test("ends with its session, and the next one isn't asked about before it is read", async () => {
    const { link, source, mandate, within, check } = await confirmed();
    link.session++;
    expect([mandate.covers(0), mandate.covers(-Infinity)]).toEqual([false, true]);
    expect([await within(0, mandate.obtain(0)), source.asked]).toEqual([CHANGED, []]);
    await check();
    expect([mandate.covers(0), source.asked]).toEqual([true, [0]]);
  });

  test("ends with its process", async () => {
    const { source, mandate, check } = await confirmed();
    source.takesMs = 10;
    expect([await check("b"), mandate.covers(0), source.about]).toEqual(["open", false, "b"]);
  });

  test.each([
    ["session", 1, "a"],
    ["process", 0, "b"],
  ])("of an earlier %s that comes late confirms nothing", async (_, sessions, runId) => {
    const { clock, link, source, mandate, check } = named();
    source.takesMs = 10;
    await check();
    link.session += sessions;
    source.takesMs = 20;
    await check(runId);
    await clock.advance(10);
    expect([mandate.covers(0), source.asked]).toEqual([false, [0, 0]]);
  });

  test("isn't replaced by the late reply to an earlier question", async () => {
    const { clock, source, mandate } = await confirmed();
    for (const takesMs of [500, 0]) {
      source.takesMs = takesMs;
      await clock.advance(100);
      void mandate.confirmDate([]);
    }
    await clock.advance(500);
    expect([source.asked, mandate.covers(200)]).toEqual([[100, 200], true]);
  });

  test("M5: a new connection is one, and its first reading waits for no other", async () => {
    const { clock, link, source, mandate, check } = named();
    await clock.advance(100);
    Object.assign(source, { reachedAt: 80, takesMs: 10 });
    await check();
    expect([mandate.covers(80), mandate.covers(81), source.asked]).toEqual([true, false, []]);
    await clock.advance(4_900);
    link.session++;
    expect([await check(), source.asked]).toEqual([undefined, [5_000]]);
  });

  test("that changes how long mandates last is reported, and counts once it is restated", async () => {
    const { source, mandate, within } = await confirmed();
    source.lastsMs = undefined;
    await within(0, mandate.confirmDate([]));
    expect([source.changes, mandate.lastsMs]).toEqual([1, 1_830]);
    mandate.restate();
    expect(mandate.lastsMs).toBeUndefined();
  });
});

describe("a check-up", () => {
  test("renews a mandate that is due, without waiting for it", async () => {
    const { clock, source, check } = await confirmed();
    source.takesMs = 10;
    await clock.advance(999);
    await check();
    await clock.advance(1);
    expect([await check(), await check(), source.asked]).toEqual([undefined, undefined, [1_000]]);
  });

  test("asks nobody about a server that needs no mandate", async () => {
    const { source, check } = named();
    source.lastsMs = undefined;
    expect([await check(), source.asked]).toEqual([undefined, []]);
  });

  test("without a guard waits for no first reply", async () => {
    const { source, check } = named({ isGuarded: false });
    source.takesMs = 10;
    expect([await check(), source.asked]).toEqual([undefined, [0]]);
  });
});

describe("a denial", () => {
  async function denied(...given: Parameters<typeof named>) {
    const all = await confirmed(...given);
    all.source.reply = DENIED;
    await all.clock.advance(100);
    expect(await all.within(0, all.mandate.confirmDate([]))).toBe(false);
    return all;
  }

  test("stops the votes once the last confirmation has run out", async () => {
    const { clock, source, mandate } = await denied();
    await clock.advance(1_730);
    expect([mandate.denial, source.changes]).toEqual([undefined, 1]);
    await clock.advance(1);
    expect(mandate.denial).toBe(DENIED);
    source.lastsMs = undefined;
    mandate.restate();
    expect(mandate.denial).toBeUndefined();
  });

  test("stops none without a guard", async () => {
    const { clock, mandate } = await denied({ isGuarded: false });
    await clock.advance(5_000);
    expect(mandate.denial).toBeUndefined();
  });

  test("is asked about at each check-up, and ends with a confirmation", async () => {
    const { clock, source, mandate, check } = await denied();
    source.reply = {};
    await check();
    await clock.advance(5_000);
    expect([source.asked, source.changes, mandate.denial]).toEqual([[100, 100], 2, undefined]);
  });

  test("ends with its session", async () => {
    const { link, source, mandate, check } = await denied();
    link.session++;
    source.takesMs = 10;
    await check();
    expect(mandate.denial).toBeUndefined();
  });

  test("answers a vote at once, unless a question is open", async () => {
    const { source, mandate, within, check } = await denied();
    expect([await within(0, mandate.obtain(50)), source.asked]).toEqual([DENIED, [100]]);
    Object.assign(source, { reply: {}, takesMs: 10 });
    await check();
    expect([await within(10, mandate.obtain(50)), source.asked]).toEqual([undefined, [100, 100]]);
  });
});

describe("M1: a request", () => {
  test("needs a confirmation from at most one mandate before it, and a missing one is asked for beside it", async () => {
    const { clock, source, request } = await confirmed();
    await clock.advance(1_830);
    expect([request(), source.asked]).toEqual([0, []]);
    clock.skip(1);
    expect([request(), source.asked]).toEqual([1, [1_831]]);
  });

  test("shares an open question for half a mandate, and at most four are open", async () => {
    const { clock, source, request } = await confirmed({ lastsMs: 1_000 });
    source.takesMs = 60_000;
    for (const ms of [2_000, 500, 1, 501, 501, 501, 501]) {
      clock.skip(ms);
      request();
    }
    expect(source.asked).toEqual([2_000, 2_501, 3_002, 3_503]);
  });

  test("M3: for a new lease needs one until its reply, however long the request took", async () => {
    const { clock, mandate } = await confirmed({ lastsMs: 750 });
    await clock.advance(2_000);
    expect([mandate.untilReply(1_249), mandate.untilReply(1_251)]).toEqual([1_250, 1_251]);
  });

  test("without a guard needs none, but asks so that the client finds a new primary", async () => {
    const { clock, source, mandate, request } = await confirmed({ isGuarded: false });
    await clock.advance(2_000);
    expect([request(), mandate.untilReply(-Infinity), source.asked]).toEqual([-Infinity, -Infinity, [2_000]]);
  });
});

describe("M1: a vote", () => {
  test("that is covered waits for no open question", async () => {
    const { source, mandate, within } = await confirmed();
    source.takesMs = 10;
    void mandate.confirmDate([]);
    expect(await within(0, mandate.obtain(0))).toBeUndefined();
  });

  test("that isn't covered has the source asked once", async () => {
    const { clock, source, mandate, within } = await confirmed();
    await clock.advance(100);
    source.reply = { askedAt: 49 };
    expect([await within(0, mandate.obtain(50)), source.asked]).toEqual([CHANGED, [100]]);
    source.reply = {};
    expect([await within(0, mandate.obtain(50)), source.asked]).toEqual([undefined, [100, 100]]);
  });

  test.each([
    [{}, [100]],
    [{ holds: () => false }, [100, 110]],
  ])("waits for the open question, and asks again if its slot isn't confirmed (%#)", async (reply, asked) => {
    const { clock, source, mandate, within } = await confirmed();
    await clock.advance(100);
    Object.assign(source, { reply, takesMs: 10 });
    void mandate.confirmDate([]);
    source.reply = {};
    await clock.advance(5);
    expect([await within(20, mandate.obtain(50, 7)), source.asked]).toEqual([undefined, asked]);
  });

  test("doesn't count by the next session's confirmation", async () => {
    const { clock, link, source, mandate, within, check } = await confirmed();
    await clock.advance(100);
    source.takesMs = 10;
    const obtained = mandate.obtain(50);
    link.session++;
    source.takesMs = 0;
    await check();
    expect([await within(10, obtained), mandate.covers(50)]).toEqual([CHANGED, true]);
  });
});

describe("M2: a date", () => {
  test("follows a question of its own", async () => {
    const { clock, source, mandate, within } = await confirmed();
    await clock.advance(1);
    expect([await within(0, mandate.confirmDate([])), source.asked]).toEqual([true, [1]]);
  });

  test("M7: is confirmed by a source that needs more", async () => {
    const { source, mandate } = await confirmed();
    Object.assign(source, { confirmDate: async (slots: number[]) => slots.includes(7) });
    expect([await mandate.confirmDate([7]), await mandate.confirmDate([8]), source.asked]).toEqual([
      true,
      false,
      [],
    ]);
  });
});

describe("M1: renewals", () => {
  test("go on until 5 s after the last request, and begin again with the next", async () => {
    const { clock, source, request } = await confirmed();
    request();
    request();
    expect(clock.pending).toBe(1);
    await clock.advance(20_000);
    expect([source.asked.splice(0), clock.pending]).toEqual([[1_000, 2_000, 3_000, 4_000, 5_000], 0]);
    request();
    await clock.advance(1_000);
    expect(source.asked).toEqual([20_000, 21_000]);
  });

  test.each([
    ["100 ms before a brief mandate ends", 750, 0, {}, [650, 1_300]],
    ["every 250 ms for a mandate that is no longer", 250, 0, {}, [250, 500, 750, 1_000, 1_250]],
    ["every 250 ms after a denial", 750, 0, DENIED, [650, 900, 1_150, 1_400]],
    ["by the confirmation, if that counts from earlier", 750, 0, { askedAt: 500 }, [650, 1_150, 1_400]],
  ])("come %s", async (_, lastsMs, takesMs, reply, asked) => {
    const { clock, source, request } = await confirmed({ lastsMs });
    Object.assign(source, { takesMs, reply });
    request();
    await clock.advance(1_400);
    expect(source.asked).toEqual(asked);
  });

  test.each([
    [20, 650],
    [50, 550],
    [200, 375],
  ])(
    "after questions of %i ms come at the multiples of %i ms, whenever the first was",
    async (takesMs, periodMs) => {
      const { clock, source, check, request } = named({ lastsMs: 750 });
      source.takesMs = takesMs;
      await clock.advance(123);
      await check();
      request();
      await clock.advance(5_000);
      const last = Math.floor(5_000 / periodMs);
      expect(source.asked).toEqual(expect.arrayContaining([(last - 1) * periodMs, last * periodMs]));
      expect(source.asked.length).toBeLessThanOrEqual(last + 2);
    },
  );

  test("allow for no slow question before the first", async () => {
    const { clock, source, check, request } = named({ lastsMs: 750 });
    source.reachedAt = 0;
    await check();
    request();
    await clock.advance(700);
    expect(source.asked).toEqual([650]);
  });

  test("pause without a connection", async () => {
    const { clock, link, source, request } = await confirmed();
    request();
    link.isReady = false;
    await clock.advance(1_100);
    link.isReady = true;
    await clock.advance(200);
    expect(source.asked).toEqual([1_250]);
  });

  test("end once the server needs no mandate", async () => {
    const { clock, source, mandate, request } = await confirmed();
    request();
    source.lastsMs = undefined;
    mandate.restate();
    await clock.advance(1_000);
    expect([source.asked, clock.pending]).toEqual([[], 0]);
  });

  test("keep no process alive, and end when the voter closes", async () => {
    const { clock, mandate, request } = await confirmed();
    const [at, flags] = [clock.at.bind(clock), [] as unknown[]];
    clock.at = (instant, run, ...rest: unknown[]) => (flags.push(...rest), at(instant, run));
    request();
    mandate.close();
    expect([flags, clock.pending]).toEqual([[true], 0]);
  });
});
