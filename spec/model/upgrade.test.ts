/** U1 to U7, for every order of a few events, with the real Lua. */
import { describe, expect, test } from "vitest";

import * as calls from "../../src/table/calls.ts";
import { FIELDS, TABLE } from "../../src/table/names.ts";
import { wordsOf } from "../../src/table/words.ts";
import { bridgedCall, unservedMs } from "../../src/upgrade/bridge.ts";
import { ANNOUNCE } from "../../src/upgrade/script.ts";
import {
  CLIENTS,
  earlierLists,
  type Listed,
  listIdOf,
  listsIn,
  listTextOf,
  markerBeside,
  parseMarker,
} from "../../src/upgrade/stored.ts";
import { sequencesOf } from "./sequences.ts";
import { EMPTY, Servers } from "./servers.ts";
import { KEY, markerOf } from "./upgrade-release.ts";
import { HEAD, START_US, type State, TTL_MS, World } from "./upgrade-world.ts";

const { lua } = calls.SCRIPT;
const real = new Servers(lua);

function without(text: string, replacement = ""): Servers {
  expect(lua.split(text)).toHaveLength(2);
  return new Servers(lua.replace(text, replacement));
}

type Event = readonly [name: string, happen: (world: World) => unknown];

interface Theme {
  readonly skewsMs: readonly number[];
  readonly depth: number;
  readonly has: readonly ("readers" | "tokens" | "waits" | "force" | "jumps")[];
}

function eventsIn(world: World, { skewsMs, has }: Theme): Event[] {
  const quorums =
    skewsMs.length === 1
      ? [[0]]
      : [
          [0, 1],
          [1, 2],
        ];
  const events: Event[] = [["most of a TTL passes", (next) => (next.nowUs += 600 * TTL_MS)]];
  const add = (isPossible: boolean, ...event: Event) => isPossible && events.push(event);
  for (const quorum of quorums) {
    const on = `on ${quorum.join()}`;
    for (const isShared of has.includes("readers") ? [false, true] : [false]) {
      const does = `${isShared ? "reads" : "writes"} ${on}`;
      add(true, `0.8.0 ${does}`, (next) => next.acquireOld(quorum, isShared));
      add(skewsMs.length === 1, `0.8.0 ${does}, 900 ms ahead`, (next) =>
        next.acquireOld(quorum, isShared, 900),
      );
      add(true, `today ${does}`, (next) => next.acquire(quorum, isShared));
    }
    world.leases.forEach((lease, at) => {
      add(lease.isHeld, `${at} is released ${on}`, (next) => next.release(quorum, next.end(at)));
      add(!lease.isOld && world.isValid(lease), `${at} is extended ${on}`, (next) => next.extend(quorum, at));
      add(has.includes("tokens") && lease.isOld, `${at} is adopted ${on}`, (next) => next.adopt(quorum, at));
      add(has.includes("waits") && lease.isOld, `${at} is prolonged ${on}`, (next) =>
        next.prolong(quorum, at),
      );
    });
  }
  world.leases.forEach(({ isHeld }, at) =>
    add(has.includes("force") && isHeld, `${at} is revoked`, (next) => next.revoke(at)),
  );
  // To 0.8.0, today's lock is only a plain key, which Redis deletes when its clock jumps.
  add(has.includes("jumps") && world.leases.every(({ isOld }) => isOld), "1 jumps", (next) => next.jump(1));
  return events;
}

/** The first violation, with its events. */
function search(redis: Servers, theme: Theme): string | undefined {
  const from = (state?: State) => new World(redis, theme.skewsMs, state);
  let level = new Map([["", { state: from().state, story: "" }]]);
  for (let depth = 0; depth < theme.depth; depth++) {
    const next: typeof level = new Map();
    for (const { state, story } of level.values())
      for (const [name, happen] of eventsIn(from(state), theme)) {
        const world = from(state);
        happen(world);
        if (world.violation !== undefined) return `${world.violation}: ${story}${name}`;
        next.getOrInsert(JSON.stringify(world.state), { state: world.state, story: `${story}${name}; ` });
      }
    for (const { state, story } of depth < theme.depth - 1 ? next.values() : []) {
      const world = from({ ...state, nowUs: state.nowUs + 4_000 * TTL_MS });
      if (!world.acquire(world.all, false)) return `a lock outlasts its end: ${story}`;
    }
    level = next;
  }
  return undefined;
}

const THEMES = {
  "one server": { skewsMs: [0], depth: 5, has: ["tokens"] },
  "one server's readers": { skewsMs: [0], depth: 4, has: ["readers", "tokens", "force"] },
  "tokens that wait": { skewsMs: [0], depth: 4, has: ["readers", "tokens", "waits"] },
  "clocks 10 ms apart": { skewsMs: [0, 10, 10], depth: 4, has: ["tokens", "force"] },
  "clocks 80 ms apart": { skewsMs: [0, 80, 80], depth: 5, has: ["force"] },
  "a clock that jumps": { skewsMs: [0, 0, 80], depth: 4, has: ["jumps"] },
  "a quorum's readers": { skewsMs: [0, 80, 80], depth: 4, has: ["readers", "tokens"] },
} as const satisfies Record<string, Theme>;

