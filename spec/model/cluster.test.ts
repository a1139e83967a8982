/**
 * M7: can a replaced primary get a mandate after its successor's quarantine has begun? Tries the production `Witnesses` in every
 * state that a few elections can reach. Any election can be won, and any server may learn any result at any time, or never.
 */
import { describe, expect, test } from "vitest";

import * as production from "../../src/cluster/witnesses.ts";
import { weakened, type Weakening } from "./weakened.ts";

interface Setup {
  /** Shard i serves slot i. It has the servers Pi, its first primary, and Ri. */
  readonly shards: number;
  /** The shards that fail over, in order. */
  readonly elections: readonly number[];
  /**
   * `informed`: before a shard fails over, its servers know the other shards' primaries, and those know its own.
   * `prompt`: all servers learn each result within 0.5 s.
   */
  readonly assumes: "informed" | "prompt" | "nothing";
}

/** A shard's term is the number of its elections. */
interface State {
  readonly won: number;
  /** By server and shard: the latest term that the server knows. */
  readonly known: Readonly<Record<string, readonly number[]>>;
  /** By shard: the latest term whose primary could begin its quarantine. */
  readonly admitted: readonly number[];
  readonly steps: readonly string[];
}

/** All quarantines begin at 0. With `prompt`, all elections are won then too, and no server is unaware of one after 500 ms. */
const askedAtOf = ({ assumes }: Setup) => (assumes === "prompt" ? 500 : 60_000);
const primaryOf = (shard: number, term: number) => `${term % 2 === 0 ? "P" : "R"}${shard}`;
const termsAfter = ({ shards, elections }: Setup, won: number) =>
  Array.from({ length: shards }, (_, shard) => elections.slice(0, won).filter((s) => s === shard).length);

function mapOf(terms: readonly number[] | undefined, askedAt: number): production.SlotMap | undefined {
  const ranges = terms?.map((term, shard) => ({ first: shard, last: shard, id: primaryOf(shard, term) }));
  return ranges && { ranges, askedAt };
}

function* nextStates(setup: Setup, state: State): Generator<State> {
  const terms = termsAfter(setup, state.won);
  const learning = (server: string, shard: number, term: number, step: string): State => ({
    ...state,
    known: { ...state.known, [server]: state.known[server]?.with(shard, term) ?? [] },
    steps: [...state.steps, step],
  });
  for (const [server, known] of Object.entries(state.known))
    for (const [shard, latest] of terms.entries())
      for (let term = (known[shard] ?? 0) + 1; term <= latest; term++)
        yield learning(server, shard, term, `${server} learns of ${primaryOf(shard, term)}`);
  const shard = setup.elections[state.won];
  if (shard === undefined) return;
  const knows = (server: string, of: number) => state.known[server]?.[of] === terms[of];
  const isInformed = terms.every(
    (term, other) =>
      other === shard ||
      (knows(`P${shard}`, other) && knows(`R${shard}`, other) && knows(primaryOf(other, term), shard)),
  );
  if (setup.assumes === "informed" && !isInformed) return;
  const term = (terms[shard] ?? 0) + 1;
  const winner = primaryOf(shard, term);
  yield { ...learning(winner, shard, term, `${winner} wins`), won: state.won + 1 };
}

/** The servers that take themselves for a primary, and so would grant locks. */
function claimsIn({ known }: State) {
  return Object.entries(known).flatMap(([server, terms]) =>
    terms.flatMap((term, shard) => (primaryOf(shard, term) === server ? [{ server, shard, term }] : [])),
  );
}

/** Admits as early as any client could. One asks all servers now; another still has the others' maps from before the first election. */
function withAdmissions({ Witnesses }: typeof production, first: State, state: State): State {
  const admitted = [...state.admitted];
  const steps = [...state.steps];
  for (const { server, shard, term } of claimsIn(state)) {
    const present = (id: string) => mapOf(state.known[id], 0);
    const remembered = (id: string) => (id === server ? present(id) : mapOf(first.known[id], -1));
    const mayAdmit = [present, remembered].some((maps) => new Witnesses(maps).areUnanimous(shard, server, 0));
    if (!mayAdmit || term <= (admitted[shard] ?? 0)) continue;
    admitted[shard] = term;
    steps.push(`${server} is admitted`);
  }
  return { ...state, admitted, steps };
}

