/**
 * M4: can two disjoint sets of witnesses both be a majority? Tries the production `tally` on every such pair, with up to 7 running and
 * 3 dead Sentinels. Each witness may report any count that its knowledge allows.
 */
import { describe, expect, test } from "vitest";

import * as production from "../../src/redis/sentinel/witnesses.ts";
import { weakened, type Weakening } from "./weakened.ts";

const RUNNING_MAX = 7;
const DEAD_MAX = 3;

/** What the Sentinels know of each other, and what the clients list. */
interface Setup {
  /** Witnesses in X that were just added or reset, and may count anything. */
  readonly fresh: number;
  /** Whether the other witnesses in X know the fresh ones. Those in Y need not. */
  readonly isKnownInX: boolean;
  readonly listsAll: boolean;
  /** How many witnesses X has at least. */
  readonly leastInX?: number;
  /** Whether the client of X reaches a Sentinel that names the other primary. */
  readonly reachesY?: boolean;
}

const range = (least: number, most: number) => Array.from({ length: most - least + 1 }, (_, i) => least + i);

function* combinations([first, ...rest]: readonly number[][]): Generator<number[]> {
  if (first === undefined) yield [];
  else for (const tail of combinations(rest)) for (const count of first) yield [count, ...tail];
}

/** The first counts with which witnesses pass. Each replies twice, as a Sentinel with two addresses does. */
function passing({ tally }: typeof production, choices: number[][], listed: number, reached: number) {
  for (const counts of combinations(choices)) {
    const primary = { host: "", port: 0, epoch: 0 };
    const views = counts.map((setSize, id) => ({ id: String(id), primary, runId: undefined, setSize }));
    if (tally([...views, ...views], { listed, largest: Math.max(reached, ...counts) }).isMajority)
      return counts;
  }
  return undefined;
}

function twoMajorities(rule: typeof production, setup: Setup): string | undefined {
  const { fresh, isKnownInX, listsAll, leastInX = 1, reachesY = false } = setup;
  for (const running of range(2, RUNNING_MAX)) {
    const [anything, all] = [range(1, running + DEAD_MAX), range(running, running + DEAD_MAX)];
    const allButFresh = range(Math.max(1, running - fresh), running + DEAD_MAX);
    const listed = listsAll ? running : 1;
    for (const sizeOfX of range(Math.max(leastInX, fresh), running - 1)) {
      const choices = range(1, sizeOfX).map((i) => (i <= fresh ? anything : isKnownInX ? all : allButFresh));
      const x = passing(rule, choices, listed, reachesY ? running : 0);
      for (const sizeOfY of x === undefined ? [] : range(1, running - sizeOfX)) {
        const y = passing(rule, Array<number[]>(sizeOfY).fill(allButFresh), listed, 0);
        if (y !== undefined) return `${running} running, counts [${String(x)}] and [${String(y)}]`;
      }
    }
  }
  return undefined;
}

const SAFE: Record<string, Setup> = {
  "all Sentinels know each other": { fresh: 0, isKnownInX: true, listsAll: false },
  "one was reset, and is not the only witness": { fresh: 1, isKnownInX: true, listsAll: false, leastInX: 2 },
  "one was reset, and its client reaches another": {
    fresh: 1,
    isKnownInX: true,
    listsAll: false,
    reachesY: true,
  },
  "two are new, and the clients list all": { fresh: 2, isKnownInX: false, listsAll: true },
};

/** The limits in spec/limits.md. */
const UNSAFE: Record<string, Setup> = {
  "one was reset, and its client reaches no other": { fresh: 1, isKnownInX: true, listsAll: false },
  "two were reset": { fresh: 2, isKnownInX: true, listsAll: false, leastInX: 2 },
  "nobody knows a new one": { fresh: 1, isKnownInX: false, listsAll: false, leastInX: 2 },
};

const WEAKENINGS: readonly Weakening[] = [
  ["the majority", "count >= quorumOf(setSize)", "count >= quorumOf(setSize) - 1"],
  ["the upper median", "Math.floor(count / 2)", "Math.floor((count - 1) / 2)"],
  ["the user's list", "Math.max(listed,", "Math.max(0,"],
  ["the count for a single witness", "count < 2 ? largest : 0", "0"],
  ["counting by ID", "= distinctSentinels(views)", "= views"],
];

describe("M4: two majorities of Sentinels", () => {
  test.each(Object.entries(SAFE))("overlap if %s", (_, setup) => {
    expect(twoMajorities(production, setup)).toBeUndefined();
  });

  test.each(Object.entries(UNSAFE))("can be disjoint if %s, unless the clients list all", (_, setup) => {
    expect(twoMajorities(production, setup)).toBeDefined();
  });

  test.each(WEAKENINGS)("can be disjoint without %s", async (_, text, replacement) => {
    const rule = await weakened<typeof production>("redis/sentinel/witnesses.ts", text, replacement);
    expect(Object.values(SAFE).some((setup) => twoMajorities(rule, setup) !== undefined)).toBe(true);
  });
});
