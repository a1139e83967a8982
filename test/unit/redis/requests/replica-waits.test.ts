/** G10: one WAIT at a time, which covers only what its session wrote before it. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { ReplicaWaits } from "../../../../src/redis/requests/replica-waits.ts";

const REQUEST = { replicas: 1, timeoutMs: 50, countsOnline: false };
const ONLINE = "slave0:state=online";

function setUp() {
  const clock = new VirtualClock(0);
  const sent: string[] = [];
  const open: ((reply: unknown) => void)[] = [];
  const call = (...words: unknown[]) =>
    new Promise((resolve) => (sent.push(words.join(" ")), open.push(resolve)));
  const connection = { session: 1, call };
  const reply = async (answer: unknown): Promise<void> => {
    await clock.advance(0);
    open.shift()?.(answer);
    await clock.advance(0);
  };
  return { clock, connection, sent, reply, waits: new ReplicaWaits(connection, clock) };
}

test("writes that complete while a WAIT is in flight share the next WAIT", async () => {
  const { clock, sent, reply, waits } = setUp();
  const first = waits.wait(REQUEST);
  await clock.advance(0);
  const later = [waits.wait(REQUEST), waits.wait({ ...REQUEST, countsOnline: true }), waits.wait(REQUEST)];
  await reply(1);
  expect(await first).toEqual({ acknowledged: 1 });
  await reply(2);
  await reply(ONLINE);
  expect(await Promise.all(later)).toEqual(later.map(() => ({ acknowledged: 2, online: 1 })));
  expect(sent).toEqual(["WAIT 1 50", "WAIT 1 50", "INFO replication"]);
});

test("never sends WAIT on a later connection than the write", async () => {
  const { connection, sent, reply, waits } = setUp();
  const old = waits.wait(REQUEST);
  connection.session++;
  const present = waits.wait({ ...REQUEST, timeoutMs: 0.2 });
  await reply(1);
  expect([await old, await present, sent]).toEqual([undefined, { acknowledged: 1 }, ["WAIT 1 1"]]);
});

test("after a WAIT falls short, fails fast until a check finds that the replica has caught up", async () => {
  const { clock, sent, reply, waits } = setUp();
  await clock.advance(7);
  void waits.wait(REQUEST);
  await reply(0);
  expect(await waits.wait(REQUEST)).toEqual({ acknowledged: 0 });
  for (const [count, answer] of [0, 0, 1].entries()) {
    expect([waits.shortage, waits.checks]).toEqual([{ acknowledged: 0 }, { count, lastAt: 7 + 10 * count }]);
    const shared = [waits.checkShortage(), waits.checkShortage()];
    await clock.advance(10);
    await reply(answer);
    await Promise.all(shared);
  }
  await waits.checkShortage();
  expect([waits.shortage, waits.checks, sent.length]).toEqual([undefined, undefined, 4]);
});

test("a replica shortage ends with its connection, or with an error", async () => {
  const { connection, reply, waits } = setUp();
  void waits.wait(REQUEST);
  await reply(0);
  connection.session++;
  expect([waits.shortage, waits.checks]).toEqual([undefined, undefined]);
  void waits.wait(REQUEST);
  await reply(0);
  connection.call = () => Promise.reject(new Error("ended"));
  await waits.checkShortage();
  expect(waits.shortage).toBeUndefined();
});

test("sends no WAIT while another is in flight", async () => {
  const { clock, sent, reply, waits } = setUp();
  void waits.wait(REQUEST);
  await clock.advance(0);
  void waits.wait(REQUEST);
  await clock.advance(0);
  expect(sent).toHaveLength(1);
  await reply(1);
  expect(sent).toHaveLength(2);
});

test("a late check of the old connection doesn't end a shortage on the new one", async () => {
  const { clock, connection, reply, waits } = setUp();
  void waits.wait(REQUEST);
  await reply(0);
  const { call } = connection;
  connection.call = () => new Promise((resolve) => clock.at(10, () => resolve(1)));
  void waits.checkShortage();
  Object.assign(connection, { call, session: 2 });
  void waits.wait(REQUEST);
  await reply(0);
  await clock.advance(10);
  expect(waits.shortage).toEqual({ acknowledged: 0 });
});
