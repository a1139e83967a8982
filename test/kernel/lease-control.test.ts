/** When a lease is held, in doubt and lost. Without drift, a lock of 1,002 ms lasts 1 s, and a longer one is valid for 9,998 ms. */
import { describe, expect, test, vi } from "vitest";

import { OpenCalls } from "../../src/clock/open-calls.ts";
import { Handle } from "../../src/lease/handle.ts";
import { HeldLeases } from "../../src/lease/held-leases.ts";
import { LeaseControl, tokenOf, withCallersStack } from "../../src/lease/lease-control.ts";
import type { LeaseRequest } from "../../src/lease/terms.ts";
import { resolveOptions } from "../../src/options/settings.ts";
import { attempt, type HeldLock } from "../../src/quorum/lock.ts";
import type { Acquisition } from "../../src/waiting/acquirer.ts";
import { at } from "./table/server.ts";
import { fleetOf, QUARANTINED } from "./rounds.ts";

const MARGINS = { driftFactor: 0, clockWindowMs: 0 };
const SETTINGS = { ...resolveOptions({ mode: "memory" }), ...MARGINS };
const LONG = { ttlMs: 20_002 };
const FACADE = { cannotBeTold: true };

type Given = Partial<LeaseRequest> & {
  ttlMs?: number;
  servers?: number;
  grantMs?: number;
  isGuarded?: boolean;
  ignoresGarbage?: boolean;
};

/** Granted at the time 1,000. The script's times count from there. */
async function leased({
  ttlMs = 1_002,
  servers = 1,
  grantMs = 0,
  isGuarded = true,
  ignoresGarbage = false,
  ...call
}: Given = {}) {
  const site = fleetOf(servers, { ...MARGINS, isGuarded });
  const { fleet, voters } = site;
  const steps: string[] = [];
  const pause = { ms: 0, unnoticedMs: 0 };
  const alive = new Set<object>();
  const clock = Object.assign(site.clock, { stallsAfter: () => [] });
  const [trueNow, setTimer] = [clock.now.bind(clock), clock.at.bind(clock)];
  clock.coarseNow = () => trueNow() + pause.ms;
  clock.now = () => trueNow() + pause.ms + pause.unnoticedMs;
  clock.at = (instant: number, run: () => void, unref?: boolean) => {
    const timer = setTimer(instant - pause.ms, () => (alive.delete(timer), run()));
    if (unref !== true) alive.add(timer);
    return { cancel: () => (alive.delete(timer), timer.cancel()) };
  };
  Object.assign(site.parts, { outlook: "votes", pause: { endsAt: 0, noticedAt: 0 } });
  const events = {
    isHeard: true,
    emit: (make: () => { type: string; outcome?: string }) =>
      steps.push([make().type, make().outcome].join(" ").trim()),
  };
  const lines = {
    leave: () => steps.push("leaves"),
    share: () => steps.push("shares"),
    successorOf: () => "after others",
    waitingFor: () => 0,
  };
  const context = { clock, background: clock };
  const home = {
    ...context,
    fleets: fleet,
    events,
    lines,
    settings: SETTINGS,
    held: new HeldLeases(context as never),
    open: new OpenCalls(),
    closing: new AbortController().signal,
    ignoresGarbage,
  };
  const asked = { keys: ["k"], nodeKeys: ["k"], sharedKeys: undefined };
  const limits = {
    maxHoldMs: Infinity,
    lockDelayMs: 0,
    reserveMs: 0,
    holdAtLeastMs: 0,
    autoExtend: false,
    inThread: false,
    askedTtlMs: ttlMs,
  };
  const terms = { call: { ...asked, asked, ...limits, ...call }, home, index: -1 } as unknown as Acquisition;
  const asking = attempt(fleet, { ...asked, owner: "web", note: undefined, ttlMs, minValidityMs: 0 });
  await clock.advance(grantMs);
  site.answer("g".repeat(servers));
  const control = (terms.control = new LeaseControl((await asking) as HeldLock, terms));
  home.held.add(terms);
  return {
    ...site,
    control,
    lease: control.lease,
    steps,
    pause,
    alive,
    home,
    to: (ms: number) => clock.advance(1_000 + ms - clock.coarseNow()),
    asked: () =>
      voters[0]?.ballots
        .slice(1)
        .map(({ kind }) => kind)
        .join(),
    /** Of the last ballot, once it has been sent. */
    reply: async (letters: string) => (await clock.advance(0), site.answer(letters), clock.advance(0)),
    confirmRelease: () => (
      voters.forEach(({ releases }, server) => releases.at(-1)?.hear(server, undefined)),
      clock.advance(0)
    ),
  };
}

