/** When the user's function for credentials is called. */
import { expect, test } from "vitest";

import { sleep } from "../../../../src/clock/latch.ts";
import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import type { DialTerms, Session } from "../../../../src/redis/connection.ts";
import { Credentials } from "../../../../src/redis/session/credentials.ts";
import { DialledConnection } from "../../../../src/redis/session/dialled-connection.ts";
import { messageOf } from "../../../../src/support/text.ts";

const WRONGPASS = "WRONGPASS invalid username-password pair or user is disabled.";

function setUp() {
  const clock = new VirtualClock();
  const vault = { token: "1", calls: 0, delayMs: 0, isShut: false };
  const server = { token: "1", refusal: WRONGPASS, isDown: false };
  const credentials = new Credentials(async () => {
    vault.calls++;
    await sleep(clock, vault.delayMs);
    if (vault.isShut) throw new Error("the vault is shut");
    return { password: vault.token };
  }, clock);
  const connect = ({ password }: { password: string }, { ended }: DialTerms): Promise<Session> => {
    if (server.isDown) return Promise.reject(new Error("connect ECONNREFUSED"));
    const send = () => {
      if (password === server.token) return Promise.resolve(`logged in with ${password}`);
      ended(server.refusal);
      return Promise.reject(new Error(server.refusal));
    };
    return Promise.resolve({ send, subscribe: () => Promise.resolve() });
  };
  const open = (terms: DialTerms) => credentials.open(terms, connect);
  /** Takes a second. */
  const dial = async (reusesCredentials: boolean): Promise<string> => {
    const life = new AbortController();
    const terms = { signal: life.signal, ended: () => {}, connectTimeoutMs: 1_000, reusesCredentials };
    const outcome = open(terms).then((session) => session.send(["PING"]));
    const said = outcome.then(String, messageOf);
    await clock.advance(1_000);
    life.abort();
    return said;
  };
  return { clock, vault, server, open, dial };
}

test("probes reuse the last credentials, and other dials ask for new ones", async () => {
  const { vault, dial } = setUp();
  for (let probe = 0; probe < 60; probe++) expect(await dial(true)).toBe("logged in with 1");
  expect(vault.calls).toBe(1);
  await dial(false);
  expect(vault.calls).toBe(2);
});

test.each([WRONGPASS, "ERR the token has expired"])("no probe fails in a rotation: %s", async (refusal) => {
  const { vault, server, dial } = setUp();
  server.refusal = refusal;
  for (let token = 1; token <= 10; token++) {
    vault.token = server.token = String(token);
    expect(await dial(true)).toBe(`logged in with ${token}`);
  }
  expect(vault.calls).toBe(10);
});

test("credentials that stay refused are asked for every 8 s", async () => {
  const { vault, server, dial } = setUp();
  await dial(false);
  server.token = "2";
  for (let probe = 0; probe < 20; probe++) expect(await dial(true)).toBe(WRONGPASS);
  vault.calls = 0;
  for (let probe = 0; probe < 80; probe++) await dial(true);
  expect(vault.calls).toBe(10);
});

test("a slow function delays a dial by half a connect timeout, and its answer serves the next", async () => {
  const { clock, vault, server, dial } = setUp();
  await dial(false);
  Object.assign(vault, { delayMs: 5_000, token: "2" });
  expect(await dial(false)).toBe("logged in with 1");
  server.token = "2";
  expect(await dial(true)).toBe(`${WRONGPASS} (new credentials are being fetched)`);
  await clock.advance(5_000);
  expect([await dial(true), vault.calls]).toEqual(["logged in with 2", 2]);
});

test("a refusal comes first in the reason if the function fails too", async () => {
  const { vault, server, dial } = setUp();
  await dial(false);
  server.token = "2";
  vault.isShut = true;
  expect(await dial(true)).toBe(`${WRONGPASS} (no new credentials: the vault is shut)`);
});

test("a full server is no reason to call the function", async () => {
  const { vault, server, dial } = setUp();
  await dial(false);
  Object.assign(server, { token: "", refusal: "ERR max number of clients reached" });
  expect([await dial(true), vault.calls]).toEqual([server.refusal, 1]);
});

test("a connection doesn't call the function while its server is down, and returns with a rotated token", async () => {
  const { clock, vault, server, open } = setUp();
  const faults = new Set<string>();
  const times = { connectTimeoutMs: 1_000, silenceMs: 1_000, chance: () => 0 };
  const events = { up: () => {}, down: ({ detail }: { detail: string }) => faults.add(detail) };
  const connection = new DialledConnection({ name: "n1", open }, times, clock, events);
  server.isDown = true;
  connection.open();
  await clock.advance(60_000);
  expect(vault.calls).toBe(1);
  vault.token = server.token = "2";
  server.isDown = false;
  await clock.advance(1_000);
  expect([connection.phase, ...faults]).toEqual(["open", "connect ECONNREFUSED"]);
});