describe("U1, U2, U5 and U6", () => {
  test.each(Object.entries(THEMES))(
    "one holder, rising fences and no lock beyond its end: %s",
    (_, theme) => {
      expect(search(real, theme)).toBeUndefined();
    },
  );

  test.each([
    ["U1", "if key.ends and key.ends < now_ms then", "if false then", "one server", "a lock outlasts"],
    ["U1", "write_record(key, ends * 1000)", "write_record(key, 0)", "a clock that jumps", "two holders"],
    ["U2", "least = max(least, key.fence)", "", "clocks 10 ms apart", "a fence"],
    ["U2", "operation == 'give' and words[2] + 0 or 0", "0", "clocks 80 ms apart", "a fence"],
    ["U2", "operation == 'revoke' and {", "false and {", "clocks 80 ms apart", "a fence"],
    ["U5", "call('ZADD', key.readers, digits(ends), READERS)", "", "one server's readers", "two holders"],
    ["U5", " and not key.is_wanted_whole", "", "one server's readers", "two holders"],
    ["U6", "key.ends = nil\nwrite_record(key, 0)", "", "one server", "two holders"],
  ] as const)("%s needs %j", (_, text, replacement, theme, violation) => {
    expect(search(without(text, replacement), THEMES[theme])).toContain(violation);
  });

  test("U6: a reader that has ended doesn't join later ones", () => {
    const isAdopted = (redis: Servers) => {
      const world = new World(redis, [0]);
      world.acquireOld([0], true);
      world.nowUs += 2_000 * TTL_MS;
      world.acquire([0], false);
      world.release([0], world.end(1));
      world.acquire([0], true);
      return world.adopt([0], 0);
    };
    expect([real, without("end_of_reader(key, holder) < now_ms", "false")].map(isAdopted)).toEqual([
      false,
      true,
    ]);
  });

  /** After the disk's copy, the server may have had another holder. Only 0.8.0 renews a marker. */
  function adoptsFromDisk(redis: Servers, markers: readonly string[]): boolean[] {
    return markers.map((marker) => {
      const world = new World(redis, [0]);
      world.acquireOld([0], false);
      world.send(0)("SET", markerBeside(TABLE), marker);
      return world.adopt([0], 0);
    });
  }

  test("U6: a token is adopted only from the incarnation that it knows", () => {
    const markers = [
      markerOf(START_US - 1, 0),
      markerOf(START_US + 1, 0),
      markerOf(START_US - 1, 0, "def"),
      "",
    ];
    expect(adoptsFromDisk(real, markers)).toEqual([true, false, false, false]);
    expect(adoptsFromDisk(without(" or not is_vouched"), markers)).toEqual([true, true, true, true]);
  });

  test("U6: under another replication ID, only from a process that has stayed a primary", () => {
    const marker = markerOf(START_US - 1, 0, "def").replace(/run:([^|]*)\|\|/, "a1:$1|0/0/0/-|");
    const intact = `run_id:a1 master_replid2:${"0".repeat(40)} cmdstat_info:calls=1`;
    const others = [
      intact.replace("a1", "b2"),
      intact.replace(":0", ":1"),
      intact.replace("cmdstat_info", ""),
      ...["replicaof", "slaveof", "failover", "config|resetstat", "config"].map(
        (command) => `${intact} cmdstat_${command}:calls=1,usec=9`,
      ),
    ];
    const adopts = (info: string) => adoptsFromDisk(without("try('INFO', 'all')", `'${info}'`), [marker])[0];
    expect([intact, ...others].filter(adopts)).toEqual([intact]);
  });
});

