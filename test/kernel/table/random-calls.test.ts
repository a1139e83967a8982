/** Random calls on the short ways of 2-usual.lua, and on the rules that those skip. */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { type Asked, at, LONE, ONLY_RULES, QUORUM, Server } from "./server.ts";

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

test("any calls get the same replies and leave the same state with the short ways and without", async () => {
  const terms = oneOf(LONE, QUORUM, { ...LONE, isGuarded: false }, { ...QUORUM, hasForeignClients: true });
  await fc.assert(
    fc.property(terms, fc.array(step, { minLength: 12, maxLength: 12 }), (each, steps) => {
      const [usual, general] = [new Server(each), Object.assign(new Server(each), { script: ONLY_RULES })];
      for (const server of [usual, general]) server.takeAll([{ key: "a" }, { key: "b" }, { key: "c" }]);
      for (const run of steps) expect([run(usual), usual.state]).toEqual([run(general), general.state]);
    }),
    { numRuns: 120 },
  );
});
