/** The short way of extensions in 2-usual.lua, beside the rules that it skips. */
import { expect, test } from "vitest";

import { LUA } from "../../../src/table/script.ts";
import { at, ONLY_RULES, QUORUM, Server, unused, USED } from "./server.ts";

const ONLY_USUAL = LUA.slice(0, LUA.indexOf("local fields"));
const PLACE = { sinceUs: at(0), staysMs: 3_000, claimMs: 0, owner: "carol" };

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
    return [server.to(ms).takeAll([first, { ...first, key: "b", ...second }]), server.state];
  });
  expect(usual).toEqual(general);
});

test("a holder is no pattern", () => {
  const server = new Server();
  server.take({ holder: "a-b.%" });
  server.script = ONLY_USUAL;
  expect(server.verdict({ holder: "a-b.%", kind: "extend", fence: at(0) })).toBe("granted");
});

test("the script that the tests take for the rules has no short way", () => {
  const server = Object.assign(new Server(), { script: ONLY_RULES });
  server.take();
  server.take({ kind: "extend", fence: at(0) });
  expect(server.commands).not.toContain("MGET");
});
