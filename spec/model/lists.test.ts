/** C9 and C10, for every order of a few requests, with the real Lua. */
import { describe, expect, test } from "vitest";

import * as rules from "../../src/rules.ts";
import { enlist } from "../../src/table/calls.ts";
import { FIELDS, TABLE } from "../../src/table/names.ts";
import { LUA } from "../../src/table/script.ts";
import { horizonsIn } from "../../src/table/snapshot.ts";
import { weakened } from "./weakened.ts";
import { sequencesOf } from "./sequences.ts";
import { EMPTY, Servers } from "./servers.ts";
import type { Rules } from "./world.ts";

const redis = new Servers(LUA);
const START_US = 1.8e15;

function* subsetsOf<T>([first, ...rest]: readonly T[]): Generator<T[]> {
  if (first === undefined) return yield [];
  for (const subset of subsetsOf(rest)) yield* [subset, [first, ...subset]];
}

describe("C9", () => {
  const OWN_MS = 1_000;
  /** Clients store these in any order, and an incarnation is dated between the two times. */
  const DATE_US = START_US + 1;
  const HORIZONS = [1_000, 3_000, 5_000].flatMap((ms) =>
    [START_US, DATE_US + 1].map((sinceUs) => ({ ms, sinceUs })),
  );

  /** By how much a quarantine can differ from the longest horizon of a lock that the incarnation may have lost. */
  function errorsMs({ quarantineMsOf }: Rules): number[] {
    const nowUs = DATE_US + 1;
    const errors = sequencesOf(HORIZONS, 4).map((stored) => {
      const data = stored.reduce(
        (before, each) => redis.run(before, 0, nowUs, enlist([each], "id", "[]", 0).list).data,
        EMPTY,
      );
      const { reply } = redis.run(data, 0, nowUs, ["HGET", TABLE, FIELDS.horizon]);
      const neededMs = Math.max(OWN_MS, ...stored.map(({ ms, sinceUs }) => (sinceUs < DATE_US ? ms : 0)));
      return quarantineMsOf(OWN_MS, horizonsIn(reply as string, nowUs), DATE_US) - neededMs;
    });
    return [...new Set(errors)];
  }

  test("a quarantine covers every horizon from before its date, and no later one", () => {
    expect(errorsMs(rules)).toEqual([0]);
  });

  test.each([
    { isUsed: false, dateUs: DATE_US, ms: 5_000 },
    { isUsed: true, dateUs: DATE_US, ms: OWN_MS },
    { isUsed: false, dateUs: 0, ms: OWN_MS },
  ])(
    "a later client's horizon counts only before the first lock, and without init: %o",
    ({ ms, ...state }) => {
      const sinceUs = rules.reliedSinceUs(DATE_US + 1, { name: "", firstMark: 0, ...state });
      expect(rules.quarantineMsOf(OWN_MS, [{ ms: 5_000, sinceUs }], state.dateUs)).toBe(ms);
    },
  );

  test("each needs its clause", async () => {
    const withClause = (text: string) =>
      weakened<Rules>("rules.ts", "sinceUs <= dateUs", text).then(errorsMs);
    expect(Math.min(...(await withClause("false")))).toBeLessThan(0);
    expect(Math.max(...(await withClause("true")))).toBeGreaterThan(0);
  });
});

describe("C10", () => {
  const LISTS = [...subsetsOf([0, 1, 2, 3, 4, 5])].filter(({ length }) => length > 0);
  const quorumsOf = (list: readonly number[]) =>
    [...subsetsOf(list)].filter(({ length }) => length === rules.quorumOf(list.length));

  test("two lists of up to six servers are rivals exactly if a quorum of one can miss a quorum of the other", () => {
    for (const one of LISTS)
      for (const other of LISTS) {
        const misses = quorumsOf(one).some((ours) =>
          quorumsOf(other).some((theirs) => !ours.some((server) => theirs.includes(server))),
        );
        const shared = one.filter((server) => other.includes(server)).length;
        expect(rules.mayMiss(one.length, other.length, shared), `${one.join("")} and ${other.join("")}`).toBe(
          misses,
        );
      }
  });

  test("of two lists that are in use on a server, exactly one is told of the other", () => {
    const LASTS_MS = 1_000;
    const steps = [0, LASTS_MS, LASTS_MS + 1].flatMap((ms) => ["a", "b"].map((id) => [ms, id] as const));
    for (const sequence of sequencesOf(steps, 4)) {
      let [data, nowUs] = [EMPTY, START_US];
      const acceptedUntil = new Map<string, number>();
      const askedAt = new Map<string, number>();
      for (const [pauseMs, id] of sequence) {
        nowUs += pauseMs * 1_000;
        const result = redis.run(data, 0, nowUs, enlist([], id, id, LASTS_MS).list);
        const [isRefused, other] = [(result.reply as unknown[]).length > 0, id === "a" ? "b" : "a"];
        ({ data } = result);
        if (isRefused)
          expect(askedAt.get(other), "a refusal has a cause").toBeGreaterThanOrEqual(
            nowUs - LASTS_MS * 1_000,
          );
        else expect(acceptedUntil.get(other) ?? 0, sequence.join(" ")).toBeLessThan(nowUs);
        askedAt.set(id, nowUs);
        if (!isRefused) acceptedUntil.set(id, nowUs + LASTS_MS * 1_000);
      }
    }
  });
});
