/** W1 to W3: the lines of waiters on a server. */
import { expect, test } from "vitest";

import { READERS } from "../../../src/table/names.ts";
import { at, Server } from "./server.ts";

const EXTEND = { kind: "extend", fence: at(0) } as const;

/** Asks as a waiter that listens, and began to wait at `sinceMs`. */
function wait(
  server: Server,
  name: string,
  sinceMs: number,
  { claimMs = 0, ...asked }: { claimMs?: number; shape?: string; keys?: string[] } = {},
) {
  server.heard.getOrInsert(name, []);
  const place = { sinceUs: at(sinceMs), staysMs: 5_000, claimMs, owner: name };
  return server.take({ holder: name, place, ...asked }, { waiter: name });
}

const lineOf = (server: Server, key = "k") => server.read(key).keys[0]?.waiters.map(({ waiter }) => waiter);

function held(asked = {}): Server {
  const server = new Server();
  server.take(asked);
  return server;
}

test("W1, W2: a release tells only the oldest waiter, and replies with its key", () => {
  const server = held();
  server.take({ key: "other" });
  wait(server, "late", -1);
  wait(server, "early", -2);
  expect(server.give({ key: "other" }, {})).toEqual(["k"]);
  expect([Object.fromEntries(server.heard), lineOf(server)]).toEqual([{ late: [], early: ["k"] }, ["late"]]);
});

test("a handover within a locker tells nobody, nor does a reader that leaves others behind", () => {
  const [written, read] = [held(), held({ shape: "s" })];
  read.take({ holder: "bob", shape: "s" });
  for (const server of [written, read]) wait(server, "carol", 0);
  wait(read, "dave", -1, { shape: "s" });
  expect([written.give({ wakes: false }), read.give()]).toEqual([[], []]);
  expect([written, read].map(({ heard }) => heard.get("carol"))).toEqual([[], []]);
});

test("a release after the last waiter has lapsed lets calls take the usual path again", () => {
  const server = held({ ttlMs: 9_000 });
  server.take({ key: "other", ttlMs: 9_000 });
  wait(server, "bob", 0);
  server.to(5_000).give({ key: "other" });
  expect(server.rest).toContain("waiting");
  server.to(5_000.001).give();
  expect(server.rest).toEqual([]);
});

test.each([
  ["x", "x", "reserved"],
  ["x", "s", "reserved"],
  ["s", "x", "reserved"],
  ["s", "s", undefined],
])("W2: a key that is reserved for %s refuses a later %s as %s", (shape, later, reason) => {
  const server = held();
  wait(server, "bob", -5, { shape, claimMs: 30 });
  server.give();
  const refusal = reason && { reason, holder: "bob", remainingMs: 30 };
  expect(wait(server.to(0.5), "carol", -4, { shape: later })).toMatchObject(refusal || { mark: 6 });
  expect([wait(server, "bob", -5, { shape }).reason, lineOf(server)]).toEqual([
    undefined,
    reason ? ["carol"] : [],
  ]);
});

test("W2: a reservation stops a call without a place, but no earlier waiter and no lease", () => {
  const reserved = () => {
    const server = held();
    wait(server, "bob", -5, { claimMs: 30 });
    server.give();
    return server;
  };
  expect([
    reserved().verdict({ holder: "carol" }),
    reserved().verdict(EXTEND),
    reserved().verdict({}, { waiter: "bob" }),
  ]).toEqual(["reserved", "granted", "granted"]);
  expect(wait(reserved(), "carol", -5).reason).toBeUndefined();
});

test("W3: a new reader defers to an earlier writer that still listens", () => {
  const server = held({ shape: "s" });
  wait(server, "bob", -5);
  expect(wait(server, "carol", -4, { shape: "s" })).toMatchObject({
    reason: "held",
    holder: READERS,
    remainingMs: 1_000,
  });
  server.heard.delete("bob");
  expect(wait(server, "dave", -3, { shape: "s" }).reason).toBeUndefined();
});

test("a waiter without a reservation doesn't stop a call for a free key", () => {
  const server = held();
  wait(server, "bob", -5);
  server.give({ wakes: false });
  expect(server.verdict({ holder: "carol" })).toBe("granted");
});

test("W1: a call stands in the line of the key that has refused it, and in none of another library's lock", () => {
  const server = held();
  server.run("SET", "theirs", "value");
  wait(server, "bob", 0, { keys: ["free", "k"], shape: "xs" });
  wait(server, "carol", 0, { keys: ["theirs"] });
  server.take({ holder: "dave" }, { waiter: "bob" });
  expect(["free", "k", "theirs"].map((key) => lineOf(server, key))).toEqual([[], ["bob"], []]);
  expect(server.field("holdfast:key:line:k")).toContain(" s bob ");
});

test("an extension counts the other clients that wait, and tells none", () => {
  const server = held({ keys: ["k", "l"] });
  for (const name of ["me", "bob", "carol"]) wait(server, name, 0);
  wait(server, "dave", 0, { keys: ["l"] });
  server.order(
    { op: "queue", key: "k", isWatcher: true, place: { sinceUs: 1, staysMs: 9, claimMs: 0, owner: "" } },
    "eve",
  );
  expect(server.take({ ...EXTEND, keys: ["k", "l"] }).waiters).toBe(3);
  expect([...server.heard.values()].flat()).toEqual([]);
});

test.each([
  ["a downgrade", "s", (server: Server) => server.take({ ...EXTEND, shape: "s" })],
  ["a kept lock", "x", (server: Server) => server.take({ ...EXTEND, kind: "keep" })],
  ["a revocation", "x", (server: Server) => server.order({ op: "revoke", keys: ["k"], holder: "alice" })],
])("%s tells the waiter for %s", (_, shape, step) => {
  const server = held();
  wait(server, "bob", 0, { shape });
  step(server);
  expect(server.heard.get("bob")).toEqual(["k"]);
});

test("a waiter that leaves passes its turn on, also on a full server", () => {
  const server = held();
  for (const name of ["bob", "carol"]) wait(server, name, 0);
  server.give({ wakes: false });
  server.isFull = true;
  server.order(
    { op: "queue", key: "k", isWatcher: false, place: { sinceUs: at(1), staysMs: 9, claimMs: 0, owner: "" } },
    "dave",
  );
  expect(server.heard.get("bob")).toEqual([]);
  server.order({ op: "queue", key: "k", isWatcher: false }, "bob");
  expect([server.heard.get("carol"), lineOf(server)]).toEqual([["k"], ["dave"]]);
});