describe("the validity", () => {
  test.each([
    [{}, 1_000, 1_000, "expired"],
    [{ reserveMs: 100 }, 900, 900, "expired"],
    [{ maxHoldMs: 400 }, 400, 400, "max-hold"],
    [{ shortTtlMs: 40, maxHoldMs: 400 }, 40, 40, "expired"],
  ])("with %j lasts %i ms, although no timer runs", async (given, validMs, lastsMs, cause) => {
    const { control, lease, pause } = await leased(given);
    expect([lease.remainingMs(), control.lastsMs(), control.grantedUntil]).toEqual([
      validMs,
      lastsMs,
      1_000 + validMs,
    ]);
    pause.unnoticedMs = validMs - 0.5;
    expect([lease.isHeld(), control.loss(), control.lastsMs(), control.isLive]).toEqual([
      true,
      undefined,
      0.5,
      true,
    ]);
    pause.unnoticedMs = validMs;
    expect([lease.isHeld(), control.isInDoubt, control.loss()?.lossCause, control.lastsMs()]).toEqual([
      false,
      false,
      cause,
      0,
    ]);
    pause.unnoticedMs += 5;
    expect(lease.remainingMs()).toBe(0);
  });

  test("a short TTL is prolonged by an extension, unless the lease is lost", async () => {
    const { control, lease, reply, to } = await leased({ shortTtlMs: 40 });
    await Promise.all([lease.extend(60), reply("g")]);
    expect(lease.remainingMs()).toBe(60);
    await to(50);
    control.prolongShort(900);
    expect(control.endsAt).toBe(1_060);
  });

  test("the check before the work goes by the coarse clock, and sees a loss", async () => {
    const { control, pause } = await leased();
    pause.unnoticedMs = 1_000;
    expect(control.lossSinceGrant()).toBeUndefined();
    Object.assign(pause, { ms: 1_000, unnoticedMs: 0 });
    expect(control.lossSinceGrant()?.lossCause).toBe("expired");
    const warned = await leased();
    await warned.to(960);
    expect(warned.control.lossSinceGrant()?.lossCause).toBe("expired");
  });

  test("an extension that wins after the loss restores nothing", async () => {
    const { lease, to, reply } = await leased();
    lease.extend().catch(() => {});
    await to(960);
    await reply("g");
    expect(lease.remainingMs()).toBe(40);
  });
});

describe("the signal", () => {
  test.each([
    [{}, 949.9],
    [{ ttlMs: 4_002, lockDelayMs: 2_002 }, 3_900],
    [{ maxHoldMs: 100 }, 75],
    [{ shortTtlMs: 40 }, 30],
    [{ ...FACADE }, 949.9],
  ])("with %j aborts after %f ms", async (given, afterMs) => {
    const { lease, to, steps } = await leased(given);
    let aborts = 0;
    lease.signal.addEventListener("abort", () => aborts++);
    await to(afterMs - 0.1);
    expect([aborts, lease.signal.aborted]).toEqual([0, false]);
    await to(afterMs);
    expect([aborts, lease.isHeld(), steps]).toEqual([1, true, ["lost", "leaves"]]);
  });

  test("reads the clock when it is checked, and fails after the release", async () => {
    const [busy, inDoubt, released, late] = [
      await leased(),
      await leased(LONG),
      await leased(),
      await leased(),
    ];
    [busy.pause.unnoticedMs, inDoubt.pause.unnoticedMs] = [950, 9_998];
    void released.lease.release();
    late.control.lose("gone");
    expect([busy, inDoubt, released, late].map(({ lease }) => lease.signal.reason?.lossCause)).toEqual([
      "expired",
      "expired",
      "released",
      "gone",
    ]);
    expect([busy.lease.isHeld(), late.lease.isHeld()]).toEqual([true, false]);
  });

  test("a holder that can't hear it gets no warning, until it takes the signal", async () => {
    const [deaf, hearing] = [await leased(FACADE), await leased(FACADE)];
    for (const { to } of [deaf, hearing]) await to(900);
    hearing.lease.signal.addEventListener("abort", () => hearing.steps.push("heard"));
    for (const { to } of [deaf, hearing]) await to(999.999);
    expect([deaf.steps, hearing.steps]).toEqual([[], ["lost", "heard", "leaves"]]);
    await deaf.to(1_000);
    expect([deaf.steps, deaf.released()]).toEqual([["lost", "leaves"], "0"]);
    expect(deaf.lease.signal).toBeDefined();
    expect(deaf.clock.pending).toBe(0);
  });

  test("that is taken later has one timer", async () => {
    const { lease, to, clock } = await leased(FACADE);
    await to(200);
    expect(lease.signal).toBeDefined();
    expect(clock.pending).toBe(1);
  });

  test("is postponed by an extension", async () => {
    const { lease, to, reply, steps } = await leased();
    await to(500);
    await Promise.all([lease.extend(), reply("g")]);
    await to(1_449);
    expect(steps).toEqual(["extended"]);
    await to(1_450);
    expect(steps).toContain("lost");
  });
});

