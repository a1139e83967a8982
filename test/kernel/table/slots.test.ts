/** M8 and T10: the table of a cluster's slot, while the slot is half moved and after keys were restored. */
import { describe, expect, test } from "vitest";

import * as calls from "../../../src/table/calls.ts";
import { READERS, TABLE } from "../../../src/table/names.ts";
import { at, LONE, NO_PLAIN_KEY, Server, USED } from "./server.ts";

const SLOT_TABLE = `${TABLE}:{7}`;
const RESTORES = "holdfast:key:restores";
const BOB = { holder: "bob" };
const READER = { shape: "s" };
const EXTEND = { kind: "extend", fence: at(0), ttlMs: 2_000 } as const;

const slot = (terms = LONE) => new Server(terms, USED, SLOT_TABLE);

describe("M8: a client that keeps no head of the table", () => {
  test("learns it from a usual grant, which stays as short", () => {
    const [knowing, other] = [slot(), slot()];
    expect([knowing.ask([{}]), other.ask([{}], { head: "" })]).toEqual([
      [at(0), 5],
      [at(0), 5, USED],
    ]);
    expect(other.commands).toEqual(knowing.commands);
  });

  test("gets no lock from a table that names another process", () => {
    const server = new Server(LONE, USED.replace("first", "other"), SLOT_TABLE);
    expect([server.verdict({}, { head: USED }), server.plain()]).toEqual(["changed", NO_PLAIN_KEY]);
  });
});

describe("M8: a call apart from the plain keys", () => {
  /** Alice has `k` and `l`. */
  function halfMoved(terms = LONE) {
    const server = slot(terms);
    server.take({ keys: ["k", "l"] });
    return Object.assign(server.to(100), { isApart: true });
  }
  const onPlainKeys = ({ commands }: Server) =>
    commands.filter((name) => !/^(H|TIME|INFO|PUBLISH)/.test(name));

  test("extends each entry, and touches no plain key", () => {
    const server = halfMoved();
    expect([server.take({ ...EXTEND, keys: ["k", "l"] }).born, onPlainKeys(server)]).toEqual([5, []]);
    expect([server.entry()?.endsUs, server.entry("alice", "l")?.endsUs]).toEqual([at(2_100), at(2_100)]);
    expect(server.plain()).toEqual(["alice", 900]);
  });

  test("takes no plain key for lost that another library could have had", () => {
    const server = halfMoved({ ...LONE, hasForeignClients: true });
    expect(server.take(EXTEND).born).toBe(5);
  });

  test("releases an entry, and leaves its plain key to the client", () => {
    const server = halfMoved();
    server.give({ fence: at(0) });
    expect([onPlainKeys(server), server.rest, server.mark, server.plain()]).toEqual([
      [],
      ["l"],
      at(0),
      ["alice", 900],
    ]);
  });

  test("removes an expired entry that is in the way", () => {
    const server = halfMoved().to(2_000);
    expect([server.verdict({ ...EXTEND, ...BOB }), onPlainKeys(server), server.entry()]).toEqual([
      "granted",
      [],
      undefined,
    ]);
  });

  test("reads entries without their plain keys", () => {
    const server = halfMoved();
    const [key] = server.read("k").keys;
    expect([key?.entries.length, onPlainKeys(server)]).toEqual([1, []]);
  });

  test("T10: sees restored keys too", () => {
    const server = halfMoved().to(2_000);
    server.statistics = "cmdstat_restore:calls=1";
    expect(server.verdict({ ...EXTEND, ...BOB })).toBe("held");
  });
});

