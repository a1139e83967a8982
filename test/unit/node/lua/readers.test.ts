/** Each rule of shared keys (J1–J7). */
import { beforeEach, describe, expect, test } from "vitest";

import { KEPT_FOR_WRITER_MS } from "../../../../src/node/format/queue.ts";
import { waiterName } from "../../../../src/node/client-name.ts";
import type { Request, Vote } from "../../../../src/node/lock-node.ts";
import { IDS, LuaNode } from "../../support/lua-node.ts";
import type { ScriptTerms } from "../../../../src/node/format/terms.ts";
import { isHeldBy, RELEASED_MAX } from "../../../../src/node/format/readers.ts";
import { admissionOf, serverOf } from "../../support/admission.ts";

const TTL_MS = 1_000;
const DAY_MS = 86_400_000;
const TERMS: ScriptTerms = {
  incarnation: `${IDS}:0`,
  clockWindowMs: 0,
  leadMs: 10_000,
  fenceTtlMs: DAY_MS,
  lingerMs: DAY_MS,
  quarantineMs: 0,
};

let node: LuaNode;
/** In µs. */
let now: number;
/** Waiters that are not subscribed. */
const deaf = new Set<string>();
let notified: string[] = [];

beforeEach(() => {
  deaf.clear();
  notified = [];
  now = 1_800_000_000_000_000;
  node = new LuaNode(serverOf(IDS), undefined, (waiter, key) => {
    if (deaf.has(waiter)) return false;
    if (key !== undefined) notified.push(waiter);
    return true;
  });
  node.admit(admissionOf(IDS), TERMS, 0);
});

const SHARED = ["k"];
/** Proposes `after` µs past now. */
const bid = (holder: string, after = 0) => ({
  keys: ["k"],
  holder,
  proposal: now + after,
  tauUs: now,
  ttlMs: TTL_MS,
});
const waiterOf = (id: string) => ({ waiter: { id, sinceUs: now, leavesOthers: false } });

function ask(request: Request): string {
  const vote: Vote = node.apply(request, TERMS, now);
  return vote.kind === "refused" ? vote.reason : vote.kind;
}

const read = (holder: string, after = 0, more = {}) =>
  ask({ op: "acquire", ...bid(holder, after), shared: SHARED, ...more });
const write = (holder: string, after = 0, more = {}) =>
  ask({ op: "acquire", ...bid(holder, after), ...more });
const extend = (holder: string, shared?: readonly string[]) => ask({ op: "extend", ...bid(holder), shared });
const end = (holder: string, after = 0, shared: readonly string[] | undefined = SHARED) =>
  ask({ op: "release", ...bid(holder, after), wakes: true, shared });
const readers = () => node.inspect(["k"], now).keys[0]?.readers?.map(({ holder }) => holder);
const scoreOf = (member: string) => node.scoreOf("{k}:shared-by", member, now) ?? 0;
const isReleased = (holder: string) => scoreOf(holder) < 0;
const bound = () => -scoreOf("");
const pass = (ms: number) => (now += ms * 1_000);

describe("J1, J3: many readers, or one writer", () => {
  test("a writer gets the key only after the last reader has released it", () => {
    expect([read("r1", 1), read("r2", 2), write("w", 3)]).toEqual(["granted", "granted", "held"]);
    expect([end("r1", 1), write("w", 3)]).toEqual(["granted", "held"]);
    expect([end("r2", 2), write("w", 3), read("r3", 4)]).toEqual(["granted", "granted", "held"]);
  });

  test("each reader expires separately, so other readers' extensions don't keep a dead reader alive", () => {
    read("dead", 1);
    pass(TTL_MS / 2);
    read("living", 1);
    pass(TTL_MS / 2 + 1);
    expect(readers()).toEqual(["living"]);
    expect([extend("dead", SHARED), extend("living", SHARED)]).toEqual(["missing", "granted"]);
    end("living", 1);
    expect(write("w", 3)).toBe("granted");
  });

  test("a shared key stays held until the latest reader expires", () => {
    read("long", 1, { ttlMs: 3 * TTL_MS });
    read("short", 2);
    end("short", 2);
    pass(2 * TTL_MS);
    expect(write("w", 3)).toBe("held");
    pass(TTL_MS + 1);
    expect(write("w", 3)).toBe("granted");
  });

  test("readers from before a writer don't reappear if the clock steps back", () => {
    read("old", 1);
    // A writer arrives while the clock is ahead.
    pass(TTL_MS + 1);
    expect(write("w", 2)).toBe("granted");
    end("w", 2, undefined);
    pass(-TTL_MS);
    expect(read("new", 2_000_000)).toBe("granted");
    expect([readers(), extend("old", SHARED)]).toEqual([["new"], "missing"]);
  });

  test("a reader survives a node clock that jumps ahead and back", () => {
    read("r1", 1);
    pass(TTL_MS + 1);
    read("r2", 1);
    end("r2", 1);
    pass(-TTL_MS - 1);
    expect([readers(), write("w", 9)]).toEqual([["r1"], "held"]);
  });
});

