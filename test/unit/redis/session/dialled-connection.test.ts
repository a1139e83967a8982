/** When a connection reconnects, and what happens to its previous session. */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import { ConnectionEndedError, type Session, type SessionTerms } from "../../../../src/redis/connection.ts";
import { DialledConnection } from "../../../../src/redis/session/dialled-connection.ts";

const CONNECT_TIMEOUT_MS = 100;

/** Replies only when the test triggers it. */
class Server {
  dials: number[] = [];
  /** If set, connecting fails with this message. */
  refuses: string | undefined;
  isHung = false;
  onDial: (() => void) | undefined;
  readonly sessions: { readonly terms: SessionTerms; readonly answers: ((answer: string) => void)[] }[] = [];

  open(clock: VirtualClock, terms: SessionTerms): Promise<Session> {
    this.dials.push(clock.now());
    this.onDial?.();
    if (this.refuses !== undefined) return Promise.reject(new Error(this.refuses));
    if (this.isHung) return new Promise(() => {});
    const session = { terms, answers: [] as ((answer: string) => void)[] };
    this.sessions.push(session);
    return Promise.resolve({
      send: ([command]) =>
        command === "SCRIPT"
          ? Promise.resolve([0])
          : new Promise((resolve, reject) => {
              session.answers.push(resolve);
              terms.signal.addEventListener("abort", () => reject(new Error("aborted")));
            }),
      subscribe: () => Promise.resolve(),
      sendScript: () => {},
    });
  }

  get live(): number {
    return this.sessions.filter(({ terms }) => !terms.signal.aborted).length;
  }
}

function setUp(chance = 0, connectTimeoutMs = CONNECT_TIMEOUT_MS) {
  const clock = new VirtualClock();
  const server = new Server();
  const heard: string[] = [];
  const connection = new DialledConnection(
    {
      name: "n1",
      open: (terms) => server.open(clock, terms),
    },
    { connectTimeoutMs, silenceMs: 1_000, chance: () => chance },
    clock,
    { up: () => heard.push("up"), down: ({ detail }) => heard.push(`down: ${detail}`) },
  );
  return { clock, server, heard, connection };
}

const gaps = ({ dials }: Server): number[] => dials.slice(1).map((at, index) => at - (dials[index] ?? 0));

test.each([
  [0, [50, 100, 150, 200], 1_000],
  [0.5, [37.5, 75, 112.5, 150], 750],
])("retries failed connections forever with capped backoff (jitter %d)", async (chance, first, last) => {
  const { clock, server, heard, connection } = setUp(chance);
  server.refuses = "no";
  connection.open();
  await clock.advance(60_000);
  const found = gaps(server);
  expect(found.slice(0, 4)).toEqual(first);
  expect(found.at(-1)).toBe(last);
  expect(Math.max(...found)).toBe(last);
  expect(heard.at(-1)).toBe("down: no");
});

test("backs off on repeated reconnect requests, and resets after a quiet period", async () => {
  const { clock, server, connection } = setUp();
  connection.open();
  await clock.advance(10_000);
  const again = async (ms: number) => {
    for (let at = 0; at < ms; at += 10) {
      connection.redial();
      await clock.advance(10);
    }
  };
  await again(30_000);
  const found = gaps(server).slice(1);
  expect(found.slice(0, 3)).toEqual([100, 200, 400].map((ms) => expect.closeTo(ms, -2) as number));
  expect(found.at(-1)).toBeGreaterThanOrEqual(1_000);
  expect(server.live).toBe(1);
  await clock.advance(10_000);
  const last = server.dials.length;
  connection.redial();
  await clock.advance(51);
  expect(server.dials).toHaveLength(last + 1);
});

test("keeps using the old connection until the new connection is up, and drains its replies", async () => {
  const { clock, server, heard, connection } = setUp();
  connection.open();
  await clock.advance(0);
  const asked = connection.call("GET", "a");
  server.refuses = "no route";
  connection.redial();
  await clock.advance(400);
  expect([connection.isReady, connection.session, heard]).toEqual([true, 1, ["up"]]);
  server.refuses = undefined;
  await clock.advance(200);
  expect([connection.session, heard, server.live]).toEqual([2, ["up", "up"], 2]);
  server.sessions[0]?.answers[0]?.("b");
  expect(await asked).toBe("b");
  expect(server.live).toBe(1);
});

test("closes a replaced connection that never replies after the silence timeout", async () => {
  const { clock, server, connection } = setUp();
  connection.open();
  await clock.advance(0);
  const asked = connection.call("GET", "a").catch((error: unknown) => error);
  connection.redial();
  await clock.advance(60);
  expect(server.live).toBe(2);
  await clock.advance(1_000);
  expect(server.live).toBe(1);
  expect(await asked).toBeInstanceOf(ConnectionEndedError);
  expect(connection.isReady).toBe(true);
});

