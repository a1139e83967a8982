/** Back-pressure (C8): the order in which attempts are admitted to a server. */
import { expect, test, vi } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { createLimit, createShares } from "../../../../src/redis/requests/limit.ts";
import { testProtocol, testNodes } from "../../support/test-nodes.ts";

/** The attempts of a locker with room for `room` more. */
function withRoom(room: number) {
  const { attemptLimit } = createShares(new VirtualClock());
  for (let each = room; each < 1_024; each++) attemptLimit.takeSlot();
  return attemptLimit;
}

test("a freed concurrency slot goes to the first waiter", async () => {
  const attemptLimit = withRoom(2);
  attemptLimit.takeSlot();
  attemptLimit.takeSlot();
  expect(attemptLimit.hasRoom).toBe(false);
  const served: string[] = [];
  const waits = ["first", "second"].map(async (name) => {
    await attemptLimit.waitForSlot();
    served.push(name);
  });
  attemptLimit.freeSlot(0);
  await waits[0];
  expect(served).toEqual(["first"]);
  attemptLimit.freeSlot(0);
  await waits[1];
  expect(served).toEqual(["first", "second"]);
  attemptLimit.freeSlot(0);
  expect(attemptLimit.hasRoom).toBe(true);
});

test("extensions go first, then releases, then attempts", async () => {
  const { extensionLimit, releaseLimit, attemptLimit } = createShares(new VirtualClock());
  while (extensionLimit.hasRoom) extensionLimit.takeSlot();
  for (let each = 0; each < 64; each++) releaseLimit.takeSlot();
  attemptLimit.takeSlot(4);
  expect([releaseLimit.hasRoom, attemptLimit.hasRoom]).toEqual([true, true]);
  const served: string[] = [];
  const extension = extensionLimit.waitForSlot().then(() => served.push("extension"));
  expect([releaseLimit.hasRoom, attemptLimit.hasRoom]).toEqual([false, false]);
  const attempt = attemptLimit.waitForSlot().then(() => served.push("attempt"));
  const release = releaseLimit.waitForSlot().then(() => served.push("release"));
  extensionLimit.freeSlot(0);
  await Promise.all([extension, attempt, release]);
  expect(served).toEqual(["extension", "release", "attempt"]);
});

test.each([
  ["releaseLimit", 64, false],
  ["releaseLimit", 64, true],
  ["attemptLimit", 4, false],
  ["attemptLimit", 4, true],
] as const)("waiting extensions leave the %s %i slots (overloaded: %s)", async (kind, slots, isLate) => {
  const { extensionLimit, [kind]: limit } = createShares(new VirtualClock());
  while (extensionLimit.hasRoom) extensionLimit.takeSlot();
  void extensionLimit.waitForSlot();
  if (isLate) extensionLimit.narrow(0);
  let room = 0;
  for (; limit.hasRoom; room++) limit.takeSlot();
  expect(room).toBe(slots);
  const next = limit.waitForSlot().then(() => "served");
  limit.freeSlot(0);
  expect(await next).toBe("served");
});

test("another locker's extensions delay attempts only if the server is overloaded", () => {
  const clock = new VirtualClock();
  const server = { limit: createLimit(clock) };
  const [holder, other] = [createShares(clock), createShares(clock)];
  for (const each of [holder, other]) each.attachTo([{ server }]);
  while (holder.extensionLimit.hasRoom) holder.extensionLimit.takeSlot();
  void holder.extensionLimit.waitForSlot();
  other.attemptLimit.takeSlot(4);
  expect(other.attemptLimit.hasRoom).toBe(true);
  holder.extensionLimit.narrow(0);
  expect(other.attemptLimit.hasRoom).toBe(false);
});

test("attempts that bypass the limit still count against it", async () => {
  const attemptLimit = withRoom(1);
  attemptLimit.takeSlot();
  attemptLimit.takeSlot();
  let isServed = false;
  const wait = attemptLimit.waitForSlot().then(() => (isServed = true));
  attemptLimit.freeSlot(0);
  await Promise.resolve();
  expect(isServed).toBe(false);
  attemptLimit.freeSlot(0);
  await wait;
  expect(isServed).toBe(true);
});