describe("J2: fences", () => {
  test("a reader's fence needn't exceed other readers' fences, even if the key was free in between", () => {
    expect([read("r1", 50), read("r2", 20), end("r1", 50), end("r2", 20), read("r3", 30)]).toEqual(
      Array(5).fill("granted"),
    );
  });

  test("a reader needs a larger fence than every earlier writer", () => {
    expect([write("w", 50), end("w", 50, undefined), read("r", 50), read("r", 51)]).toEqual([
      "granted",
      "granted",
      "stale",
      "granted",
    ]);
  });

  test("a writer needs a larger fence than every earlier reader", () => {
    expect([read("r", 50), end("r", 50), write("w", 50), write("w", 51)]).toEqual([
      "granted",
      "granted",
      "stale",
      "granted",
    ]);
  });

  test("a writer needs a larger fence than a dead reader whose lock Redis has expired", () => {
    const terms = { ...TERMS, lingerMs: 0 };
    node.apply({ op: "acquire", ...bid("dead", 5_000_000), shared: SHARED }, terms, now);
    pass(TTL_MS + 1);
    expect([write("w", 3_900_000), write("w", 4_100_000)]).toEqual(["stale", "granted"]);
  });

  test("the node keeps the latest reader's fence even if an earlier reader died long ago", () => {
    read("dead", 1);
    pass(DAY_MS);
    expect(read("last", 5_000_000)).toBe("granted");
    pass(TTL_MS);
    end("last", 4_000_000);
    pass(TTL_MS);
    expect([write("w", 2_900_000), read("last", 3_000_000), write("w", 3_100_000)]).toEqual([
      "stale",
      "stale",
      "granted",
    ]);
  });

  test("a reader needs a larger fence than a writer's tombstone", () => {
    read("r1", 1);
    end("r1", 1);
    end("w", 50, undefined);
    expect([read("r2", 50), read("r3", 51)]).toEqual(["stale", "granted"]);
  });
});

describe("J4: readers' tombstones", () => {
  test("refuses a reader's late or duplicate acquire after its release", () => {
    read("r1", 1);
    expect([end("r2", 2), read("r2", 2), end("r1", 1), read("r1", 1)]).toEqual([
      "granted",
      "stale",
      "granted",
      "stale",
    ]);
    expect(read("r3", 1)).toBe("granted");
  });

  test("refuses a released reader's acquire even after thousands of later readers", () => {
    read("first", 1);
    read("stays", 2);
    end("first", 1);
    for (let index = 0; index < 2 * RELEASED_MAX; index++) {
      read(`r${index}`, 10 + index);
      end(`r${index}`, 10 + index);
    }
    expect([read("first", 1), read("next", 10 + 2 * RELEASED_MAX)]).toEqual(["stale", "granted"]);
  });
});

describe("J4: dropping old reader tombstones", () => {
  const MINUTE_MS = 60_000;

  test("refuses an old reader's acquire even after its tombstone is dropped", () => {
    expect([read("old", 1), end("old", 1)]).toEqual(["granted", "granted"]);
    pass(MINUTE_MS);
    expect([read("new", 1), end("new", 1)]).toEqual(["granted", "granted"]);
    expect([read("old", 1 - MINUTE_MS * 1_000), read("slow", -1_000_000)]).toEqual(["stale", "granted"]);
  });

  test("keeps recent reader tombstones, and never raises the bound above the fence", () => {
    read("old", 1, { ttlMs: 10 * MINUTE_MS });
    read("stays", 2, { ttlMs: 10 * MINUTE_MS });
    end("old", 1);
    pass(MINUTE_MS);
    end("new");
    expect([isReleased("old"), isReleased("new"), bound()]).toEqual([false, true, now - 10_000_000]);
    // The clock jumps ahead.
    pass(MINUTE_MS);
    end("newer", 1 - MINUTE_MS * 1_000);
    expect(bound()).toBe(now + 1 - MINUTE_MS * 1_000);
  });
});