test("reports down, then up, if the connection drops while its replacement is connecting", async () => {
  const { clock, server, heard, connection } = setUp();
  connection.open();
  await clock.advance(0);
  connection.redial();
  server.sessions[0]?.terms.ended("it hung up");
  expect([connection.isReady, heard]).toEqual([false, ["up", "down: it hung up"]]);
  await clock.advance(50);
  expect([connection.isReady, heard.at(-1), server.dials.length]).toEqual([true, "up", 2]);
});

test("times out a hanging connect and tries again", async () => {
  const { clock, server, heard, connection } = setUp();
  server.isHung = true;
  connection.open();
  await clock.advance(2 * CONNECT_TIMEOUT_MS + 10);
  expect(heard).toEqual(["down: connect timed out"]);
  server.isHung = false;
  await clock.advance(50);
  expect(connection.isReady).toBe(true);
});

test("close() stops all connections and reconnects, whatever was in progress", async () => {
  for (const ms of [0, 10, 49, 50, 55]) {
    const { clock, server, connection } = setUp();
    connection.open();
    await clock.advance(0);
    connection.redial();
    await clock.advance(ms);
    const closed = connection.close();
    const { length } = server.dials;
    await clock.advance(5_000);
    await closed;
    connection.redial();
    await clock.advance(5_000);
    expect([server.live, server.dials.length], `${ms} ms`).toEqual([0, length]);
  }
});

test("a connection closed by the server counts as reconnecting until a connect fails", async () => {
  const { clock, server, connection } = setUp();
  connection.open();
  expect(connection.phase).toBe("connecting");
  await clock.advance(10);
  expect(connection.phase).toBe("open");
  server.refuses = "no";
  server.sessions[0]?.terms.ended("the connection was closed");
  expect(connection.phase).toBe("reconnecting");
  await clock.advance(50);
  expect(connection.phase).toBe("down");
  await connection.close();
  expect(connection.phase).toBe("closed");
});

test.each([undefined, "no"])("is replacing until the next dial has ended (refusal: %s)", async (refusal) => {
  const { clock, server, connection } = setUp();
  connection.open();
  await clock.advance(10);
  server.refuses = refusal;
  connection.redial();
  expect([connection.phase, connection.isReady]).toEqual(["replacing", true]);
  await clock.advance(50);
  expect(connection.phase).toBe("open");
});

test.each([
  [5_000, false],
  [60_000, true],
])(
  "silence after %d ms of idleness is blamed on the connection instead of the server: %s",
  async (idleMs, isBlamed) => {
    const { clock, server, connection } = setUp();
    connection.open();
    await clock.advance(10);
    void connection.call("PING");
    server.sessions[0]?.answers[0]?.("PONG");
    await clock.advance(idleMs);
    server.isHung = true;
    connection.call("PING").catch(() => {});
    expect(connection.phase).toBe(isBlamed ? "doubted" : "open");
    await clock.advance(1_020);
    expect(connection.phase).toBe(isBlamed ? "reconnecting" : "down");
    await clock.advance(1_000);
    expect(connection.phase).toBe("down");
  },
);

describe("a request that stalls after an idle time", () => {
  async function stalled(idleMs = 2_000) {
    const parts = setUp(0, 1_000);
    parts.connection.open();
    await parts.clock.advance(idleMs);
    return { ...parts, asked: parts.connection.call("GET", "a").catch((error: unknown) => error) };
  }

  test("ends its session as soon as a new connection is answered", async () => {
    const { clock, heard, connection, asked } = await stalled();
    await clock.advance(130);
    expect(heard).toEqual(["up", expect.stringContaining("dropped without a reset"), "up"]);
    expect([connection.phase, await asked]).toEqual(["open", expect.any(ConnectionEndedError)]);
  });

  test("keeps its session if the server was only slow", async () => {
    const { clock, server, heard, asked } = await stalled();
    server.onDial = () => server.sessions[0]?.answers[0]?.("b");
    await clock.advance(5_000);
    expect([await asked, heard, server.live, server.dials.length]).toEqual(["b", ["up"], 1, 2]);
  });

  test("keeps its session if the server takes no new connections", async () => {
    const { clock, server, heard, asked } = await stalled();
    server.refuses = "ERR max number of clients reached";
    await clock.advance(500);
    server.sessions[0]?.answers[0]?.("b");
    await clock.advance(5_000);
    expect([await asked, heard, server.dials.length]).toEqual(["b", ["up"], 2]);
  });

  test("doesn't wait for a second connection that began in the same outage", async () => {
    const { clock, server, connection } = await stalled();
    server.isHung = true;
    await clock.advance(500);
    server.isHung = false;
    await clock.advance(560);
    expect([connection.phase, connection.session]).toEqual(["open", 2]);
  });

  test("is not checked on a session in steady use", async () => {
    const { clock, server } = await stalled(100);
    await clock.advance(900);
    expect(server.dials).toHaveLength(1);
  });
});