describe("youth", () => {
  test("costs one timer and no request, and ends after an eighth of the validity", async () => {
    const { clock, to, asked } = await leased({ autoExtend: true });
    await to(124);
    expect(clock.pending).toBe(1);
    await to(125);
    expect([clock.pending, asked()]).toEqual([2, ""]);
  });

  test("ends on a quorum after 50 to 150 ms, when the servers learn the fence", async () => {
    const { to, asked } = await leased({ servers: 3, ...LONG });
    await to(99);
    expect(asked()).toBe("");
    await to(100);
    expect(asked()).toBe("extend");
  });

  test.each([
    [false, "extend"],
    [true, ""],
  ])("is over after a slow grant, but a thread (%s) renews by itself", async (inThread, kinds) => {
    expect((await leased({ grantMs: 400, autoExtend: true, inThread })).asked()).toBe(kinds);
  });

  test.each([
    [true, 0],
    [false, 1],
  ])(
    "a lease that may be dropped (%s) keeps the process alive only until its first extension",
    async (mayBeDropped, timers) => {
      const { to, reply, alive } = await leased({ autoExtend: true, mayBeDropped });
      await to(400);
      expect(alive.size).toBe(1);
      await reply("g");
      await to(960);
      expect(alive.size).toBe(timers);
    },
  );
});

describe("doubt", () => {
  async function paused(given = {}) {
    const site = await leased({ ...LONG, ...given });
    await site.to(2_000);
    site.pause.ms = 10_000;
    return site;
  }

  test("lasts from the end of the validity to the end of the lock", async () => {
    const { control, lease, pause } = await leased(LONG);
    const statesAt = (ms: number) => (
      (pause.unnoticedMs = ms),
      [lease.isHeld(), control.isInDoubt, control.lastsMs()]
    );
    expect([9_146, 9_147, 20_000].map(statesAt)).toEqual([
      [true, false, 10_854],
      [false, true, 10_853],
      [false, false, 0],
    ]);
    pause.unnoticedMs = 0;
    void lease.release();
    expect(statesAt(9_998)).toEqual([false, false, 0]);
  });

  test("ends with a confirmation", async () => {
    const { control, lease, reply, asked } = await paused();
    await Promise.all([control.resolveDoubt(), reply("g")]);
    expect([asked(), lease.isHeld(), control.resolveDoubt()]).toEqual(["confirm", true, undefined]);
  });

  test("is a loss at the end of the work, which no confirmation undoes", async () => {
    const { control, lease, reply } = await paused();
    control.lock.renew(0);
    expect(control.lossOfWork()?.lossCause).toBe("expired");
    await reply("g");
    expect([lease.isHeld(), control.isInDoubt]).toEqual([false, false]);
  });

  test("after the warning of its end still ends with a confirmation, which extends nothing", async () => {
    const { control, lease, pause, reply } = await paused();
    pause.ms = 17_500;
    expect([lease.signal.aborted, control.isInDoubt]).toEqual([true, true]);
    await Promise.all([control.resolveDoubt(), reply("g")]);
    expect([lease.remainingMs(), control.lock.extendedAt]).toEqual([500, 1_000]);
  });

  test("a detach confirms it first", async () => {
    const { lease, reply } = await paused();
    expect((await Promise.all([lease.detach(), reply("g")]))[0].fence).toBe(at(0));
  });

  test("after a warning still ends with a confirmation", async () => {
    const { control, lease, reply, voters } = await paused();
    control.lose("closed");
    await Promise.all([control.resolveDoubt(), reply("g")]);
    expect([lease.isHeld(), voters[0]?.ballots.length]).toEqual([true, 2]);
  });

  test.each([
    ["t", 8_647],
    [".", 8_897],
  ])("after the answer %s, the holder is told after %i ms", async (letter, afterMs) => {
    const { to, reply, steps } = await leased(LONG);
    await to(8_646);
    await reply(letter);
    await to(afterMs - 0.1);
    expect(steps).not.toContain("lost");
    await to(afterMs + 20);
    expect(steps).toContain("lost");
  });

  test.each([
    [".", true],
    ["g", false],
  ])("a process that has stood still gets 1 s for a confirmation, here %s", async (letter, isLost) => {
    const { to, reply, steps, pause } = await leased(LONG);
    await to(8_150);
    pause.ms = 600;
    await to(9_248 + 990);
    await reply(letter);
    expect(steps).not.toContain("lost");
    await to(9_248 + 1_020);
    expect(steps.includes("lost")).toBe(isLost);
  });

  test("a lease that is confirmed in time goes on, and is watched again", async () => {
    const { to, reply, steps } = await leased(LONG);
    await to(3_400);
    await reply("g");
    await to(12_000);
    expect(steps).toEqual(["extended"]);
    await to(13_300);
    expect(steps).toContain("lost");
  });

  test("a holder that can't be told stays in doubt", async () => {
    const { to, control } = await leased({ ...LONG, ...FACADE });
    await to(19_999);
    expect([control.isOpen, control.isInDoubt]).toEqual([true, true]);
  });

  test("a release and a detach confirm first", async () => {
    const [releasing, detaching] = [await paused(), await paused()];
    const report = releasing.lease.release();
    await releasing.reply("g");
    await releasing.confirmRelease();
    expect((await report).outcome).toBe("released");
    await Promise.all([
      expect(detaching.lease.detach()).rejects.toMatchObject({ lossCause: "expired" }),
      (async () => {
        for (const _ of "123") {
          await detaching.reply("q");
          await detaching.clock.advance(500);
        }
      })(),
    ]);
  });
});

