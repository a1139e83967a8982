/** C9 and C10, for every order of a few requests, with the real Lua. */
import { describe, expect, test } from "vitest";

import * as rules from "../../next/rules.ts";
import { enlist } from "../../next/table/calls.ts";
import { FIELDS, TABLE } from "../../next/table/names.ts";
import { LUA } from "../../next/table/script.ts";
import { horizonsIn } from "../../next/table/snapshot.ts";
import { edited } from "../exhaustive/weakened.ts";
import { EMPTY, Servers } from "./servers.ts";
import type { Rules } from "./world.ts";

const redis = new Servers(LUA);
const START_US = 1.8e15;

function* subsetsOf<T>([first, ...rest]: readonly T[]): Generator<T[]> {
  if (first === undefined) return yield [];
  for (const subset of subsetsOf(rest)) yield* [subset, [first, ...subset]];
}

function* sequencesOf<T>(choices: readonly T[], length: number): Generator<T[]> {
  if (length === 0) return yield [];
  for (const rest of sequencesOf(choices, length - 1)) for (const each of choices) yield [each, ...rest];
}

describe("C9", () => {
  const OWN_MS = 1_000;
  /** Each is a pause in ms, and then a client's horizon. Another server of the quorum loses its data after the first. */
  const STEPS = [0, OWN_MS, OWN_MS + 1].flatMap((ms) =>
    [1_000, 3_000, 5_000].map((horizon) => [ms, horizon] as const),
  );

  /** By how much the quarantine is shorter than the first horizon, at worst, and whether a later one can begin it again. */
  function outcomeOf({ quarantineMsOf }: Rules) {
    const outcomes = [...sequencesOf(STEPS, 4)].map((steps) => {
      let [data, nowUs, dateUs] = [EMPTY, START_US, 0];
      const lengthsMs = steps.map(([pauseMs, horizonMs]) => {
        nowUs += pauseMs * 1_000;
        dateUs ||= nowUs;
        ({ data } = redis.run(data, 0, nowUs, enlist(horizonMs, "id", "[]", 0)));
        const { reply } = redis.run(data, 0, nowUs, ["HGET", TABLE, FIELDS.horizon]);
        return { nowUs, ms: quarantineMsOf(OWN_MS, horizonsIn(reply as string, nowUs), dateUs) };
      });
      const hasEnded = ({ nowUs: atUs, ms }: (typeof lengthsMs)[number], next = atUs) =>
        next > dateUs + ms * 1_000;
      return {
        shortMs: Math.max(...lengthsMs.map(({ ms }) => steps[0]![1] - ms)),
        beginsAgain: lengthsMs.some(
          (each, at) => at > 0 && hasEnded(lengthsMs[at - 1]!, each.nowUs) && !hasEnded(each),
        ),
      };
    });
    return {
      shortMs: Math.max(...outcomes.map(({ shortMs }) => shortMs)),
      beginsAgain: outcomes.some(({ beginsAgain }) => beginsAgain),
    };
  }

  test("a quarantine covers a horizon that was stored before the loss, and once it has ended, no later one begins it again", () => {
    expect(outcomeOf(rules)).toEqual({ shortMs: 0, beginsAgain: false });
  });

  test("each needs its clause", async () => {
    const without = (text: string, replacement: string) =>
      edited<Rules>("../next/rules.ts", text, replacement).then(outcomeOf);
    expect((await without("sinceUs <= dateUs + ownMs * 1_000", "false")).shortMs).toBeGreaterThan(0);
    expect((await without("sinceUs <= dateUs + ownMs * 1_000", "true")).beginsAgain).toBe(true);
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
        const result = redis.run(data, 0, nowUs, enlist(0, id, id, LASTS_MS));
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