describe("J5: waiting writers and readers", () => {
  test("a waiting writer blocks only readers that arrived after it", () => {
    read("r1", 1);
    const early = waiterOf("early reader");
    pass(1);
    expect(write("w", 1, waiterOf("writer"))).toBe("held");
    pass(1);
    expect([read("r2", 1), read("r3", 1, early), read("r4", 1, waiterOf("late reader"))]).toEqual([
      "held",
      "granted",
      "held",
    ]);
    expect(read("back again", 1, { isTopUp: true })).toBe("granted");
    deaf.add("writer");
    expect(read("r2", 1)).toBe("granted");
  });

  test("readers behind a writer that gives up are notified", () => {
    read("r1", 1);
    for (const [holder, act] of Object.entries({ w: write, a: read, b: read, w2: write, c: read })) {
      pass(1);
      expect(act(holder, 1, waiterOf(holder))).toBe("held");
    }
    const leave = (waiter: string) => ask({ op: "leave", keys: ["k"], waiter });
    leave("w2");
    expect(notified).toEqual([]);
    leave("w");
    expect(notified).toEqual(["a", "b", "c"]);
  });

  test("readers at the front of the queue are notified together, up to the next writer", () => {
    write("w", 1);
    for (const [holder, act] of Object.entries({ a: read, b: read, c: write, d: read })) {
      pass(1);
      act(holder, 1, waiterOf(holder));
    }
    end("w", 1, undefined);
    expect(notified).toEqual(["a", "b"]);
  });
});

describe("J7: a notified writer's reservation", () => {
  const writer = waiterName("web-1", "w");
  const waits = () => {
    notified = [];
    read("r1", 1);
    expect(write("w", 2, waiterOf(writer))).toBe("held");
    pass(1);
    end("r1", 1);
    expect(notified).toEqual([writer]);
  };

  test("reserves the key for a notified writer after the last reader leaves", () => {
    waits();
    expect([read("r2", 3), write("other", 4)]).toEqual(["held", "held"]);
    expect(write("w2", 5, waiterOf(writer))).toBe("granted");
  });

  test("a notified writer loses its reservation after 100 ms or when it gives up", () => {
    waits();
    pass(KEPT_FOR_WRITER_MS);
    expect(read("r2", 3)).toBe("held");
    pass(1);
    expect(read("r2", 4)).toBe("granted");
    end("r2", 4);
    waits();
    ask({ op: "leave", keys: ["k"], waiter: writer });
    expect(read("r3", 5)).toBe("granted");
  });
});

describe("J6: downgrading a writer to a reader", () => {
  test("a downgrade admits waiting readers, and lets no writer in between", () => {
    write("w", 5);
    pass(1);
    read("r1", 1, waiterOf("reader"));
    expect(extend("w", SHARED)).toBe("granted");
    expect([readers(), notified]).toEqual([["w"], ["reader"]]);
    expect([read("r1", 1), write("w2", 9)]).toEqual(["granted", "held"]);
    expect([extend("w"), extend("w", SHARED), end("w", 1), end("r1", 1), write("w2", 9)]).toEqual([
      "missing",
      "granted",
      "granted",
      "granted",
      "granted",
    ]);
  });

  test("a downgrade never shortens the lock", () => {
    write("w", 5, { ttlMs: 5 * TTL_MS });
    extend("w", SHARED);
    pass(4 * TTL_MS);
    expect(write("w2", 9)).toBe("held");
  });
});

describe("the set of readers, and its tombstones (J3, J4)", () => {
  test("a shared key counts as held only by its listed readers", () => {
    const key = { holder: "readers#shared", readers: [{ holder: "ann" }] };
    expect([isHeldBy(key, "ann"), isHeldBy(key, "bob"), isHeldBy({ holder: "ann" }, "bob")]).toEqual([
      true,
      false,
      false,
    ]);
  });

  test("a reader is present through its last millisecond", () => {
    read("ann");
    read("stays", 1, { ttlMs: 9 * TTL_MS });
    pass(TTL_MS);
    expect(extend("ann", SHARED)).toBe("granted");
    pass(TTL_MS + 1);
    expect(extend("ann", SHARED)).toBe("missing");
  });

  test.each([
    [20_000_000, 20_000_000],
    [20_000_001, 10_000_000],
  ])(
    "J4: a release moves a readers' fence bound that is %d µs old to an age of %d µs",
    (beforeUs, afterUs) => {
      end("writer", -beforeUs, []);
      read("ann");
      end("ann");
      expect(bound()).toBe(now - afterUs);
    },
  );

  test("J4: beyond 1,000 released readers, drops the older half and raises the fence bound", () => {
    end("writer", 0, []);
    read("stays", 1);
    for (let index = 1; index <= 1_000; index++) end(`r${index}`, index);
    expect(bound()).toBe(now);
    end("r1001", 1_001);
    expect([bound(), isReleased("r500"), isReleased("r502")]).toEqual([now + 501, false, true]);
  });
});
