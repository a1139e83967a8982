/** The short ways in 2-usual.lua, beside the rules that they skip. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { LUA } from "../../../src/table/script.ts";
import { type Asked, at, LONE, QUORUM, Server, unused, USED } from "./server.ts";

const ONLY_RULES = LUA.replace("has_line = false", "has_line = true");
const ONLY_USUAL = LUA.slice(0, LUA.indexOf("local fields"));
const PLACE = { sinceUs: at(0), staysMs: 3_000, claimMs: 0, owner: "carol" };

const { constantFrom: oneOf } = fc;
const key = oneOf("a", "b", "c");
const lock = fc.record({
  key,
  holder: oneOf("alice", "alice", "alice", "alice", "alice", "alice", "alic", "alicf"),
  keeper: oneOf("-", "-", "-", "-", "-", "-", "-", "other"),
  fence: oneOf(7, at(0), at(0), at(0) + 1, at(300)),
  ttlMs: oneOf(1_000, 1_000, 2_000, 20_000),
});
const locks = fc.uniqueArray(lock, { minLength: 1, selector: (each) => each.key });
const ttlMs = oneOf(1_000, 20_000);
const stepOf = <T>(weight: number, given: fc.Arbitrary<T>, run: (server: Server, given: T) => unknown) => ({
  weight,
  arbitrary: given.map((each) =>
    Object.assign((server: Server) => run(server, each), { [fc.toStringMethod]: () => JSON.stringify(each) }),
  ),
});
const takeAs = (server: Server, each: readonly Asked[], how: Asked) =>
  server.takeAll(each.map((one) => ({ ...one, ...how })));
const step = fc.oneof(
  stepOf(3, fc.tuple(locks, ttlMs), (server, [each, ttlMs]) =>
    takeAs(server, each, { ttlMs, fence: 0, keeper: "-" }),
  ),
  stepOf(8, fc.tuple(locks, oneOf("extend", "extend", "mend", "confirm")), (server, [each, kind]) =>
    takeAs(server, each, { kind }),
  ),
  stepOf(
    1,
    fc.tuple(locks, oneOf<Asked>({ kind: "keep" }, { kind: "adopt", from: "-" }, { shape: "s" })),
    (server, [each, how]) => takeAs(server, each, how),
  ),
  stepOf(1, locks, (server, each) => server.give(...each.map((one) => ({ ...one, keeper: "-" })))),
  stepOf(4, oneOf(1, 500, 400_000, 999_999, 1_000_000, 1_000_001), (server, us) => (server.nowUs += us)),
  stepOf(1, fc.tuple(key, oneOf(["DEL"], ["SET", "theirs"])), (server, [name, [command, ...rest]]) =>
    server.run(command, name, ...rest),
  ),
  stepOf(1, key, (server, name) =>
    server.order({ op: "queue", key: name, isWatcher: false, place: PLACE }, "carol"),
  ),
);

/** Only the rules delete the note that somebody has waited. */
const stateOf = (server: Server) => [
  [...server.fields].filter(([field]) => !field.endsWith(":waiting")).sort(),
  ["a", "b", "c"].map((name) => server.plain(name)),
];

test("any calls get the same replies and leave the same state with the short ways and without", () => {
  const terms = oneOf(LONE, QUORUM, { ...LONE, isGuarded: false }, { ...QUORUM, hasForeignClients: true });
  fc.assert(
    fc.property(terms, fc.array(step, { minLength: 12, maxLength: 12 }), (each, steps) => {
      const [usual, general] = [new Server(each), Object.assign(new Server(each), { script: ONLY_RULES })];
      for (const server of [usual, general]) server.takeAll([{ key: "a" }, { key: "b" }, { key: "c" }]);
      for (const run of steps) expect([run(usual), stateOf(usual)]).toEqual([run(general), stateOf(general)]);
    }),
    { numRuns: 120 },
  );
});

test.each([USED, unused()])(
  "extensions end before the rules, also on a full server, with a waiter for another key (%s)",
  (head) => {
    const server = new Server(QUORUM);
    server.takeAll([{ key: "a" }, { key: "b" }]);
    server.to(1).take({ key: "c" });
    server.order({ op: "queue", key: "other", isWatcher: false, place: PLACE }, "carol");
    server.run("HSET", server.table, "holdfast:key:head", head);
    Object.assign(server.to(1_000), { script: ONLY_USUAL, isFull: true });
    const extensions = ["a", "b", "c"].map((key) => ({ key, kind: "extend", fence: at(0) }) as const);
    // Of locks that were granted together, only the first has details.
    expect(server.ask(extensions)).toEqual([
      at(1_000),
      at(0),
      null,
      null,
      0,
      null,
      null,
      5,
      0,
      2,
      null,
      null,
      5,
      0,
    ]);
    expect(server.give({ key: "a" })).toEqual([]);
  },
);

test.each([
  ["has ended 1 µs ago", 1_000.001, {}],
  ["has another keeper", 1, { keeper: "other" }],
  ["has a lower fence", 1, { fence: at(0) - 1 }],
  ["has a lower fence than the mark", 1, { fence: 7 }],
])("they agree with the rules if the second of two locks %s", (_, ms, second) => {
  const [usual, general] = [LUA, ONLY_RULES].map((script) => {
    const server = Object.assign(new Server(), { script });
    server.takeAll([{ key: "a" }, { key: "b" }]);
    server.run("HSET", server.table, "holdfast:key:mark", `${at(5)}`);
    const first = { key: "a", kind: "confirm", fence: at(0) } as const;
    server.run("SET", "a", "alice");
    server.run("SET", "b", "alice");
    return [server.to(ms).takeAll([first, { ...first, key: "b", ...second }]), stateOf(server)];
  });
  expect(usual).toEqual(general);
});
