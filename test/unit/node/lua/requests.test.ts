/** How VOTE finds each request's keys and fields, and which commands the usual ones take. */
import { describe, expect, test } from "vitest";

import type { Request } from "../../../../src/node/lock-node.ts";
import { UNPACK_MAX } from "../../../../src/node/lua/constants.ts";
import { START_US, SteppedNode, waiter } from "../../support/stepped-node.ts";

const LOCK = { keys: ["k"], holder: "v", proposal: START_US, tauUs: START_US, ttlMs: 1_000, wakes: true };

/** Its marker has recorded the usual ttl, so that the client sends it. */
function usedNode(): SteppedNode {
  const node = new SteppedNode();
  node.acquire("first", { keys: ["first"] });
  return node;
}

const applyAll = (node: SteppedNode, ...requests: Request[]) =>
  node.state.applyAll(requests, node.terms, node.nowUs);

describe("a request of one key without an obstacle", () => {
  test("takes only the commands that it needs", () => {
    const node = usedNode();
    const commandsFor = (op: "acquire" | "extend" | "release") =>
      node.commandsOf(() => applyAll(node, { op, ...LOCK }, { op, ...LOCK, keys: ["l"] })).join(" ");
    expect(commandsFor("acquire")).toBe("TIME MGET INFO SET SET SET SET");
    node.pass(1);
    expect(commandsFor("extend")).toBe("TIME MGET INFO PEXPIRE SET PEXPIRE SET");
    expect(commandsFor("release")).toBe("TIME MGET DEL");
  });

  test("G11: it needs no INFO while a check is good", () => {
    const node = usedNode();
    Object.assign(node.terms, { provenUntilUs: START_US });
    expect(node.commandsOf(() => node.acquire("v")).join(" ")).toBe("TIME MGET SET SET");
  });

  test("Q7: an extension counts only its own key's waiters", () => {
    const node = usedNode();
    for (const key of ["k", "l"]) node.acquire("v", { keys: [key] });
    node.acquire("w#1.1", { keys: ["l"], waiter: waiter("w#++") });
    node.pass(1);
    expect(node.commandsOf(() => node.extend("v")).join(" ")).toBe("TIME MGET INFO ZCARD PEXPIRE SET");
    expect(node.extend("v", { keys: ["l"] })).toEqual(node.granted({ waiting: 1 }));
  });

  test("N10: it stores the whole end, at any time", () => {
    const node = usedNode();
    node.pass(7_654_321);
    node.acquire("v");
    node.extend("v");
    expect(node.text("{k}:fence")).toBe(`${node.nowUs} ${node.nowUs / 1_000 + 1_000} v`);
  });
});

test("N2: a release behind a refused acquire gets its own fields", () => {
  const node = new SteppedNode({ quarantineMs: START_US / 1_000 + 1 });
  const votes = applyAll(node, { op: "acquire", ...LOCK }, { op: "release", ...LOCK, proposal: 5 });
  expect([votes, node.text("{k}:fence")]).toMatchObject([
    [{ reason: "quarantined" }, { kind: "granted" }],
    "5",
  ]);
});

test("J1: each shared key has its own readers", () => {
  const [node, keys] = [usedNode(), ["a", "b"]];
  node.read("v", { keys, shared: keys });
  expect(keys.map((key) => node.key(key)?.readers?.length)).toEqual([1, 1]);
});

test.each([1, 2, 3, 4, 5, 9])(
  "a request of %d keys passes no command more values than Lua can unpack",
  (count) => {
    // Lua's real limit would take too long to reach.
    const LIMIT = 4;
    const node = usedNode();
    const run = node.state.run.bind(node.state);
    node.state.run = (script, ...rest) =>
      run(script.replaceAll(new RegExp(`\\b${UNPACK_MAX}\\b`, "g"), `${LIMIT}`), ...rest);
    const named: string[][] = [];
    const keys = Array.from({ length: count }, (_, index) => `k${index}`);
    node.acquire("v", { keys });
    node.state.intercept = ([name, ...rest]) => {
      if (name === "MGET" || name === "DEL") named.push(rest);
    };
    expect(node.release("v", { keys })).toEqual(node.granted());
    expect(named.flat().slice(2)).toEqual([...keys.flatMap((key) => [key, `{${key}}:fence`]), ...keys]);
    expect(Math.max(...named.map(({ length }) => length))).toBe(LIMIT);
  },
);
