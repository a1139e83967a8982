/** D4, D5: which votes of a hash slot count, on a primary whose replies the test gives. */
import { expect, test, vi } from "vitest";

import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { SlotGuard, type SlotServer } from "../../../src/fleet/guard/slot-guard.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import type { Faulted, Marker, Request, Vote } from "../../../src/node/lock-node.ts";
import { markerText, SEALED } from "../../../src/node/marker-text.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";
import { STATUS } from "../../../src/node/wire/opcodes.ts";
import { encodeRequest } from "../../../src/node/wire/script-codec.ts";
import { wireOf } from "../../../src/node/wire/wire.ts";
import type { Confirmation } from "../../../src/redis/mandate/authority.ts";

const NOW_US = 1_000_000_000;
const OLD: Marker = {
  incarnation: "run:term:1",
  replicationId: "term",
  history: "0",
  sinceUs: 1,
  declared: undefined,
  floor: 9_000,
  ttlMs: 0,
  earlierTtlMs: 0,
  turnUs: 0,
  evictedKeys: 0,
  contactUs: 0,
  options: `same${SEALED}`,
  forgotTtlMs: undefined,
};
const YOUNG: Marker = { ...OLD, incarnation: "run:term:2", sinceUs: NOW_US };
const LOCK = { keys: ["k"], holder: "v", tauUs: 0, ttlMs: 10_000 };
const ACQUIRE = { ...LOCK, op: "acquire", proposal: 1 } as const;
const RELEASE = { ...LOCK, op: "release", proposal: 1, wakes: true } as const;
const extension = (validUntil: number) => ({ ...LOCK, op: "extend", validUntil }) as const;
const MOVING: Faulted = { kind: "faulted", reason: "unreachable", detail: "moving", sent: false };
const QUARANTINED = { kind: "refused", reason: "quarantined" } as Vote;
const DENIED = { fault: "another serves it" };

function slotOn(more: Partial<SafetyTerms> = {}) {
  const clock = new VirtualClock();
  const start = clock.now();
  const times = { ttlMs: 10_000, quarantineTtlMs: 10_000, horizonMs: 10_000, fenceTtlMs: 1, leadMs: 1 };
  const rules = {
    restartGuard: "strict",
    access: "writer",
    driftFactor: 0,
    clockWindowMs: 0,
    staleAfterMs: 0,
  };
  const slot = new SlotGuard(7, ownKeysOf("7"), { ...times, ...rules, ...more } as SafetyTerms, clock);
  const server = { runId: "run", replicationId: "term", evictedKeys: 0 };
  const guard = {
    server,
    status: { kind: "admitted", server },
    skipsInfo: false,
    lingerMs: 0,
    anySlotHead: wireOf(["any"]),
    mayVote: () => true,
    headFor: vi.fn<() => object>(() => wireOf(["known"])),
    encode: (request: Request) => encodeRequest(request, times.ttlMs),
    noteReply: vi.fn<() => void>(),
    checksOfSlot: vi.fn<SlotServer["guard"]["checksOfSlot"]>(() => (votes, _, answer) => answer(votes)),
    mandate: { extraQuarantineMs: () => 2_000 },
    host: { reread: vi.fn<() => Promise<void>>() },
  };
  const reading = (marker?: Marker) => ({ marker, nodeUs: NOW_US, askedAt: start, answeredAt: start });
  const fake = {
    guard,
    session: 1,
    listsRecords: false,
    keyPrefix: "",
    options: `same${SEALED}`,
    nodeTime: { estimateUs: () => NOW_US, observe: vi.fn<() => void>() },
    mandateFor: (): Confirmation => ({ epoch: 0, askedAt: start }),
    confirm: async (): Promise<Confirmation> => DENIED,
    confirmAdmission: vi.fn<() => Promise<Confirmation>>(async () => ({ epoch: 0 })),
    readMarker: async () => reading(),
    admit: vi.fn<() => Promise<object>>(async () => ({ kind: "admitted", marker: YOUNG, nowUs: NOW_US })),
    endIncarnation: vi.fn<() => Promise<boolean>>(async () => true),
    atOwner: async () => ({ reply: 1 }),
  };
  const primary = fake as unknown as SlotServer;
  const show = (marker?: Marker) => slot.expectMarker(primary)(reading(marker));
  const lock = (marker = OLD) =>
    new Promise<Vote | undefined>((resolve) => {
      const call = slot.vote(primary, [guard.encode(ACQUIRE)], ([vote]) => resolve(vote));
      call.decode([NOW_US, STATUS.granted, markerText(marker)]);
    });
  return { slot, primary, fake, guard, clock, start, reading, show, lock };
}