test("late replies halve the concurrency limit once per burst, and timely replies raise it again", async () => {
  const clock = new VirtualClock();
  const attemptLimit = createShares(clock).attemptLimit;
  for (let each = 0; each < 64; each++) attemptLimit.takeSlot();
  await clock.advance(200);
  for (let each = 0; each < 64; each++) {
    attemptLimit.narrow(0);
    attemptLimit.freeSlot(0);
  }
  const roomOf = (): number => {
    let room = 0;
    for (; attemptLimit.hasRoom; room++) attemptLimit.takeSlot();
    return room;
  };
  expect(roomOf()).toBe(32);
  await clock.advance(10);
  for (let each = 0; each < 32; each++) attemptLimit.freeSlot(205);
  expect(roomOf()).toBe(64);
});

/** Two lockers with unrelated clocks share a server. Both had `each` attempts in flight when the limit dropped. */
async function crowd(each: number) {
  const [here, there] = [new VirtualClock(), new VirtualClock()];
  await there.advance(1_000_000);
  const server = { limit: createLimit(here) };
  const closing = new AbortController();
  const lockers = [createShares(here, closing.signal), createShares(there)] as const;
  for (const locker of lockers) locker.attachTo([{ server }]);
  const [{ attemptLimit: first }, { attemptLimit: second }] = lockers;
  for (let one = 0; one < each; one++) {
    first.takeSlot();
    second.takeSlot();
  }
  const [began, beganThere] = [here.now(), there.now()];
  await here.advance(200);
  await there.advance(200);
  first.narrow(began);
  return { closing, first, second, began, beganThere };
}

test("lockers that share a server reduce its limit together, once per burst", async () => {
  const { first, second, began, beganThere } = await crowd(40);
  second.narrow(beganThere); // The same burst.
  for (let one = 0; one < 40; one++) {
    first.freeSlot(began);
    second.freeSlot(beganThere);
  }
  let room = 0;
  for (; first.hasRoom && second.hasRoom; room++) (room % 2 === 0 ? first : second).takeSlot();
  expect(room).toBe(40);
});

test("a locker with one call doesn't wait behind another locker's backlog", async () => {
  const { first, second, began, beganThere } = await crowd(4);
  const served: string[] = [];
  for (let one = 0; one < 100; one++) void first.waitForSlot().then(() => served.push("first"));
  void second.waitForSlot().then(() => served.push("second"));
  for (let one = 0; one < 4; one++) second.freeSlot(beganThere);
  for (let one = 0; one < 2; one++) first.freeSlot(began);
  await Promise.resolve();
  expect(served).toEqual(["first", "second"]);
});

test("doubles the concurrency limit if no attempt ends for a second", async () => {
  const clock = new VirtualClock();
  const limit = createShares(clock).attemptLimit;
  await clock.advance(10);
  for (let one = 0; one < 8; one++) limit.takeSlot();
  limit.narrow(clock.now() + 1);
  let served = 0;
  for (let one = 0; one < 100; one++) void limit.waitForSlot().then(() => served++);
  const servedAfter = async (ms: number) => {
    await clock.advance(ms);
    return served;
  };
  expect(await servedAfter(900)).toBe(0);
  expect(await servedAfter(200)).toBe(8);
  expect(await servedAfter(1_000)).toBe(24);
});

test("one node's clock refusal doesn't reduce the limit for extensions", async () => {
  const clock = new VirtualClock();
  const nodes = testNodes(3, clock);
  const protocol = testProtocol(nodes, clock);
  const wish = { nodeKeys: ["k"], owner: "o", ttlMs: 10_000, minValidityMs: 0 };
  const granted = protocol.attempt(wish);
  await clock.advance(10);
  const grant = await granted;
  if (grant.kind !== "granted") throw new Error("a free lock was not granted");
  const wrong = nodes[0];
  if (wrong === undefined) throw new Error("there are three nodes");
  wrong.ask = (_, reply) =>
    void clock.at(clock.now(), () =>
      reply({ kind: "refused", reason: "clock", nowUs: 2 * wrong.nowUs, tookMs: 0 }),
    );
  const narrow = vi.spyOn(Object.getPrototypeOf(createShares(clock).extensionLimit), "narrow");
  const extended = grant.lock.extend(10_000);
  await clock.advance(10);
  expect((await extended).kind).toBe("renewed");
  expect(narrow).not.toHaveBeenCalled();
  vi.restoreAllMocks();
});