function lateMandate(rule: typeof production, setup: Setup): string | undefined {
  const zeros = termsAfter(setup, 0);
  const servers = [...zeros.map((_, shard) => `P${shard}`), ...setup.elections.map((shard) => `R${shard}`)];
  const first: State = {
    won: 0,
    known: Object.fromEntries(servers.map((id) => [id, zeros])),
    admitted: zeros,
    steps: [],
  };
  const now = askedAtOf(setup);
  const [states, seen] = [[first], new Set<string>()];
  for (const reached of states) {
    const state = withAdmissions(rule, first, reached);
    const witnesses = new rule.Witnesses((id) => mapOf(state.known[id], now));
    for (const { server, shard, term } of claimsIn(state)) {
      if (term < (state.admitted[shard] ?? 0) && witnesses.confirmedAt(shard, server) > 0)
        return [...state.steps, `${server} gets a mandate`].join(", ");
    }
    for (const next of nextStates(setup, state)) {
      const key = String([next.won, Object.values(next.known), next.admitted]);
      if (seen.size < seen.add(key).size) states.push(next);
    }
  }
  return undefined;
}

const SAFE: readonly Setup[] = [
  ...[2, 3, 4, 5].flatMap((shards): Setup[] => [
    { shards, elections: [0], assumes: "nothing" },
    { shards, elections: [0, 0], assumes: "informed" },
    { shards, elections: [0, 1], assumes: shards > 3 ? "nothing" : "informed" },
  ]),
  { shards: 3, elections: [0, 1, 0], assumes: "informed" },
  { shards: 3, elections: [0, 1, 2], assumes: "informed" },
  { shards: 1, elections: [0, 0], assumes: "prompt" },
  { shards: 3, elections: [0, 0], assumes: "prompt" },
  { shards: 3, elections: [0, 1], assumes: "prompt" },
];

/** The limits in spec/limits.md. */
const UNSAFE: readonly Setup[] = [
  { shards: 1, elections: [0], assumes: "nothing" },
  { shards: 3, elections: [0, 0], assumes: "nothing" },
  { shards: 3, elections: [0, 1], assumes: "nothing" },
];

const WEAKENINGS: readonly Weakening[] = [
  ["a majority for a mandate", "quorumOf(this.#primariesKnownTo(id).length) - 1", "0"],
  ["all primaries for an admission", "length === this.#primariesKnownTo(id).length", "length >= 2"],
  ["witnesses that name the server", "ownerIn(map.ranges, slot) !== id", "false"],
  ["the primaries of the server's own map", "this.#mapOf(id)", 'this.#mapOf("P0")'],
  ["maps from after the reading", "askedAt >= readAt", "true"],
  ["the earlier date", "- SETTLE_MS", "- SETTLE_MS + 1"],
];

describe("M7: after its successor's admission, a primary of a cluster", () => {
  test.each(SAFE)(
    "gets no mandate with $shards shards, elections in $elections, assuming $assumes",
    (setup) => {
      expect(lateMandate(production, setup)).toBeUndefined();
    },
  );

  test.each(UNSAFE)("can get one with $shards shards and unannounced elections in $elections", (setup) => {
    expect(lateMandate(production, setup)).toBeDefined();
  });

  test.each(WEAKENINGS)("can get one without %s", async (_, text, replacement) => {
    const rule = await weakened<typeof production>("cluster/witnesses.ts", text, replacement);
    const small = SAFE.filter(({ shards }) => shards <= 3);
    expect(small.some((setup) => lateMandate(rule, setup) !== undefined)).toBe(true);
  });
});
