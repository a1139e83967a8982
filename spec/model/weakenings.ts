/** Each takes one clause out of the rules or the Lua, and names the search that must then find a counterexample. */
import * as rules from "../../src/rules.ts";
import { LUA } from "../../src/table/script.ts";
import { weakened } from "./weakened.ts";
import { Servers } from "./servers.ts";
import type { THEMES } from "./themes.ts";
import type { Rules, Setting } from "./world.ts";

export type Weakening = readonly [
  clause: string,
  text: string,
  replacement: string,
  theme: keyof typeof THEMES,
];

export const WEAKENINGS: readonly Weakening[] = [
  ["T1: the ID is checked", "known_process ~= ''", "false", "a data loss and a wrong clock"],
  [
    "T1: also for a usual lock",
    "find(info, known_process, 1, true)",
    "true",
    "a data loss and a wrong clock",
  ],
  ["T1: only the head that was read is replaced", "(head or '') == read_head", "true", "a late date"],
  [
    "T2: the first new lock marks the incarnation as used",
    "is_new and is_granted",
    "false",
    "a late extension and a new lock",
  ],
  [
    "T2: the mark begins ahead",
    "(lead == '0' and 1e6 or lead)",
    "0",
    "one server without a guard, and its clock",
  ],
  [
    "T3: a live entry refuses a rival",
    "(has_expired(other) and hides_until(other) < now) or",
    "true or",
    "one server whose plain key is deleted under a reader",
  ],
  [
    "T3: only a smaller fence is replaced",
    "used == '0' and other.fence < fence",
    "used == '0' and fence > 0",
    "a late extension and a reclaim",
  ],
  [
    "T3: only while the incarnation is unused",
    "used == '0' and other.fence < fence",
    "other.fence < fence",
    "a late extension and a new lock",
  ],
  [
    "T3: an extension raises what was relied on",
    "max(entry.relied, fresh.relied)",
    "entry.relied",
    "a long lock and a wrong clock",
  ],
  [
    "T3: an extension shortens nothing",
    "max(entry.ends, fresh.ends), max(entry.relied, fresh.relied)",
    "now + 1, entry.relied",
    "a long lock and a wrong clock",
  ],
  [
    "T3: an entry outlasts the client's reckoning",
    "entry.ends < now and entry.relied < reckoned",
    "entry.ends < now",
    "one server whose clock jumps ahead",
  ],
  ["T9: so it does in a sweep", "\nand entry.relied < reckoned", "", "one server whose clock jumps ahead"],
  [
    "T3: a writer waits for every reader",
    "set(key, left > 0 and tostring(left))",
    "set(key, false) left = 0",
    "several readers on one server",
  ],
  [
    "T4: a removal raises the mark to what was relied on",
    "max(entry.relied, entry.bound)",
    "entry.bound",
    "a third client while a clock is ahead",
  ],
  [
    "T4: a usual release raises the mark to its fence",
    "is_below(stored_mark, fence) and fence or ",
    "",
    "fences of two keys",
  ],
  [
    "T3: a usual lock needs a key without an entry",
    "may_grant and not stored[at]",
    "may_grant",
    "one server whose plain key is deleted under a reader",
  ],
  [
    "T6: a usual release needs the entry's keeper",
    "holder .. ending",
    "holder",
    "a release by an earlier adopter",
  ],
  [
    "T4: a release raises the mark to its fence",
    "raise(max(mark + 1, fence))",
    "raise(mark + 1)",
    "fences of two keys, with a reader",
  ],
  ["T4: so does any other request of a lease", "raise(request.fence)\n", "", "readers and a downgrade"],
  [
    "T5: a foreign plain key refuses a request",
    "if not (is_of_readers or (value == holder and (takes_over or not is_new))) then",
    "if false then",
    "another library",
  ],
  [
    "T5: with other libraries, a missing plain key is a break",
    "needs_plain == '1'",
    "false",
    "another library after a loss",
  ],
  [
    "T6: only its keeper has an entry",
    "elseif own.keeper == request.keeper or",
    "elseif own.keeper ~= REVOKED or",
    "adoptions of one token",
  ],
  [
    "T6: an adoption waits until the last keeper can't be valid",
    "own.relied < math.min(now, reckoned)",
    "true",
    "a release by an earlier adopter",
  ],
  [
    "T6: only its keeper releases an entry",
    "entrys_keeper == keeper or",
    "true or",
    "a release by an earlier adopter",
  ],
  [
    "T4: and to the bound on its fence",
    "max(entry.relied, entry.bound)",
    "entry.relied",
    "a short lock without a window",
  ],
  [
    "T6: a reader's entry is no writer's",
    "own.place > 0 and not claim.is_shared",
    "false",
    "an adoption after a downgrade",
  ],
  [
    "T6: replacing a keeper that has lapsed raises the mark",
    "max(mark + 1, own.relied)",
    "mark + 1",
    "an adoption that is repeated after a clock was ahead",
  ],
  ["T6: and makes the entry new to every earlier keeper", "own.taken = mark", "", "a late adoption"],
  [
    "C2: an adoption's marks must fit",
    "claim?.isAdoption === false &&",
    "claim !== undefined &&",
    "an adoption that is repeated after a clock was ahead",
  ],
  [
    "T1: init declares only the incarnation that it has read",
    "(head or '') == read_head",
    "true",
    "a late init",
  ],
  [
    "T6: a takeover has a keeper of its own",
    "if entry.keeper ~= ARGV[3] then",
    "if false then",
    "two clients take another library's lock over",
  ],

  [
    "C11: a bound is from a vote that has counted",
    "bounds[servers - quorumOf(servers)]",
    "bounds[0]",
    "an adoption by value, and a wrong clock",
  ],
  ["C1: the margin is three windows", "3 * clockWindowMs", "2.9 * clockWindowMs", "the margin"],
  [
    "C1: a client relies on one horizon",
    "Math.min(lastingMs(Math.min(ttlMs, terms.horizonMs), terms), mostMs)",
    "lastingMs(ttlMs, terms)",
    "one server and old disks",
  ],
  ["C2: times fit one window", "&& isOnTime", "", "the margin"],
  ["C2: marks fit too", "&& mark <= earliestUs + leadUs(terms)", "", "a third client while a clock is ahead"],
  [
    "C2: so do those of an extension, unless its entry is known",
    "claim?.isAdoption === false && isKnown(vote, claim)",
    "claim?.isAdoption === false",
    "a short lock and a vote in transit",
  ],
  ["C3: a young incarnation has no vote", "isOld(vote, terms) &&", "", "a young server that is in use"],
  [
    "C3: nor for a known entry",
    "isOld(vote, terms) && (claim === undefined || isKnown(vote, claim))",
    "(claim ? isKnown(vote, claim) : isOld(vote, terms))",
    "a short lock and a vote in transit",
  ],
  [
    "C4: a fence exceeds the marks",
    "Math.max(earliestUs, largestMark + 1)",
    "earliestUs",
    "fences of two keys",
  ],
  [
    "C4: a fence is no less than the time",
    "Math.max(earliestUs, largestMark + 1)",
    "largestMark + 1",
    "a data loss under a clock that is behind",
  ],
  ["C5: a stamp names the incarnation", "stamp?.name === name", "stamp", "one server and old disks"],
  [
    "C5: an entry that was put back is unknown",
    "vote.born <= stamp.mark",
    "true",
    "a forced release and lost replies",
  ],
  [
    "C5: without a stamp, the entry must be older than the lease",
    "vote.born < fence &&",
    "",
    "a token whose lock was put back",
  ],
  ["C5: and so must its incarnation", "&& dateUs <= fence", "", "a very late acquire"],
  ["C5: and the entry must be this incarnation's", "firstMark <= vote.born &&", "", "a token without stamps"],
  ["C6: only a valid lease outlives a loss", "claim.isValid &&", "", "one server and old disks"],
  [
    "C6: every server must grant",
    "fitting.length === terms.servers",
    "fitting.length >= quorumOf(terms.servers)",
    "a restart beside a vote in transit",
  ],
  [
    "C6: no quorum may have lacked it in use",
    "lacking.length < quorumOf(terms.servers)",
    "true",
    "a forced release and lost replies",
  ],
  [
    "C6: other libraries leave no trace",
    "terms.hasForeignClients && wasPutBack",
    "false",
    "another library after a loss",
  ],
  [
    "C7: one of a date's clocks is right",
    "[quorumOf(terms.servers) - 1]",
    "[0]",
    "a data loss and a wrong clock",
  ],
];

/** The clauses of T are in the Lua, and those of C in the rules. */
export async function without([clause, text, replacement]: Weakening): Promise<Omit<Setting, "terms">> {
  if (clause.startsWith("C"))
    return { rules: await weakened<Rules>("rules.ts", text, replacement), redis: new Servers(LUA) };
  const parts = LUA.split(text);
  if (parts.length !== 2) throw new Error(`the Lua has ${text} ${parts.length - 1} times, not once`);
  return { rules, redis: new Servers(parts.join(replacement)) };
}