test("a marker is known until it is forgotten, or the server has evicted a key", () => {
  for (const allowEviction of [false, true]) {
    const { slot, primary, guard, show } = slotOn({ allowEviction });
    show(OLD);
    expect(slot.firstFloorAt(primary)).toBe(1_001);
    guard.server.evictedKeys++;
    expect(slot.knownAt(primary) !== undefined).toBe(allowEviction);
    slot.forget();
    expect(slot.knownAt(primary)).toBeUndefined();
  }
});

test("a reply that is read after a later one counts only under the same incarnation and session", () => {
  const { slot, primary, fake, reading, show } = slotOn();
  const late = slot.expectMarker(primary);
  const known = show(YOUNG);
  expect([late(reading(OLD)), late(reading(YOUNG)), slot.knownAt(primary)]).toEqual([
    undefined,
    known,
    known,
  ]);
  fake.session++;
  expect(late(reading(YOUNG))).toBeUndefined();
});

test("a grant counts after the quarantine, and with a mandate until its reply", async () => {
  const { slot, fake, clock, lock } = slotOn();
  clock.skip(2_000);
  expect(await lock()).toMatchObject({ kind: "granted" });
  clock.skip(1);
  const denied = lock();
  expect(slot.waitingVotes).toBe(1);
  expect((await denied) as Faulted).toHaveProperty(
    "detail",
    `granted, but without a mandate: ${DENIED.fault}`,
  );
  expect(slot.waitingVotes).toBe(0);
  fake.confirm = async () => ({ epoch: 0, askedAt: clock.now() });
  expect(await lock()).toMatchObject({ kind: "granted" });
  expect(await lock(YOUNG)).toHaveProperty("detail", "granted, but before its quarantine had ended");
  fake.confirm = async () => (fake.session++, { epoch: 0, askedAt: clock.now() });
  expect(await slotOn().lock({ ...OLD, incarnation: "other:term:1" })).toMatchObject({ kind: "faulted" });
  expect(await lock()).toMatchObject({ kind: "faulted" });
});

test("under trust, neither a grant nor an admission needs a mandate", async () => {
  const { slot, primary, fake, lock } = slotOn({ restartGuard: "trust" });
  fake.mandateFor = () => DENIED;
  expect([(await lock())?.kind, await slot.examine(primary)]).toEqual(["granted", true]);
  expect(fake.confirmAdmission).not.toHaveBeenCalled();
});

test("D1: a slot is admitted only with the word of all primaries, on the session that was read", async () => {
  const { slot, primary, fake, guard } = slotOn();
  fake.confirmAdmission.mockResolvedValueOnce(DENIED);
  expect(await slot.examine(primary)).toHaveProperty("detail", `no mandate: ${DENIED.fault}`);
  fake.confirmAdmission.mockImplementationOnce(async () => (fake.session++, { epoch: 0 }));
  expect(await slot.examine(primary)).toMatchObject({ kind: "faulted", sent: false });
  expect(fake.admit).not.toHaveBeenCalled();
  fake.admit.mockResolvedValueOnce({ kind: "unadmitted" });
  expect(await slot.examine(primary)).toMatchObject({ kind: "faulted", sent: true });
  expect([await slot.examine(primary), slot.knownAt(primary)?.marker]).toEqual([true, YOUNG]);
  guard.status.kind = "excluded";
  expect(await slot.examine(primary)).toMatchObject({ kind: "faulted", sent: false });
});

test("a sound marker needs no admission, one that is newer than the INFO a new INFO, and a dry run admits nothing", async () => {
  const { slot, primary, fake, guard, reading } = slotOn();
  fake.readMarker = async () => reading(OLD);
  expect([await slot.examine(primary), guard.host.reread.mock.calls.length]).toEqual([false, 0]);
  for (const change of [{ replicationId: "later" }, { evictedKeys: 1 }]) {
    fake.readMarker = async () => reading({ ...OLD, ...change });
    await slot.examine(primary);
  }
  expect(guard.host.reread).toHaveBeenCalledTimes(2);
  const dry = slotOn({ access: "dry-run" });
  expect([await dry.slot.examine(dry.primary), dry.fake.admit.mock.calls]).toEqual([false, []]);
});