describe("a loss", () => {
  test("is reported once, ends the timers, and lets the next call in", async () => {
    const { control, steps, clock, home, to } = await leased({ autoExtend: true });
    await to(200);
    control.onEnding = () => steps.push("ending");
    for (const cause of ["closed", "gone"] as const) control.lose(cause);
    expect([steps, clock.pending, home.held.all, control.isHeld()]).toEqual([
      ["lost", "leaves", "ending"],
      0,
      [],
      true,
    ]);
  });

  test.each([
    [{}, "mmg", [], "111", "extend"],
    [{ inThread: true }, "mmg", [], "000", "extend"],
    [{ lockDelayMs: 1 }, "mmg", [], "000", "extend"],
    [{}, "mbb", [], "111", "extend"],
    [{}, "mmg", [0], "000", "extend,mend"],
    [FACADE, "mmg", [], "111", "mend"],
    [FACADE, "mbb", [], "000", "mend"],
    [{ ...FACADE, isGuarded: false }, "mmg", [], "111", "confirm"],
  ])(
    "with %j, the answers %s and the young servers %j is released on %s",
    async (given, letters, young, releases, kinds) => {
      const { lease, reply, voters, released, asked } = await leased({ servers: 3, ...given });
      for (const server of young) voters[server]!.standing = QUARANTINED;
      await Promise.all([
        expect(lease.extend()).rejects.toMatchObject({ lossCause: "gone" }),
        reply(letters),
      ]);
      expect([lease.isHeld(), released(), asked()]).toEqual([false, releases, kinds]);
    },
  );

  test.each([
    [{ maxHoldMs: 400 }, 400, "1"],
    [{ shortTtlMs: 40 }, 40, "1"],
    [{}, 1_000, "0"],
  ])("by %j is released after %i ms: %s", async (given, afterMs, releases) => {
    const { to, released, control } = await leased(given);
    await to(afterMs - 0.1);
    expect(released()).toBe("0");
    await to(afterMs);
    expect([released(), control.isReleased]).toEqual([releases, false]);
  });

  test("that is thrown has the caller's stack, unless the error is frozen", async () => {
    const { control } = await leased();
    control.lose("expired");
    const loss = Object.assign(control.loss() as Error, { stack: "of a timer" });
    expect(() => control.throwIfEnded()).toThrow(loss);
    expect(loss.stack).not.toBe("of a timer");
    expect(withCallersStack(Object.freeze(loss) as never)).toBe(loss);
  });
});

