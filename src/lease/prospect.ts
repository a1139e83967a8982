/** Reads from the replies to a lease's round, and the servers' present state, what the next round could do. */
import type { Outlook } from "../node/fleet.ts";
import type { LockNode, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";
import type { Tally } from "../quorum/tally.ts";
import type { Prospect } from "./round-step.ts";

const HOPELESS: Prospect = { kind: "hopeless", repeats: 0 };

/** Whether a server may grant the next round, in the words of `Prospect`, from best to worst. */
const KINDS = ["corrected", "recovered", "pending", "hopeless"] as const;
const CHANCES = ["granted", ...KINDS] as const;
type Chance = (typeof CHANCES)[number];

interface Voting {
  /** The rounds so far. */
  readonly results: readonly { readonly tally?: Tally | undefined }[];
  readonly nodes: readonly Pick<LockNode, "standing">[];
  readonly outlook?: Outlook | undefined;
  /** Whether a server gets the lock back if it lacks it. An adoption puts it on none. */
  readonly restores: boolean;
}

/** A round wins with a quorum outside quarantine, or with every server (E4). */
export function prospectOfWinning(voting: Voting): Prospect {
  const { servers, repeats } = read(voting);
  const wins = (worst: Chance): boolean => {
    const able = servers.filter(({ chance }) => CHANCES.indexOf(chance) <= CHANCES.indexOf(worst));
    const voters = able.filter(({ isQuarantined }) => !isQuarantined);
    return voters.length >= quorumOf(servers.length) || able.length === voting.nodes.length;
  };
  return { kind: KINDS.find(wins) ?? "hopeless", repeats };
}

/** Restoring goes on until every server that can have the lock has it, and a round has shown that no other client had it meanwhile. */
export function prospectOfRestoring(voting: Voting): Prospect {
  const { servers, repeats } = read(voting);
  const winning = voting.results.at(-1)?.tally?.won === true ? HOPELESS : prospectOfWinning(voting);
  if (winning.kind !== "hopeless") return winning;
  const kind = KINDS.find((wanted) => servers.some(({ chance }) => chance === wanted));
  return { kind: kind ?? "hopeless", repeats };
}

/** A read keeps no votes, so the fleet answers for its servers. `wasHindered`: by servers that were silent or reconnecting. */
export function prospectOfReading(
  results: readonly { readonly wasHindered?: boolean }[],
  outlook: Outlook = "votes",
): Prospect {
  if (results.at(-1)?.wasHindered !== true || outlook === "out" || outlook === "quarantined") return HOPELESS;
  return { kind: outlook === "votes" ? "recovered" : "pending", repeats: results.length - 1 };
}

function read({ results, nodes, outlook, restores }: Voting) {
  const tally = results.at(-1)?.tally;
  const repeats = results.filter((result) => haveSameReplies(result.tally, tally)).length - 1;
  const windowMs = tally?.context.rules.clockWindowMs ?? 0;
  const servers = (tally?.votes ?? []).map((vote, index) => {
    const kind = nodes[index]?.standing?.().kind;
    const standing = kind === "out" && outlook === "away" ? "recovering" : kind; // The outage is young (L10).
    const isQuarantined = standing === "quarantined";
    return { isQuarantined, chance: chanceOf(vote, { standing, isRestored: restores, repeats, windowMs }) };
  });
  return { servers, repeats };
}

/** A round may end before its last reply, and an adoption asks only a quorum, so a missing reply makes no difference. */
function haveSameReplies(one: Tally | undefined, other: Tally | undefined): boolean {
  return (one?.votes ?? []).every((vote, index) => {
    const replies = [replyOf(vote), replyOf(other?.votes[index])];
    const wasAskedTwice = one?.asked[index] === true && other?.asked[index] === true;
    return replies[0] === replies[1] || replies.includes("timeout") || !wasAskedTwice;
  });
}

interface Server {
  /** Undefined in memory, where nothing reconnects. */
  readonly standing: "votes" | "recovering" | "quarantined" | "out" | undefined;
  readonly isRestored: boolean;
  readonly repeats: number;
  readonly windowMs: number;
}

const AFTER_ABSENCE = {
  votes: "recovered",
  quarantined: "recovered",
  recovering: "pending",
  out: "hopeless",
} as const;

function chanceOf(vote: Vote | undefined, server: Server): Chance {
  const reply = replyOf(vote);
  if (reply === "granted") return "granted";
  // Its reply still counts when it comes, and a second request would only queue behind the first.
  if (reply === "timeout") return "pending";
  if (reply === "clock") return chanceAfterClock(vote, server);
  if (["missing", "stale", "held"].includes(reply)) return server.isRestored ? "corrected" : "hopeless";
  if (["unreachable", "unadmitted", "not-admitted"].includes(reply))
    return AFTER_ABSENCE[server.standing ?? "out"];
  return reply === "quarantined" && server.standing === "votes" ? "recovered" : "hopeless";
}

/** A slow round trip explains the refusal. Otherwise it corrects the client's estimate once, and then shows a wrong clock. */
function chanceAfterClock(vote: Vote | undefined, { repeats, windowMs }: Server): Chance {
  if (vote?.kind === "refused" && (vote.tookMs ?? 0) > windowMs / 2) return "recovered";
  return repeats === 0 ? "corrected" : "hopeless";
}

/** A quarantine doesn't hide the reply of a server that was asked all the same. */
function replyOf(vote: Vote | undefined): string {
  if (vote === undefined) return "timeout";
  if (vote.kind === "granted") return "granted";
  return (vote.reason === "quarantined" && vote.reply) || vote.reason;
}
