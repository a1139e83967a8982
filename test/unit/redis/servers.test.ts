/** Which per-server state the lockers of a process share. */
import { expect, test } from "vitest";

import { SystemClock } from "../../../src/clock/system-clock.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import {
  ConnectionEndedError,
  type ConnectionTimes,
  type Dialler,
  type SessionTerms,
} from "../../../src/redis/connection.ts";
import { identityOf, madeFrom } from "../../../src/redis/identity.ts";
import { Link } from "../../../src/redis/link.ts";
import type { Query } from "../../../src/redis/reader.ts";
import { Servers } from "../../../src/redis/servers.ts";

const TIME: Query<unknown> = { name: "TIME", ask: (server) => server.call("TIME") };

/** The server replies to TIME after 10 ms, with the time of the request. */
function setUp(sharesChannels = true) {
  const clock = new VirtualClock();
  const servers = new Servers(clock, () => 0);
  const redis = {
    isDown: false,
    role: "master",
    dials: 0,
    sessions: [] as SessionTerms[],
    asked: [] as string[],
  };
  const dialler: Dialler = {
    name: "n1",
    sharesChannels,
    open: async (terms) => {
      redis.dials++;
      if (redis.isDown) throw new Error("refused");
      redis.sessions.push(terms);
      return {
        send: async ([command = ""]) => {
          if (command === "SCRIPT") return [0];
          if (command === "INFO") return `role:${redis.role}`;
          redis.asked.push(command);
          const at = clock.now();
          return new Promise((resolve) => clock.at(at + 10, () => resolve(at)));
        },
        subscribe: async () => {},
        unsubscribe: async (channel) => redis.asked.push(`unsubscribe ${channel}`),
      };
    },
  };
  const link = (times: Partial<ConnectionTimes> = {}, input = dialler) => {
    // Outside a cluster, further dials would check whether the address has several servers.
    const made = new Link(servers, input, {
      connectTimeoutMs: 100,
      silenceMs: 1_000,
      isOfCluster: true,
      ...times,
    });
    const events: string[] = [];
    made.open({ up: () => events.push("up"), down: ({ detail }) => events.push(detail) });
    return Object.assign(made, { events });
  };
  const live = () => redis.sessions.filter(({ signal }) => !signal.aborted).length;
  return { clock, servers, redis, dialler, link, live };
}

test("100 lockers share one connection, which closes with the last locker", async () => {
  const { clock, link, live } = setUp();
  const early = Array.from({ length: 99 }, () => link());
  await clock.advance(1);
  const late = link();
  await Promise.all(early.map((each) => each.close()));
  await clock.advance(0);
  expect([live(), late.isReady, late.events]).toEqual([1, true, ["up"]]);
  await late.close();
  expect([live(), clock.pending]).toEqual([0, 0]);
  const next = link();
  await clock.advance(1);
  expect(next.isReady).toBe(true);
});

test.each([false, true])("closing the last locker cancels all system timers (unref: %s)", async (unref) => {
  const alarms = new Set<() => void>();
  const clock = new SystemClock({
    monotonicMs: () => 0,
    wallMs: () => 0,
    bootMs: () => undefined,
    alarm: (_, ring) => {
      alarms.add(ring);
      return { cancel: () => void alarms.delete(ring), hold: () => {} };
    },
    close: () => {},
  });
  const times = { connectTimeoutMs: 100, silenceMs: 1_000, unref };
  const link = new Link(new Servers(clock, () => 0), setUp().dialler, times);
  await new Promise<void>((resolve) => link.open({ up: () => resolve(), down: () => {} }));
  expect(alarms.size).toBe(1);
  await link.close();
  expect(alarms.size).toBe(0);
});

test.each([
  [{ isExclusive: true }, 3],
  [{ clientName: "other" }, 2],
  [{ silenceMs: 2_000 }, 2],
])("two lockers with %o and a default locker use %i connections", async (times, connections) => {
  const { clock, link, live } = setUp();
  for (const each of [{}, times, times]) link(each);
  await clock.advance(1);
  expect(live()).toBe(connections);
});

test("a closing locker gets its pending replies, then sends and receives nothing", async () => {
  const { clock, redis, link } = setUp();
  const [closing, staying] = [link(), link()];
  await clock.advance(1);
  void closing.call("TIME");
  const closedAt = closing.close().then(() => clock.now());
  await clock.advance(50);
  expect(await closedAt).toBe(11);
  await expect(closing.call("TIME")).rejects.toBeInstanceOf(ConnectionEndedError);
  redis.sessions[0]?.ended("reset");
  expect([closing.events, staying.events]).toEqual([["up"], ["up", "reset"]]);
});

test("30 lockers reconnect to a dead server no more often than one, and a new locker skips the backoff", async () => {
  const [one, many] = [setUp(), setUp()];
  one.redis.isDown = many.redis.isDown = true;
  one.link();
  const links = Array.from({ length: 30 }, () => many.link());
  await one.clock.advance(20_000);
  await many.clock.advance(20_000);
  expect(many.redis.dials).toBe(one.redis.dials);
  expect(new Set(links.map(({ lastError }) => lastError.detail))).toEqual(new Set(["refused"]));
  many.redis.isDown = false;
  links.push(many.link());
  await many.clock.advance(0);
  expect(links.every(({ isReady }) => isReady)).toBe(true);
});

test.each([
  [false, "up"],
  [true, "refused"],
])(
  "a locker that joins a dead connection sees only the next connect's result (server down: %s)",
  async (isDown, event) => {
    const { clock, redis, link } = setUp();
    const early = link();
    await clock.advance(1);
    const late = link();
    redis.isDown = isDown;
    redis.sessions[0]?.ended("reset");
    await clock.advance(60);
    expect([early.events, late.events]).toEqual([["up", "reset", event], [event]]);
  },
);