describe("a release", () => {
  test("ends the lease before any request, once, and leaves no timer", async () => {
    const { control, lease, steps, confirmRelease, clock, home, released, to } = await leased({
      autoExtend: true,
    });
    await to(200);
    control.onEnding = () => steps.push("ending");
    control.onYield = (step) => steps.push(`${step} ${released()}`);
    const report = lease.release();
    expect([lease.isHeld(), lease.release(), clock.pending, home.held.all, control.endedAt]).toEqual([
      false,
      report,
      0,
      [],
      1_200,
    ]);
    expect(() => control.throwIfEnded()).toThrow("released");
    await confirmRelease();
    expect([await report, steps]).toEqual([
      { outcome: "released", uncertain: [] },
      ["ending", "release 0", "leaves", "released released"],
    ]);
  });

  test.each([
    [1_000, 0, "expired"],
    [999, 1, "uncertain"],
  ])("after %i ms that takes %i ms is %s", async (afterMs, tookMs, outcome) => {
    const { lease, pause, confirmRelease } = await leased();
    pause.ms = afterMs;
    const report = lease.release();
    pause.ms += tookMs;
    await confirmRelease();
    expect((await report).outcome).toBe(outcome);
  });

  test("that keeps the lock says so, however long it takes", async () => {
    const { lease, control, pause, reply } = await leased();
    control.terms.doneUntil = 9_000;
    const report = lease.release();
    pause.ms = 1_000;
    await reply("g");
    expect((await report).outcome).toBe("detached");
  });

  test.each([
    ["nothing", undefined, "done"],
    ["the signal", undefined, "undone"],
    ["a call", undefined, "undone"],
    ["a check", undefined, "undone"],
    ["an earlier check", undefined, "done"],
    ["the signal", "done", "done"],
  ] as const)("after %s has shown a loss, work that is said to be %s is %s", async (how, said, work) => {
    const { control, lease, pause } = await leased();
    if (how === "the signal") expect(lease.signal).toBeDefined();
    if (how === "an earlier check") control.throwIfEnded();
    pause.ms = 1_000;
    if (how === "a call") expect(() => control.throwIfEnded()).toThrow("lost");
    if (how === "a check") await (control.loss(), lease.verify());
    void control.release(said);
    expect([control.work, control.stoppedBy !== undefined]).toEqual([work, work === "undone"]);
  });

  test("hides no expiry from a signal that the library has taken, and notices none without", async () => {
    const [heard, unheard] = [await leased(), await leased()];
    const signal = heard.control.signal(AbortController);
    for (const { pause, lease } of [heard, unheard]) {
      pause.ms = 1_000;
      void lease.release();
    }
    expect([signal.aborted, heard.control.work, unheard.steps]).toEqual([true, "done", []]);
  });

  test.each(["release", "detach"] as const)("%s stops nested bodies", async (step) => {
    const { control, lease, clock } = await leased();
    (control.nestedBodies = new OpenCalls()).begin();
    const signal = control.signal(AbortController);
    void lease[step]();
    await clock.advance(0);
    expect(signal.reason).toMatchObject({ lossCause: "released" });
  });
});

test("a detach waits for an extension on its way, and leaves the lock to a token", async () => {
  const { control, lease, reply, steps, released, clock } = await leased();
  control.onYield = (step) => steps.push(step);
  void lease.extend(2_002);
  const token = lease.detach();
  await clock.advance(0);
  expect(lease.isHeld()).toBe(true);
  await reply("g");
  expect(await token).toMatchObject({
    keys: ["k"],
    holder: "web#me.0",
    fence: at(0),
    keeper: "-",
    stamps: [{ name: "old", mark: 5 }],
  });
  expect([await lease.release(), lease.isHeld(), control.isReleased, released(), clock.pending]).toEqual([
    { outcome: "detached", uncertain: [] },
    false,
    true,
    "0",
    0,
  ]);
  expect(steps).toEqual(["extended", "release", "released detached", "leaves"]);
  await expect(lease.detach()).rejects.toMatchObject({ lossCause: "released" });
});

test("a downgrade is announced once, before its request, and a token names the shared keys", async () => {
  const { control, lease, reply, steps, voters } = await leased();
  const shared = () => tokenOf(control.lock, control.asked, 1).shared;
  control.onYield = (step) => steps.push(step);
  expect(shared()).toBeUndefined();
  await Promise.all([lease.downgrade(), reply("g")]);
  control.share();
  expect([steps, voters[0]?.ballots.at(-1)?.shape, shared()]).toEqual([
    ["downgrade", "shares", "extended"],
    "s",
    ["k"],
  ]);
});