test("E4: only a lease that outlasts the former primary's mandate is extended in a quarantine", () => {
  const { slot, primary, guard, start, show } = slotOn();
  const votes: Vote[] = [];
  const call = (request: Request) =>
    slot.extendInQuarantine(primary, request, QUARANTINED, (vote) => votes.push(vote));
  expect(call(extension(Infinity))).toBeUndefined();
  show(YOUNG);
  expect([call(extension(start + 1_999)), call({ ...ACQUIRE, validUntil: Infinity })]).toEqual([
    undefined,
    undefined,
  ]);
  call(extension(start + 2_000))?.decode(NOW_US);
  call(extension(start + 2_000))?.decode([NOW_US, STATUS.unadmitted, ""]);
  expect(guard.headFor).toHaveBeenLastCalledWith(YOUNG, 0);
  expect(votes).toMatchObject([
    { kind: "granted", quarantine: QUARANTINED },
    { reason: "quarantined", reply: "unadmitted" },
  ]);
});

test("D6: an extension goes key by key under the same conditions, and ends the incarnation", async () => {
  const { slot, primary, fake, guard, start, show } = slotOn();
  const extend = (ms = 2_000) => slot.keyByKey(primary, extension(start + ms), MOVING);
  expect(await slot.keyByKey(primary, RELEASE, MOVING)).toEqual({
    kind: "granted",
    nowUs: NOW_US,
    tookMs: 0,
  });
  show(YOUNG);
  expect([await extend(1_999), fake.endIncarnation.mock.calls]).toEqual([MOVING, []]);
  expect(await extend()).toMatchObject({ kind: "granted", quarantine: MOVING });
  expect(fake.endIncarnation).toHaveBeenCalledWith(7);
  expect(guard.checksOfSlot).toHaveBeenLastCalledWith(expect.anything(), true);
  fake.endIncarnation.mockRejectedValueOnce(new Error("ended"));
  expect(await extend()).toBe(MOVING);
  fake.mandateFor = () => DENIED;
  expect(await extend()).toMatchObject({ kind: "faulted", reason: "not-admitted" });
  guard.server.replicationId = "later";
  expect(await extend()).toBe(MOVING);
});

test.each([
  [["k"], "extend reader", "granted", ["extend reader", "extend record", "extend lock"]],
  [["k"], "extend record", "faulted", ["extend reader", "extend record", "extend record"]],
  [["k"], "none", "granted", ["extend reader", "extend record", "extend lock"]],
  [undefined, "extend record", "faulted", ["extend record"]],
])(
  "D6: a holder that shares %j goes on as the writer if it is no reader yet (%s fails)",
  async (shared, failing, kind, steps) => {
    const { slot, primary, fake, show } = slotOn();
    show(OLD);
    const asked: string[] = [];
    Object.assign(fake, {
      atOwner: async ([, step]: [string, string]) => ({
        reply: asked.push(step) && Number(step !== failing),
      }),
    });
    const vote = await slot.keyByKey(primary, { ...extension(Infinity), keys: ["k"], shared }, MOVING);
    expect([vote.kind, asked]).toEqual([kind, steps]);
  },
);

test("D5: a marker without a seal is due for one, and no lease goes on key by key under it", async () => {
  const { slot, primary, fake, show } = slotOn();
  expect(show({ ...OLD, options: "same" })?.isDue).toBe(true);
  expect(await slot.keyByKey(primary, extension(Infinity), MOVING)).toBe(MOVING);
  expect(fake.endIncarnation).not.toHaveBeenCalled();
});

test("the guard refuses terms that its configuration doesn't vouch for", () => {
  const assertTerms = () => {
    throw new Error("other terms");
  };
  expect(() => slotOn({ configuration: { assertTerms } } as unknown as SafetyTerms)).toThrow("other terms");
});

test("P1: an extension needs its mandate only until its request", () => {
  const { slot, primary, guard, clock, show } = slotOn();
  show(OLD);
  const votes: Vote[] = [];
  const call = slot.vote(primary, [guard.encode(extension(Infinity))], (all) => votes.push(...all));
  clock.skip(5_000);
  call.decode(NOW_US);
  expect(votes).toMatchObject([{ kind: "granted" }]);
});

test("a call lets the script skip INFO only where it must, and lists its records if the primary does", () => {
  const { slot, primary, fake, guard } = slotOn();
  const words = () => slot.vote(primary, [guard.encode(ACQUIRE)], () => {}).wire.text.split("\r\n");
  const provenUntilUs = () => words()[words().indexOf(String(NOW_US)) + 2];
  const [unlisted, checked] = [words(), provenUntilUs()];
  guard.skipsInfo = fake.listsRecords = true;
  expect([checked, provenUntilUs()]).toEqual(["0", String(Number.MAX_SAFE_INTEGER)]);
  expect(words().length - unlisted.length).toBe(2);
});

