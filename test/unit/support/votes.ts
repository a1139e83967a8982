/** A short notation for ballots: one word per node, such as `g g h`. */
import type { Poll, Voters } from "../../../src/quorum/context.ts";
import { Tally } from "../../../src/quorum/tally.ts";
import type { Ballot } from "../../../src/quorum/report.ts";
import type { Vote } from "../../../src/node/lock-node.ts";

/** The time of every node. */
export const NODE_US = 1_800_000_000_000_000;
/** W, which is also how far a fence may be ahead of a node's clock (N8). */
export const WINDOW_MS = 100;

const FAULT = { kind: "faulted", reason: "error", detail: "NOPERM", sent: true } as const;
const REFUSED = { kind: "refused", nowUs: NODE_US } as const;
const HELD = { ...REFUSED, reason: "held", key: 0, remainingMs: 5, fence: NODE_US - 1 } as const;

const QUARANTINED = { ...REFUSED, reason: "quarantined", untilUs: NODE_US + 2_500 } as const;

const VOTES: Readonly<Record<string, Vote | undefined>> = {
  g: { kind: "granted", nowUs: NODE_US },
  h: { ...HELD, holder: "ann#1" },
  i: { ...HELD, holder: "bob#2" },
  x: { ...HELD, holder: "a stranger's value" },
  r: { ...HELD, holder: "eve#1++64" },
  s: { ...REFUSED, reason: "stale", fence: NODE_US + 1 },
  F: { ...REFUSED, reason: "stale", fence: NODE_US + 1_000 * WINDOW_MS },
  c: { ...REFUSED, reason: "clock" },
  u: { ...REFUSED, reason: "unadmitted" },
  q: QUARANTINED,
  G: { kind: "granted", nowUs: NODE_US, quarantine: QUARANTINED },
  C: { ...QUARANTINED, reply: "clock" },
  M: { ...QUARANTINED, reply: "missing" },
  O: { ...QUARANTINED, reply: "missing", holder: "ann#1" },
  H: { ...QUARANTINED, reply: "held" },
  S: { ...QUARANTINED, reply: "stale" },
  m: { ...REFUSED, reason: "missing", key: 0, holder: undefined },
  f: FAULT,
  n: { kind: "faulted", reason: "unreachable", detail: "not connected", sent: false },
  e: { kind: "faulted", reason: "unreachable", detail: "the connection ended", sent: true },
  t: { kind: "faulted", reason: "timeout", detail: "no answer", sent: true },
  L: { ...FAULT, isLasting: true },
  "-": undefined,
};

/**
 * Parses one word:
 * - `g`: granted.
 * - `h`, `i`, `x`: held by ann, by bob, by another library. `h9` has 9 ms left, `h-1` has no ttl, `h:2` has two waiters ahead.
 * - `r`: reserved for a waiter.
 * - `s`: stale. `F`: stale, with a fence too far ahead for any proposal.
 * - `c`: clock. `u`: unadmitted. `q`: quarantined. `m`: missing.
 * - `G`, `C`, `M`, `H`, `S`: granted, clock, missing, held or stale, from a node in quarantine. `O`: missing there, since ann has it.
 * - `f`: faulted. `n`: faulted before the request was sent. `e`: its connection ended. `t`: timed out. `L`: faulted permanently.
 * - `-`: no reply yet.
 */
export function voteOf(word: string): Vote | undefined {
  const [, letter = "", remaining, ahead] = /^(.)(-?\d+)?(?::(\d+))?$/.exec(word) ?? [];
  if (!(letter in VOTES)) throw new Error(`no vote is drawn as ${word}`);
  const vote = VOTES[letter];
  if (vote?.kind !== "refused" || vote.reason !== "held") return vote;
  const remainingMs = remaining === undefined ? vote.remainingMs : Number(remaining);
  return { ...vote, remainingMs, ahead: ahead === undefined ? undefined : Number(ahead) };
}

export function votesOf(picture: string): (Vote | undefined)[] {
  return picture.split(" ").map(voteOf);
}

/** A ballot in which every node was asked. */
export function ballotOf(votes: readonly (Vote | undefined)[], more: Partial<Ballot> = {}): Ballot {
  return { won: false, votes, asked: votes.map(() => true), ...more };
}

/** Sends the nodes a request, with a timeout of 100 ms. */
export async function pollOf(voters: Voters, poll: Partial<Poll> = {}, clockWindowMs = 0): Promise<Tally> {
  const tally = new Tally({ voters, rules: { clockWindowMs, nodeTimeoutMs: 100 } }, 0, 0, {
    op: "leave",
    keys: ["k"],
    waiter: "w",
  });
  await voters.poll(tally, { timeoutMs: 100, ...poll });
  return tally;
}