describe("a closing locker", () => {
  test("is no loss for work that ends in time, and waits for its release", async () => {
    const { control, lease, confirmRelease } = await leased();
    const closed = control.close();
    expect([control.loss()?.lossCause, control.lossOfWork()]).toEqual(["closed", undefined]);
    void lease.release();
    await confirmRelease();
    expect([await closed, control.loss()]).toEqual([{ outcome: "released", uncertain: [] }, undefined]);
  });

  test.each([
    [{}, "1"],
    [FACADE, "0"],
  ])("with %j releases it at its end: %s", async (given, releases) => {
    const { control, to, released, confirmRelease } = await leased(given);
    const closed = control.close();
    await to(1_000);
    await confirmRelease();
    await closed;
    expect([released(), control.lossOfWork()?.lossCause]).toEqual([releases, "closed"]);
  });

  test("waits for a release by a listener of the signal", async () => {
    const { control, lease, confirmRelease } = await leased();
    lease.signal.addEventListener("abort", () => void lease.release());
    const closed = control.close();
    await confirmRelease();
    expect(await closed).toMatchObject({ outcome: "released" });
  });
});

describe("a check on the servers", () => {
  async function verified(found: string | undefined, tookMs = 0, given = {}) {
    const site = await leased(given);
    const key = { holder: found, remainingMs: 99_000, entries: [] };
    let asks = 0;
    const askAll = async () => (
      (site.pause.ms += tookMs),
      asks++,
      [found === undefined ? undefined : { head: { isUsed: true }, keys: [key] }]
    );
    Object.assign(site.parts, { askAll });
    return { ...site, asks: () => asks };
  }

  test.each([
    ["web#me.0", 0, "held"],
    ["other", 0, "lost"],
    [undefined, 0, "unknown"],
    ["web#me.0", 1_000, "lost"],
    [undefined, 1_000, "lost"],
  ])("that finds %s after %i ms says %s", async (found, tookMs, verdict) => {
    const { lease, asks, control } = await verified(found, tookMs);
    expect([await lease.verify(), asks(), control.isTold]).toEqual([verdict, 1, false]);
  });

  test.each([
    ["web#me.0", 0, 1],
    [undefined, 1_000, 1],
    [undefined, 0, 2],
  ])("that finds %s after %i ms beside a quarantine asks %i times", async (found, tookMs, times) => {
    const { lease, asks, parts, clock } = await verified(found, tookMs);
    Object.assign(parts, { outlook: "quarantined", pause: { noticedAt: 1_000, endsAt: 1_100 } });
    void lease.verify();
    await clock.advance(200);
    expect(Math.min(asks(), 2)).toBe(times);
  });

  test("asks no server about a lease that is lost, and confirms one in doubt first", async () => {
    const [lost, inDoubt] = [await verified("web#me.0"), await verified("web#me.0", 0, LONG)];
    lost.control.lose("closed");
    inDoubt.pause.ms = 10_000;
    const [verdict] = await Promise.all([inDoubt.lease.verify(), inDoubt.reply("g")]);
    expect([await lost.lease.verify(), lost.asks(), verdict]).toEqual(["lost", 0, "held"]);
  });
});

test("a new lease knows of no waiter, and looks whether its program has dropped it", async () => {
  const { control } = await leased({ mayBeDropped: true });
  const check = vi.spyOn(Handle.prototype, "warnIfDropped");
  control.handOut();
  control.warnIfDropped();
  expect([control.isWanted, check.mock.calls]).toEqual([false, [[["k"], control.terms.home]]]);
  check.mockRestore();
});

test("a refresh extends a lease that the servers don't show", async () => {
  const { lease, pause, reply } = await leased(LONG);
  pause.ms = 3_000;
  expect((await Promise.all([lease.refresh(), reply("g")]))[0]).toBe("extended");
});

test.each([
  [{}, true],
  [{ mayBeDropped: true, ignoresGarbage: true }, true],
  [{ mayBeDropped: true }, false],
])("with %j, the caller gets the library's own object: %s", async (given, isOwn) => {
  const { control } = await leased(given);
  const lease = control.handOut();
  expect([lease === control.lease, lease === control.callersLease, lease.isHeld()]).toEqual([
    isOwn,
    true,
    true,
  ]);
});