test("a reply gives the primary its time, and an odd one gives nothing", () => {
  const { slot, primary, fake, guard, start } = slotOn();
  const call = slot.vote(primary, [guard.encode(RELEASE)], () => {});
  const onVotes = vi.fn<() => void>();
  expect([call.decode("odd", onVotes), call.decode(NOW_US, onVotes)]).toEqual([false, true]);
  expect(onVotes).toHaveBeenCalledOnce();
  expect(guard.noteReply.mock.calls).toEqual([[start, start, false]]);
  expect(fake.nodeTime.observe.mock.calls).toEqual([[undefined, NOW_US, start, start]]);
});

test("G19: without INFO in scripts, the marker of an earlier term is unknown", () => {
  const { guard, show } = slotOn();
  const earlier = { ...OLD, replicationId: "earlier" };
  expect(show(earlier)?.isDue).toBe(true);
  guard.skipsInfo = true;
  expect([show(earlier), show(OLD)?.isDue]).toEqual([undefined, false]);
});

test("G3, G15: a quarantine covers the ttl of the marker's client, and that of an earlier incarnation", () => {
  const options = "restartGuard=strict quarantineTtlMs=30000 nodes=1";
  const usualMs = slotOn().show(YOUNG)?.quarantineMs;
  const { show } = slotOn();
  show({ ...OLD, ttlMs: 30_000 });
  show(YOUNG);
  const longer = [show(YOUNG), slotOn().show({ ...YOUNG, options })].map((known) => known?.quarantineMs ?? 0);
  expect([usualMs, ...longer].map((ms = 0) => Math.floor(ms / 1_000))).toEqual([12, 32, 32]);
});

test("N2: a quarantine must also have ended by the node's clock", async () => {
  const { fake, clock, lock, show } = slotOn();
  const marker = { ...YOUNG, sinceUs: NOW_US - 1_000 * (slotOn().show(YOUNG)?.quarantineMs ?? 0) };
  fake.mandateFor = () => ({ epoch: 0, askedAt: clock.now() });
  const younger = { ...marker, sinceUs: marker.sinceUs + 1 };
  show(younger);
  clock.skip(10);
  expect([(await lock(younger))?.kind, (await lock(marker))?.kind]).toEqual(["faulted", "granted"]);
});

test("G6: an incarnation that began while this client still used another server is unknown", async () => {
  const { guard, lock, show } = slotOn();
  await lock();
  guard.server.runId = "next";
  expect(show({ ...OLD, incarnation: "next:term:1" })).toBeUndefined();
});

test.each<[Partial<Marker>, string, boolean]>([
  [{ ttlMs: 10_001 }, "", true],
  [{ ttlMs: 10_000 }, "", false],
  [{ ttlMs: 10_001, turnUs: 2 * NOW_US }, "", false],
  [{ history: "" }, "0", true],
  [{ history: "" }, "", false],
  [{}, "0", false],
])(
  "N3, G1: a marker with %j, where the home slot's history is %j, is due for ADMIT: %s",
  (more, history, isDue) => {
    const { guard, show } = slotOn();
    Object.assign(guard.server, { marker: { history } });
    expect(show({ ...OLD, ...more })?.isDue).toBe(isDue);
  },
);

test("a known marker's head is encoded once, and a foreign marker causes no new INFO", async () => {
  const { slot, primary, fake, guard, reading, show } = slotOn();
  show(OLD);
  for (const request of [ACQUIRE, ACQUIRE]) slot.vote(primary, [guard.encode(request)], () => {});
  expect(guard.headFor).toHaveBeenCalledOnce();
  fake.readMarker = async () => reading({ ...OLD, incarnation: "other:x:1", replicationId: "x" });
  await slot.examine(primary);
  expect(guard.host.reread).not.toHaveBeenCalled();
});

test("G15: a marker with this client's own options adds as little as one that records no ttl", () => {
  const lengthWith = (options: string) =>
    slotOn({ quarantineTtlMs: 0 }).show({ ...YOUNG, options })?.quarantineMs;
  expect(lengthWith(`same${SEALED}`)).toBe(lengthWith("restartGuard=trust"));
});

test("G6, G8: the watch learns that the quarantine is over, and that a mandate names only the address", async () => {
  const { slot, start, lock } = slotOn();
  const confirmed = vi.spyOn(slot.watch, "confirmed");
  await lock();
  expect([slot.watch.hasLeftQuarantine, confirmed.mock.calls]).toEqual([true, [[start, true]]]);
});
