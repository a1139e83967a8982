/** The list of records, as VOTE, SPENT and FORGET keep it (N11). */
import { describe, expect, test } from "vitest";

import { FORGOTTEN_LEAD_US } from "../../../../src/node/format/terms.ts";
import { LIST_SUFFIX, MARKER_KEY } from "../../../../src/node/key-names.ts";
import { LIST_TALLY } from "../../../../src/node/lua/constants.ts";
import { SPENT_SCRIPT } from "../../../../src/node/scripts.ts";
import * as upkeep from "../../../../src/node/wire/upkeep-codec.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const LIST = MARKER_KEY + LIST_SUFFIX;

function setUp() {
  const node = new SteppedNode({ lingerMs: 100_000 });
  node.state.listsRecords = true;
  const list = () => Object.fromEntries(node.state.data.setOf(LIST, node.nowUs)?.members ?? []);
  /** One call for each list of keys. */
  const use = (...calls: string[][]) => {
    for (const keys of calls) {
      node.acquire("v", { keys });
      node.release("v", { keys });
    }
  };
  const forget = (texts: string[], more: Partial<upkeep.ForgetCall> = {}) => {
    const entries = texts.map(upkeep.decodeEntry);
    const request = { keys: entries.flatMap(({ keys }) => keys), entries, floor: node.nowUs, isShort: true };
    return node.state.forget({ ...request, ...more }, node.nowUs);
  };
  return { node, list, use, forget };
}

describe("VOTE", () => {
  test("lists the new keys of a call as one entry, and counts the further ones in the tally", () => {
    const { node, list, use } = setUp();
    node.nowUs += 777;
    use(["a|"], ["b", "c|,", "d"]);
    expect(list()).toEqual({ "a|.": START_US, "b|,c|.,|,d": START_US + 2, [LIST_TALLY]: -2 });
    expect(node.expiryMs(LIST)).toBe(upkeep.LIST_TTL_MS);
  });

  test.each([64, 65, 66, 129])("lists %d keys in entries of at most 64", (count) => {
    const { list, use } = setUp();
    const keys = Array.from({ length: count }, (_, index) => `${index}`);
    use(keys);
    const parts = [0, 64, 128]
      .map((first) => keys.slice(first, first + 64))
      .filter((part) => part.length > 0);
    expect(list()).toEqual({
      ...Object.fromEntries(parts.map((part) => [part.join("|,"), START_US + part.length - 1])),
      [LIST_TALLY]: parts.length - count,
    });
  });

  test("counts an entry once, and lists nothing for keys that have a record", () => {
    const { node, list, use } = setUp();
    use(["a", "b"]);
    node.pass(1);
    use(["a"]);
    node.command("DEL", "{a}:fence", "{b}:fence");
    use(["a", "b"]);
    expect(list()).toEqual({ "a|,b": START_US + 1_001, [LIST_TALLY]: -1 });
  });

  test("lists a key by the earlier of the two clocks, and a tombstone by the node's", () => {
    const { node, list } = setUp();
    node.acquire("v", { keys: ["behind"], tauUs: START_US - 5_000 });
    node.acquire("v", { keys: ["ahead"], tauUs: START_US + 5_000 });
    node.release("v", { keys: ["released"] });
    expect(list()).toEqual({ behind: START_US - 5_000, ahead: START_US, released: START_US });
  });
});

test("SPENT returns the due entries, and moves them to the end with their counts", () => {
  const { node, list, use } = setUp();
  use(["a"], ["b"], ["c", "d"]);
  node.pass(1);
  use(["young"]);
  node.nowUs += 5_500;
  const call = upkeep.spentCall({ tauUs: node.nowUs, keysMax: 9, keptUs: 5_500, keptIfShortUs: 0 }, LIST);
  const { entries } = upkeep.decodeSpent(node.state.run(SPENT_SCRIPT, call, node.nowUs));
  expect(entries.map(({ text }) => text)).toEqual(["a", "b", "c|,d"]);
  const movedUs = START_US + 6_000;
  expect(list()).toEqual({
    young: START_US + 1_000,
    a: movedUs,
    b: movedUs,
    "c|,d": movedUs + 1,
    [LIST_TALLY]: -1,
  });
});

describe("FORGET", () => {
  test("removes each entry and its part of the tally once", () => {
    const { list, use, forget } = setUp();
    use(["a"], ["b"], ["c"], ["d", "e"], ["f", "g"], ["h", "i", "j"]);
    expect([forget(["a", "b", "h|,i|,j"]), forget(["d|,e", "h|,i|,j"])]).toEqual([5, 2]);
    expect(list()).toEqual({ c: START_US, "f|,g": START_US + 1, [LIST_TALLY]: -1 });
    expect([forget(["f|,g"]), list()]).toEqual([2, { c: START_US }]);
  });

  test("needs one command for all entries of one name", () => {
    const { node, use, forget } = setUp();
    use(["a"], ["b"]);
    expect(node.commandsOf(() => forget(["a", "b"]))).toEqual(["TIME", "MGET", "DEL", "SET", "ZREM"]);
  });

  test("gives each key that stays an entry of its own, at the time when it may be due", () => {
    const { node, list, forget } = setUp();
    node.acquire("v", { keys: ["long|", "foreign"], ttlMs: 60_000 });
    node.acquire("v", { keys: ["short"] });
    node.command("SET", "foreign", "theirs");
    node.nowUs += 1_500_777;
    expect(forget(["long|.|,foreign", "short"])).toBe(0);
    expect(list()).toEqual({
      "long|.": START_US + 3_001_000,
      short: START_US + 2_000_000,
      foreign: START_US + 1_500_000,
    });
    expect(node.expiryMs(LIST)).toBe(upkeep.LIST_TTL_MS);
  });

  test("lists nothing for a client that names no entries", () => {
    const { node, list, forget } = setUp();
    node.state.listsRecords = false;
    node.acquire("v");
    expect([forget(["k"], { entries: [] }), list()]).toEqual([0, {}]);
  });

  test.each([
    [FORGOTTEN_LEAD_US - 1, 0],
    [FORGOTTEN_LEAD_US, 1],
  ])("with a floor %d µs beyond a lock's end, forgets %d keys", (leadUs, count) => {
    const { node, forget } = setUp();
    node.acquire("crashed");
    node.pass(50_000);
    expect(forget(["k"], { floor: START_US + 1_000_000 + leadUs })).toBe(count);
  });

  test("drops the entry of a key that has no record", () => {
    const { node, list, use, forget } = setUp();
    use(["a"]);
    node.command("DEL", "{a}:fence");
    expect([forget(["a"]), list()]).toEqual([0, {}]);
  });

  test("leaves the floor where it is if the client allows no more", () => {
    const { node, use, forget } = setUp();
    const { floor } = node.state.marker!;
    node.nowUs = floor + 1;
    use(["a"]);
    expect([forget(["a"], { floor: 0 }), node.state.marker?.floor]).toEqual([0, floor]);
  });
});