describe("T10: after keys were restored", () => {
  /** Alice's lock ends at 1 s. Its table is restored, and is next used at `ms`. */
  function restored(asked = {}, ms = 2_000, server = slot()) {
    server.take(asked);
    server.statistics = "cmdstat_restore:calls=2,usec=9\ncmdstat_restore-asking:calls=1";
    return server.to(ms);
  }
  const sweep = (server: Server, keptUs: number) =>
    server.run(...calls.sweep({ table: server.table }, keptUs).list);

  test.each(["alice", "bob"])(
    "an ended entry keeps %s out for a horizon after a call has seen that",
    (holder) => {
      const server = restored();
      expect(server.take({ holder })).toMatchObject({ reason: "held", holder: "alice", remainingMs: 10_000 });
      expect(server.field(RESTORES)).toBe(`3 ${at(2_000)}`);
      expect([server.to(12_000).verdict({ holder }), server.to(12_000.001).verdict({ holder })]).toEqual([
        "held",
        "granted",
      ]);
    },
  );

  test("another restore begins that time again, and a reset of the count too", () => {
    const server = restored();
    server.take(BOB);
    server.statistics = "";
    expect([server.to(9_000).take(BOB).remainingMs, server.field(RESTORES)]).toEqual([
      10_000,
      `0 ${at(9_000)}`,
    ]);
  });

  test("an entry from then on is no copy", () => {
    const server = restored();
    server.takeAll([BOB, { key: "l" }]);
    expect(server.to(3_001).verdict({ ...BOB, key: "l" })).toBe("granted");
  });

  test("one call reads the count once", () => {
    const server = restored({ keys: ["k", "l"] });
    server.takeAll([BOB, { ...BOB, key: "l" }], { checksProcess: false });
    expect(server.commands.filter((name) => name === "INFO")).toHaveLength(1);
  });

  test.each([
    ["on a server that is no cluster's", () => restored({}, 2_000, new Server())],
    ["without a guard", () => restored({}, 2_000, slot({ ...LONE, isGuarded: false }))],
    ["if the server counts none", () => Object.assign(restored(), { statistics: "cmdstat_get:calls=1" })],
    ["if the server hides its count", () => Object.assign(restored(), { statistics: undefined })],
  ])("nothing stays or is noted %s", (_, serverOf) => {
    const server = serverOf();
    expect([server.verdict(BOB), server.rest]).toEqual(["granted", ["k"]]);
  });

  // A missing key takes the release off the usual path.
  describe.each([[["k"]], [["k", "gone"]]])("a writer's release of %j", (keys) => {
    const LONG = { ttlMs: 60_000 };

    test("frees the key while its holder relies on it, without a look at the count", () => {
      const server = restored(LONG, 10_000);
      server.give({ keys });
      expect([server.rest, server.plain()]).toEqual([[], NO_PLAIN_KEY]);
    });

    test("only ends its entry after that, and deletes its plain key", () => {
      const server = restored(LONG, 10_000.001);
      server.give({ keys, fence: at(0) });
      expect(server.entry()).toMatchObject({ endsUs: at(10_000), reliedUs: 0 });
      expect([server.plain(), server.mark]).toEqual([NO_PLAIN_KEY, at(0)]);
      expect([server.to(20_000).verdict(BOB), server.to(20_001).verdict(BOB)]).toEqual(["held", "granted"]);
    });

    test("leaves the entry of a kept lock, on which nobody relies", () => {
      const server = restored(LONG, 100);
      server.take({ ...EXTEND, kind: "keep" });
      server.give({ keys });
      expect(server.verdict(BOB)).toBe("held");
    });

    test("moves no earlier end", () => {
      const server = restored();
      server.give({ keys });
      expect(server.entry()?.endsUs).toBe(at(1_000));
    });

    test("frees the key at any time if nothing was restored", () => {
      const server = Object.assign(restored(LONG, 20_000), { statistics: "" });
      server.give({ keys });
      expect([server.rest, server.plain()]).toEqual([[], NO_PLAIN_KEY]);
    });
  });

  test("a release in time stays on the usual path, and reads the time only in a cluster", () => {
    const commandsOf = (server: Server) => {
      server.script = server.script.slice(0, server.script.indexOf("local fields"));
      restored({}, 1_000, server).give();
      return server.commands;
    };
    expect([commandsOf(slot()), commandsOf(new Server())]).toEqual([
      ["HMGET", "TIME", "MGET", "DEL", "HSET", "HDEL"],
      ["HMGET", "MGET", "DEL", "HSET", "HDEL"],
    ]);
  });

  test("a reader's release only ends its entry, at any time", () => {
    const server = restored(READER, 500);
    server.give();
    expect([server.plain()[0], server.take(BOB).remainingMs]).toEqual([READERS, 10_000]);
  });

  test("a reader that comes later notes the count, so that its release frees the key", () => {
    const server = restored({ key: "l" });
    server.take(READER);
    server.to(2_500).give();
    expect([server.rest, server.plain()]).toEqual([["l", "restores"], NO_PLAIN_KEY]);
  });

  test("a sweep keeps an ended entry as long as one that has ended then", () => {
    const server = restored({}, 20_000);
    expect([sweep(server, 5e6), sweep(server.to(25_000), 5e6), sweep(server.to(25_001), 5e6)]).toEqual([
      0, 0, 1,
    ]);
  });
});
