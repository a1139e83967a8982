/** A silent connection is dropped; one that only appears silent is kept. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { DialledConnection } from "../../../../src/redis/session/dialled-connection.ts";

const SILENCE_MS = 1_000;

/** After the login, the server replies only when the test triggers it. */
async function setUp() {
  const clock = new VirtualClock();
  const gaveUp: string[] = [];
  const answers: ((answer: string) => void)[] = [];
  const connection = new DialledConnection(
    {
      name: "n1",
      open: () =>
        Promise.resolve({
          send: ([command]) =>
            command === "SCRIPT"
              ? Promise.resolve([0])
              : new Promise<string>((resolve) => answers.push(resolve)),
          subscribe: () => Promise.resolve(),
          sendScript: () => {},
        }),
    },
    { connectTimeoutMs: 100, silenceMs: SILENCE_MS, chance: () => 0 },
    clock,
    { up: () => {}, down: ({ detail }) => gaveUp.push(detail) },
  );
  connection.open();
  await clock.advance(1);
  const ask = () => void connection.call("PING").catch(() => {});
  return { clock, gaveUp, connection, ask, answer: () => answers.shift()?.("PONG") };
}

test("drops a silent connection, and reports it once", async () => {
  const { clock, gaveUp, ask } = await setUp();
  ask();
  ask();
  await clock.advance(SILENCE_MS + 2);
  expect(gaveUp).toEqual([`no reply to any request for ${SILENCE_MS} ms`]);
});

test("any reply keeps the connection alive", async () => {
  const { clock, gaveUp, ask, answer } = await setUp();
  ask();
  ask();
  await clock.advance(SILENCE_MS / 2);
  answer();
  await clock.advance(1.4 * SILENCE_MS);
  expect(gaveUp).toEqual([]);
  await clock.advance(0.2 * SILENCE_MS);
  expect(gaveUp).toHaveLength(1);
});

test("a paused process reads pending replies before it drops the connection", async () => {
  const { clock, gaveUp, ask, answer } = await setUp();
  ask();
  // The event loop runs timers before it reads sockets.
  clock.at(clock.now() + SILENCE_MS + 0.5, answer);
  await clock.advance(3 * SILENCE_MS);
  expect(gaveUp).toEqual([]);
});

test("a new connection resets the silence timer", async () => {
  const { clock, gaveUp, connection, ask } = await setUp();
  ask();
  await clock.advance(SILENCE_MS / 2);
  connection.break("ended by the test");
  await clock.advance(3 * SILENCE_MS);
  expect(gaveUp).toEqual(["ended by the test"]);
});

test("the round-trip estimate is the fastest reply of the last 10 to 20 s", async () => {
  const { clock, connection, ask, answer } = await setUp();
  expect(connection.health?.roundTripMs, "of the login").toBe(0);
  await clock.advance(11_000);
  ask();
  await clock.advance(35);
  answer();
  await clock.advance(11_000);
  const found = [];
  for (const ms of [30, 5, 120, 40, 50, 60]) {
    ask();
    await clock.advance(ms);
    answer();
    await clock.advance(6_000);
    found.push(connection.health?.roundTripMs);
  }
  expect(found).toEqual([30, 5, 5, 5, 40, 40]);
});

test("time blocked in WAIT doesn't count as silence", async () => {
  const { clock, connection, ask, answer } = await setUp();
  void connection.call("WAIT", 1, 250);
  await clock.advance(300);
  expect(connection.health?.quietForMs).toBe(50);
  answer();
  await clock.advance(0);
  void connection.call("WAIT", 1, 250);
  answer();
  await clock.advance(0);
  ask();
  await clock.advance(100);
  expect(connection.health?.quietForMs).toBe(100);
});
