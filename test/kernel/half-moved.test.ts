/** M8: a lease's requests while its keys are spread over the slot's primary and its target. */
import { describe, expect, test } from "vitest";

import { giveApart, type Move, readerOf, takeApart } from "../../src/cluster/half-moved.ts";
import type { Link } from "../../src/redis/link.ts";
import * as calls from "../../src/table/calls.ts";
import { READERS, TABLE } from "../../src/table/names.ts";
import { LOCK } from "./site.ts";
import { at, LONE, NO_PLAIN_KEY, Server, USED } from "./table/server.ts";

const EXTEND = { ...LOCK, kind: "extend", fence: at(0), ttlMs: 2_000 } as const;

/** Alice has the key `k` under the prefix `p:`, on both servers. The primary sends requests for the keys in `moved` to the target. */
function halfMoved(moved: string[], asked = {}) {
  const [primary, target] = [new Server(), new Server()];
  for (const server of [primary, target]) server.take({ key: "p:k", ...asked });
  Object.assign(target, { process: "master_replid:second", nowUs: at(50) });
  const errors = { text: "ASK 7 b:2", mayFollow: true };
  let isAsking = false;
  const link = {
    keyPrefix: "p:",
    async call(_: string, ...words: string[]) {
      if (moved.includes(words[2] ?? "")) throw new Error(errors.text);
      return primary.evaluate(words);
    },
  };
  const other = {
    async call(command: string, ...words: string[]) {
      const wasAsking = isAsking;
      isAsking = command === "ASKING";
      if (!isAsking && !wasAsking) throw new Error("MOVED 7 a:1");
      return isAsking ? "OK" : target.evaluate(words);
    },
  };
  const move: Move = {
    link: link as unknown as Link,
    targetAt: ({ host }) =>
      host === "b" && errors.mayFollow ? Promise.resolve(other as unknown as Link) : undefined,
  };
  const take = async (given: Partial<calls.Request>[] = [{}], needsPlainKeys = false) => {
    const requests = given.map((each) => ({ ...EXTEND, ...each })) as [calls.Request];
    const words = calls.take(requests, { terms: LONE, prefix: "p:", self: calls.selfOf(LONE, "me") });
    const known = new calls.Known(USED, "master_replid:first");
    return (await takeApart(move, [words, known], requests, {
      needsPlainKeys,
      timeUs: () => at(7),
    })) as calls.Taken;
  };
  const verdicts = async (...[given = [{}], needs]: Parameters<typeof take>) =>
    calls
      .answersIn(await take(given, needs), given, 0, calls.parseHead(USED))
      .map(({ reason }) => reason ?? "granted");
  const give = (given = {}) => {
    const release = { ...LOCK, wakes: true, ...given };
    return giveApart(move, [calls.give([release], "p:")], [release], TABLE);
  };
  return { primary, target, move, link, errors, take, verdicts, give };
}

const endOf = (server: Server) => server.entry("alice", "p:k")?.endsUs;

describe("an extension", () => {
  test("follows a plain key that has moved, and leaves the table at the primary", async () => {
    const { primary, target, take } = halfMoved(["p:k"]);
    expect(await take()).toEqual([at(0), at(0), null, null, 0, null, null, 5, 0]);
    expect([endOf(primary), endOf(target)]).toEqual([at(2_000), at(1_000)]);
    expect([primary.plain("p:k")[1], target.plain("p:k")[1]]).toEqual([1_000, 2_000]);
  });

  test("follows a table that has moved, which still names the primary's process, and has the primary's time", async () => {
    const { primary, target, take } = halfMoved([TABLE]);
    expect(await take()).toEqual([at(7), at(0), null, null, 0, null, null, 5, 0]);
    expect([endOf(primary), endOf(target), primary.plain("p:k")[1]]).toEqual([at(1_000), at(2_050), 2_000]);
  });

  test("has the primary check its own process", async () => {
    const { primary, verdicts } = halfMoved([]);
    primary.process = "master_replid:other";
    expect(await verdicts()).toEqual(["changed"]);
  });

  test.each([
    ["extend", {}, 1_000],
    ["keep", {}, 300],
    ["keep", { shape: "s" }, 1_000],
  ] as const)("shortens only a writer's plain key that is kept: %s, %j", async (kind, asked, ttlMs) => {
    const { primary, take } = halfMoved([], asked);
    await take([{ kind, ttlMs: 300, ...asked }]);
    expect(primary.plain("p:k")[1]).toBe(ttlMs);
  });

  test.each([
    ["other", false, "foreign"],
    [undefined, true, "missing"],
    [undefined, false, "granted"],
    ["alice", true, "granted"],
    [READERS, true, "granted"],
  ])("with the plain value %s, and redlockClients %s, is %s", async (value, needsPlainKeys, verdict) => {
    const { primary, verdicts } = halfMoved([]);
    primary.take({ key: "p:l" });
    primary.run(...(value === undefined ? ["DEL", "p:k"] : ["SET", "p:k", value]));
    expect(await verdicts([{ keys: ["l"] }, {}], needsPlainKeys)).toEqual(["granted", verdict]);
  });

  test("keeps the table's own refusal", async () => {
    expect(await halfMoved([]).verdicts([{ holder: "bob" }])).toEqual(["held"]);
  });

  test("passes on a reply that is none of the script's", async () => {
    const { link, take } = halfMoved([]);
    link.call = async () => "OK";
    expect(await take()).toBe("OK");
  });

  test.each([{ text: "TRYAGAIN later" }, { text: "MOVED 7 b:2" }, { mayFollow: false }])(
    "fails with the primary's error after %j",
    async (given) => {
      const { errors, take } = halfMoved([TABLE]);
      await expect((Object.assign(errors, given), take())).rejects.toThrow(errors.text);
    },
  );
});

describe("a release", () => {
  test("removes the entry and the plain key, each where it is", async () => {
    const { primary, target, give } = halfMoved([TABLE]);
    expect([await give(), target.rest, primary.plain("p:k")]).toEqual([[], [], NO_PLAIN_KEY]);
  });

  test("leaves the plain key to the last reader", async () => {
    const { primary, give } = halfMoved([], { shape: "s" });
    primary.take({ key: "p:k", shape: "s", holder: "bob" });
    await give();
    expect(primary.plain("p:k")[0]).toBe(READERS);
    await give({ holder: "bob" });
    expect(primary.plain("p:k")).toEqual(NO_PLAIN_KEY);
  });

  test("leaves another library's value", async () => {
    const { primary, give } = halfMoved([]);
    primary.run("SET", "p:k", "other");
    await give();
    expect([primary.rest, primary.plain("p:k")[0]]).toEqual([[], "other"]);
  });
});

test("a reading follows its key to the target", async () => {
  const { move } = halfMoved(["p:k"]);
  const script = "return redis.call('TIME')[2]";
  const read = (key: string) =>
    readerOf(move).read({ name: key, ask: (server) => server.call("EVAL", script, 1, key) });
  expect([await read("p:k"), await read("p:l")]).toEqual(["50000", "0"]);
});