test("a locker that joins a connection to a demoted server triggers a reconnect", async () => {
  const { clock, redis, link, live } = setUp();
  const early = link();
  await clock.advance(1);
  redis.role = "slave";
  const late = link();
  await clock.advance(1);
  expect([redis.dials, live(), early.events, late.events]).toEqual([2, 1, ["up", "up"], ["up"]]);
});

test.each(["username", "password"])("a client with a different %s doesn't share the connection", (name) => {
  const client = { options: { [name]: "old" }, duplicate: () => ({}) };
  const before = identityOf(client);
  client.options[name] = "new";
  expect(identityOf(client)).not.toBe(before);
});

test("lockers in the same tick share a server reading, and later ones get another", async () => {
  const { clock, redis, link } = setUp();
  const [first, second, third] = [link(), link(), link()];
  await clock.advance(1);
  const readings = [first.read(TIME), second.read(TIME)];
  await clock.advance(5);
  readings.push(second.read(TIME), third.read(TIME));
  await clock.advance(20);
  expect(await Promise.all(readings)).toEqual([1, 1, 6, 6]);
  expect(redis.asked).toHaveLength(2);
});

test.each([0, 1])(
  "lockers stop sharing a connection on reconnect after the options of locker %i change",
  async (index) => {
    const { clock, redis, dialler, link, live } = setUp();
    const options = [{ password: "old" }, { password: "old" }];
    const links = options.map((each) => link({}, madeFrom([each], { ...dialler })));
    await clock.advance(1);
    expect(live()).toBe(1);
    Object.assign(options[index] ?? {}, { password: "new" });
    redis.sessions[0]?.ended("reset");
    await clock.advance(100);
    expect([live(), ...links.map(({ isReady }) => isReady)]).toEqual([2, true, true]);
  },
);

test("changing one locker's options during a connect doesn't move other lockers to that connection", async () => {
  const { clock, redis, dialler, link } = setUp();
  const own = { port: 1 };
  const first = link({}, madeFrom([own], { ...dialler }));
  const second = link({}, madeFrom([{ port: 1 }], { ...dialler }));
  await clock.advance(1);
  own.port = 2;
  first.server?.connection.open();
  own.port = 1;
  await clock.advance(1);
  const third = link({}, madeFrom([{ port: 1 }], { ...dialler }));
  expect(second.server).not.toBe(first.server);
  expect([third.server === second.server, second.isReady, redis.dials]).toEqual([true, true, 3]);
});

test.each(["listens", "joins"])(
  "a locker that %s after the connection's options changed leaks no connection",
  async (act) => {
    const { clock, redis, dialler, link, live } = setUp();
    const own = { password: "old" };
    const other = () => link({}, madeFrom([{ password: "old" }], { ...dialler }));
    redis.isDown = act === "joins";
    const links = [link({}, madeFrom([own], { ...dialler })), other()];
    await clock.advance(1);
    [own.password, redis.isDown] = ["new", false];
    if (act === "joins") links.push(other());
    else
      links[1]?.listen(
        "w",
        () => {},
        () => {},
      );
    await clock.advance(100);
    expect(links.every(({ isReady }) => isReady)).toBe(true);
    expect(links.at(-1)?.server).not.toBe(links[0]?.server);
    await Promise.all(links.map((each) => each.close()));
    await clock.advance(0);
    expect([live(), clock.pending]).toEqual([0, 0]);
  },
);

test("compares connection options by value, but functions and instances by reference", () => {
  const credentials = () => ({});
  const options = (ca: string) => ({ host: "a", credentials, tls: { ca: [Buffer.from(ca)] } });
  expect(identityOf(options("x"))).toBe(identityOf(options("x")));
  expect(identityOf({ host: "a", db: 1 })).toBe(identityOf({ db: 1, host: "a" }));
  const different = [
    options("x"),
    options("y"),
    { ...options("x"), credentials: () => ({}) },
    new Map(),
    new Map(),
  ];
  expect(new Set(different.map((each) => identityOf(each))).size).toBe(different.length);
});

test.each([
  [true, 1],
  [false, 20],
])("with sharesChannels %s, 20 waiting lockers add %i connections", async (shares, added) => {
  const { clock, redis, link, live } = setUp(shares);
  const links = Array.from({ length: 20 }, () => link());
  links.forEach((each, index) =>
    each.listen(
      `w${index}`,
      () => {},
      () => {},
    ),
  );
  await clock.advance(1);
  expect(live()).toBe(1 + added);
  await links.shift()?.close();
  expect(redis.asked).toEqual(shares ? ["unsubscribe holdfast:wake:w0"] : []);
  expect(links.every(({ isListening }) => isListening)).toBe(true);
  for (const each of links) each.stopListening();
  await clock.advance(1);
  expect(live()).toBe(1);
});

test("the subscriber connection of 20 lockers reconnects once per server change or disconnect", async () => {
  const { clock, redis, link } = setUp();
  const links = Array.from({ length: 20 }, () => link());
  links.forEach((each, index) =>
    each.listen(
      `w${index}`,
      () => {},
      () => {},
    ),
  );
  for (const runId of ["a", "b"])
    for (const each of links) {
      await clock.advance(60);
      each.server?.identify(runId);
    }
  expect(redis.dials).toBe(3);
  redis.sessions[0]?.ended("reset");
  await clock.advance(1_000);
  expect(redis.dials).toBe(5);
  expect(links.every(({ isListening }) => isListening)).toBe(true);
});