test("a closing locker frees its concurrency slots, and its own calls stop waiting", async () => {
  const { closing, first, second, began } = await crowd(4);
  const served: string[] = [];
  void first.waitForSlot().then(() => served.push("first"));
  void second.waitForSlot().then(() => served.push("second"));
  closing.abort();
  await Promise.resolve();
  expect(served.sort()).toEqual(["first"]);
  second.freeSlot(0);
  await Promise.resolve();
  expect(served).toEqual(["first", "second"]);
  for (let one = 0; one < 5; one++) first.freeSlot(began);
  expect(() => first.freeSlot(began)).toThrow("bug:");
});

test("sends a burst of 3,000 attempts in batches, wins them all and frees every slot", async () => {
  const clock = new VirtualClock();
  const nodes = testNodes(3, clock);
  const protocol = testProtocol(nodes, clock);
  const attempts = Array.from({ length: 3_000 }, (_, index) =>
    protocol.attempt({
      nodeKeys: [`k${index}`],
      owner: "o",
      ttlMs: 10_000,
      minValidityMs: 0,
    }),
  );
  expect(nodes.map(({ asked }) => asked.length)).toEqual([1_024, 1_024, 1_024]);
  await clock.advance(100);
  for (const outcome of await Promise.all(attempts)) expect(outcome.kind).toBe("granted");
  const again = protocol.attempt({
    nodeKeys: ["k"],
    owner: "o",
    ttlMs: 10_000,
    minValidityMs: 0,
  });
  await clock.advance(10);
  expect((await again).kind).toBe("granted");
});

test("if all nodes hang, attempts queued for a slot also fail with a timeout", async () => {
  const clock = new VirtualClock();
  const nodes = testNodes(3, clock);
  for (const node of nodes) node.isMute = true;
  const protocol = testProtocol(nodes, clock);
  const attempts = Array.from({ length: 3_000 }, (_, index) =>
    protocol.attempt({
      nodeKeys: [`k${index}`],
      owner: "o",
      ttlMs: 10_000,
      minValidityMs: 0,
    }),
  );
  await clock.advance(900); // Three batches, each taking one node timeout.
  const outcomes = await Promise.all(attempts);
  const reasons = outcomes.map((outcome) => outcome.kind === "denied" && outcome.reports()[0]?.reason);
  expect(outcomes.every((outcome) => outcome.kind === "denied" && outcome.why === "unreachable")).toBe(true);
  expect(new Set(reasons)).toEqual(new Set(["timeout"]));
});

test("an abandoned attempt is never sent, and doesn't delay others", async () => {
  const clock = new VirtualClock();
  const nodes = testNodes(3, clock);
  const protocol = testProtocol(nodes, clock);
  const attempt = (key: string, way?: { hasEnded: boolean }) =>
    protocol.attempt({ nodeKeys: [key], owner: "o", ttlMs: 10_000, minValidityMs: 0 }, way);
  const first = Array.from({ length: 1_024 }, (_, index) => attempt(`k${index}`));
  for (let each = 0; each < 3_000; each++) void attempt(`given up ${each}`, { hasEnded: true });
  const last = attempt("last");
  await clock.advance(10);
  for (const outcome of await Promise.all([...first, last])) expect(outcome.kind).toBe("granted");
  expect(nodes.map(({ asked }) => asked.length)).toEqual([1_025, 1_025, 1_025]);
});

test("the primaries of a cluster divide one server's share of attempts", () => {
  const { attemptLimit } = createShares(
    new VirtualClock(),
    undefined,
    () => 0,
    () => 4,
  );
  let places = 0;
  for (; attemptLimit.hasRoom; places++) attemptLimit.takeSlot();
  expect(places).toBe(64);
});

test("C8: an operation takes as many slots as it weighs, also after a wait", async () => {
  const { extensionLimit } = createShares(new VirtualClock(), undefined, () => 0);
  extensionLimit.takeSlot(256);
  const admitted: number[] = [];
  for (const index of [0, 1, 2]) void extensionLimit.waitForSlot(128).then(() => admitted.push(index));
  extensionLimit.freeSlot(0, 256);
  await Promise.resolve();
  expect(admitted).toEqual([0, 1]);
});