describe("U3 and U4", () => {
  const terms = new World(real, [0]).terms;

  /** Today's attempt on a table that was dated at the start. */
  function attempt(redis: Servers, table: string, marker: string, afterMs: number) {
    const head = HEAD.replace("1|1|", "1|0|").replace("|0|new", `|${START_US}|new`);
    const lock = { keys: [KEY], holder: "new", fence: 0, keeper: "-", from: "-" };
    const caller = { terms, prefix: "", table, self: calls.selfOf(terms, "me") };
    const take = calls.take([{ ...lock, kind: "lock", shape: "x", ttlMs: TTL_MS }], caller);
    const call = bridgedCall([calls.BY_HASH, take, new calls.Known(head, "")], terms.horizonMs) ?? [];
    const commands = [
      ["HSET", table, FIELDS.head, head],
      ["SET", markerBeside(table), marker],
      wordsOf(call.slice(1)),
      ["MGET", KEY, markerBeside(table)],
    ];
    let last = { data: EMPTY, reply: undefined as unknown };
    for (const words of commands) last = redis.run(last.data, 0, START_US + 1_000 * afterMs, words);
    const [holder, after] = last.reply as [unknown, string];
    return { isGranted: holder === "new", ttlMs: parseMarker(after, START_US)?.ttlMs };
  }

  const TTLS_MS = [0, 1_000, 10_000, 60_000];
  const TIMES_MS = [0, 1_000, 9_999, 10_000, 30_000, 59_999, 60_000, 62_000];

  test("U3: a first table waits until every lock has ended that the server lost before its marker began", () => {
    for (const ttlMs of TTLS_MS)
      for (const [intactMs = 0, lostBeforeMs = 0] of sequencesOf(TIMES_MS, 2))
        // The marker's time may be 3.5 W early, and the date 0.5 W.
        for (const earlyMs of [0, 300]) {
          const waitMs = unservedMs(ttlMs, 1_000 * (intactMs + earlyMs), 100);
          expect(waitMs).toBeGreaterThanOrEqual(ttlMs - lostBeforeMs - intactMs);
          expect(waitMs).toBeLessThanOrEqual(intactMs > ttlMs + 400 ? 0 : ttlMs);
        }
  });

  /** The times at which a slot grants a lock, although it may have lost a longer one at the start. */
  function earlyGrants(redis: Servers): number[] {
    return TTLS_MS.flatMap((ttlMs) =>
      [markerOf(START_US, ttlMs), markerOf(START_US - 1e9, ttlMs, "def")].flatMap((marker) =>
        TIMES_MS.filter((ms) => ms < ttlMs && attempt(redis, `${TABLE}:{0}`, marker, ms).isGranted),
      ),
    );
  }

  test("U3: a slot waits for the TTL in its own marker, unless it has lost nothing", () => {
    expect(earlyGrants(real)).toEqual([]);
    expect(earlyGrants(without("longest > quarantine + 0", "false"))).not.toEqual([]);
    expect(attempt(real, `${TABLE}:{0}`, markerOf(START_US, 60_000), 62_000).isGranted).toBe(true);
    expect(attempt(real, `${TABLE}:{0}`, markerOf(START_US - 1e9, 60_000), 10_000).isGranted).toBe(true);
  });

  test("U4: after a grant, the marker records the horizon, or a longer TTL that it had", () => {
    const recorded = (redis: Servers) =>
      TTLS_MS.map((ttlMs) => attempt(redis, TABLE, markerOf(START_US - 1e9, ttlMs), 10_000).ttlMs);
    expect(recorded(real)).toEqual([10_000, 10_000, 10_000, 60_000]);
    expect(recorded(without("record_horizon(KEYS[count + 2], marker, ARGV[2])"))).toEqual(TTLS_MS);
  });
});

describe("U7", () => {
  const listOf = (name: string): Listed => ({ nodes: [{ name }], prefix: "", shard: "" });
  const [OLD, NEW] = [listOf("a"), listOf("b")];
  /** For how long a check lets locks count, and for how long the last of them lasts. */
  const [CHECKED_US, HORIZON_MS] = [10e6, 10_000];

  /** Whether two rival lists may have a lock at the same time. 0.8.0 writes its entry only if it has accepted the record. */
  function overlap(redis: Servers, events: readonly ("0.8.0" | "today" | "wait")[]): boolean {
    let [data, nowUs] = [EMPTY, START_US];
    const until = { "0.8.0": 0, today: 0 };
    const run = (...words: string[]) => {
      const result = redis.run(data, 0, nowUs, words);
      data = result.data;
      return result.reply;
    };
    const isInUse = ({ lastUs }: { lastUs: number }) => nowUs <= lastUs + 12e6 + 1_000 * HORIZON_MS;
    const checks = {
      today() {
        const entry = [listIdOf(NEW), listTextOf(NEW, HORIZON_MS)];
        const [, text] = run(
          "2",
          markerBeside(TABLE),
          CLIENTS,
          `${HORIZON_MS}`,
          '["guard",""]',
          ...entry,
        ) as string[];
        return earlierLists(String(text), listIdOf(NEW), nowUs, HORIZON_MS).length === 0;
      },
      "0.8.0"() {
        const text = (run("GET", CLIENTS) as string | false) || "";
        const entries = listsIn(text).filter(isInUse);
        const firstUs = entries.find(({ table }) => !table)?.firstUs ?? nowUs;
        if (entries.some((each) => each.table && each.firstUs <= firstUs)) return false;
        const others = text.split("\n").filter((line) => !line.startsWith(listIdOf(OLD)));
        run(
          "SET",
          CLIENTS,
          [`${listIdOf(OLD)}\t${JSON.stringify({ ...OLD, firstUs, lastUs: nowUs })}`, ...others].join("\n"),
        );
        return true;
      },
    };
    return events.some((event) => {
      nowUs += event === "wait" ? 8e6 : 1;
      if (event !== "wait" && checks[event]()) until[event] = nowUs + CHECKED_US + 1_000 * HORIZON_MS;
      return nowUs < Math.min(...Object.values(until));
    });
  }

  const overlaps = (redis: Servers) =>
    sequencesOf(["0.8.0", "today", "wait"] as const, 6).some((events) => overlap(redis, events));

  test("rival lists of the two builds never lock at the same time", () => {
    expect(overlaps(new Servers(ANNOUNCE))).toBe(false);
    expect(overlaps(new Servers(ANNOUNCE.replace("if ARGV[3] then", "if false then")))).toBe(true);
  });
});
