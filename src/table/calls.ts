/**
 * The arguments and replies of the script in lua/. Each call is the words of an EVAL after the script.
 * Kernel: one holder and rising fences depend on this file.
 */
import { hash } from "node:crypto";

import type { Reckoned } from "../clock/reckoning.ts";
import { type Horizon, type Incarnation, leadUs, quarantineUs, type Terms, type Vote } from "../rules.ts";
import { withBridge } from "../upgrade/script.ts";
import { TABLE } from "./names.ts";
import { LUA } from "./script.ts";
import { Words } from "./words.ts";

const lua = withBridge(LUA);
const sha = hash("sha1", lua);
export const SCRIPT: { readonly lua: string; readonly sha: string } = { lua, sha };
/** How a command begins that runs it. The second is for a server that has replied NOSCRIPT. */
export const BY_HASH: Words = new Words(["EVALSHA", sha]);
export const IN_FULL: Words = new Words(["EVAL", lua]);

/** The keeper of a lock that nobody has adopted. */
export const FIRST_KEEPER = "-";

/** How long a sweep leaves an ended entry, which names a crashed holder. */
const KEPT_US = 600_000_000;
/** A table with more fields keeps no ended entry. They take about 2 MB. */
const CROWD = 10_000;
/** The fields of one sweep. More would block the server for over a millisecond. */
export const SWEEP_STEP = 100;
/** How long a table remembers a horizon. Longer lets one stray client lengthen more quarantines; shorter forgets an idle service. */
export const HORIZON_LASTS_MS = 600_000;
/** How long it remembers a client's run: 30 days, for a monthly job. */
const RUNS_LAST_US = 2_592e9;

/** What a client knew of the table's past when it began the incarnation. */
export type Past = "new" | "data-loss" | "failover" | "eviction";

export interface Head extends Incarnation {
  /** The text in `INFO` with which the incarnation continues. */
  readonly process: string;
  readonly past: Past;
  /** By its server's clock. */
  readonly beganUs: number;
  /** While this stays the same, the incarnation may continue with another `process` (C12). Empty if the server hides it. */
  readonly lineage: string;
  /** The server's `evicted_keys` at its beginning (C14). */
  readonly evicted: string;
  /** For each name under which it has replaced another primary: the date since which that name has led to it (M2). */
  readonly names: Readonly<Record<string, number>>;
}

const NO_NAMES: Head["names"] = {};
const HEAD = /^1\|([01])\|([^|]*)\|([^|]*?(?:(?:@(\d+))?\+(\d+))?)\|(\d*)\|([^|]*)\|([^|]*)\|(\d*)\|?(.+)?/;

/** Undefined for a missing table, and for another version's. */
export function parseHead(text: unknown): Head | undefined {
  const found = HEAD.exec(String(text));
  if (found === null) return undefined;
  // A cluster's client reads one with each vote, and a pattern of an array would iterate.
  const { 1: used, 2: process = "", 3: name = "", 4: beganUs = 0, 5: firstMark = 0, 6: date } = found;
  const { 7: past, 8: lineage = "", 9: evicted = "", 10: names } = found;
  return {
    name,
    beganUs: Number(beganUs),
    firstMark: Number(firstMark),
    dateUs: date ? Number(date) : Infinity,
    isUsed: used === "1",
    process,
    past: past as Past,
    lineage,
    evicted,
    names: names === undefined ? NO_NAMES : (JSON.parse(names) as Head["names"]),
  };
}

function headText({ name, dateUs, isUsed, process, past, lineage, evicted, names }: Head): string {
  const named = Object.keys(names).length > 0 ? `|${JSON.stringify(names)}` : "";
  return `1|${Number(isUsed)}|${process}|${name}|${dateUs === Infinity ? "" : dateUs}|${past}|${lineage}|${evicted}${named}`;
}

export interface Lock {
  readonly keys: readonly string[];
  readonly holder: string;
  /** 0 until the lock is a lease's. */
  readonly fence: number;
  readonly keeper: string;
  /** The keeper that the adopted token names; otherwise `keeper`. */
  readonly from: string;
}

/**
 * - `lock`: a new lock.
 * - `extend`: for a valid lease. It puts the lock back where it is missing.
 * - `mend`: the same for a lock that another process may have released. It puts it back only in an unused incarnation.
 * - `confirm`: for a lease in doubt.
 * - `adopt`: for a token.
 * - `keep`: the lease is over, and its lock stays for exactly this TTL.
 */
export type Kind = "lock" | "extend" | "mend" | "confirm" | "adopt" | "keep";

/** A client's place in a key's line. */
export interface Place {
  readonly sinceUs: number;
  /** For how long it keeps the place without asking again. */
  readonly staysMs: number;
  /** For how long the key is reserved for it once it is told (W2); 0 for not at all. */
  readonly claimMs: number;
  readonly owner: string;
}

export interface Request extends Lock {
  readonly kind: Kind;
  readonly ttlMs: number;
  /** One letter for each key: `x` if it is exclusive, `s` if it is shared, `t` if a new lock takes another library's over (C11), `r` if it does so as a reader (U6), and `p` for a command's test lock, which is no sign of use. */
  readonly shape: string;
  /** A new lock that is refused takes this place. */
  readonly place?: Place | undefined;
}

export function canShareCall(one: Request, other: Request): boolean {
  return (
    one.kind === other.kind && one.shape === other.shape && (one.kind !== "lock" || one.ttlMs === other.ttlMs)
  );
}

/** Who calls, and when. */
export interface Caller {
  readonly terms: Terms;
  /** Of the user's client, before every key. */
  readonly prefix: string;
  /** In a cluster: that of the keys' slot. */
  readonly table?: string;
  /** From `selfOf`. */
  readonly self: string;
  /** A server whose clock is past this refuses the call. */
  readonly deadlineUs?: number | undefined;
  /** The time of a lone server, unless its clock has jumped (C8). */
  readonly reckoned?: Reckoned | undefined;
}

/** What every `take` says of its client. `waiter` is its name in lines. */
export function selfOf(terms: Terms, waiter: string): string {
  const horizon = terms.isGuarded ? terms.horizonMs : "";
  return [quarantineUs(terms), horizon, leadUs(terms), Number(terms.hasForeignClients), waiter].join(" ");
}

/** What a client knows of one server, which ends every `take`. */
export class Known extends Words {
  /** As it has last read it; empty if it hasn't. */
  readonly head: string;
  /** That head's. Empty if the server refuses `INFO` in scripts, so that the client checks the process. */
  readonly process: string;

  constructor(head: string, process: string) {
    super([head, process]);
    this.head = head;
    this.process = process;
  }
}

function call(
  table: string,
  prefix: string,
  keys: readonly string[],
  ...args: readonly (string | number)[]
): Words {
  return new Words([keys.length + 1, table, ...keys.map((key) => prefix + key), ...args].map(String));
}

/** How a call of several requests begins. All have as many keys. */
function keysOf(requests: readonly [Lock, ...Lock[]], prefix: string, table: string): string[] {
  const words = [`${requests.length * requests[0].keys.length + 1}`, table];
  for (let at = 0; at < requests.length; at++) {
    const { keys } = requests[at] as Lock;
    for (let key = 0; key < keys.length; key++) words.push(prefix + keys[key]);
  }
  return words;
}

function placeText(place: Place | undefined): string {
  return place === undefined ? "" : `${place.sinceUs} ${place.staysMs} ${place.claimMs} ${place.owner}`;
}

/** What `new_entry` in the script would store, while the mark is in the past: the end, the reliance, the bound and the fence. */
function usualTimes(ttlMs: number, terms: Terms): string {
  const reliedMs = terms.isGuarded ? Math.min(ttlMs, terms.horizonMs) : ttlMs;
  return `${ttlMs}000 ${reliedMs}000 ${terms.servers === 1 ? "0 0" : `${leadUs(terms) + 1} -`}`;
}

/** What lets the script try its short way with exclusive locks on one key each. */
function usualText({ kind, ttlMs }: Request, terms: Terms): string {
  if (kind === "lock") return usualTimes(ttlMs, terms);
  if (kind === "keep" || kind === "adopt") return "";
  return terms.isGuarded ? `${terms.horizonMs}000` : `${Number.MAX_SAFE_INTEGER}`;
}

/** The requests can share a call. `Known` follows these words. */
export function take(requests: readonly [Request, ...Request[]], caller: Caller): Words {
  const { kind, ttlMs, shape } = requests[0];
  const { terms, prefix, self, reckoned, deadlineUs = "", table = TABLE } = caller;
  const words = keysOf(requests, prefix, table);
  let hasPlaces = false;
  for (let at = 0; at < requests.length; at++) hasPlaces ||= requests[at]?.place !== undefined;
  words.push(
    "take",
    shape === "x" && !hasPlaces ? usualText(requests[0], terms) : "",
    `${ttlMs}`,
    `${deadlineUs}`,
    `${kind} ${shape} ${self} ${reckoned ? `${reckoned.nowUs},${reckoned.slackUs},${reckoned.doubtUs}` : ""}`,
  );
  for (let at = 0; at < requests.length; at++) addRequest(words, requests[at] as Request, hasPlaces);
  return new Words(words);
}

function addRequest(words: string[], request: Request, hasPlaces: boolean): void {
  words.push(request.holder);
  if (request.kind !== "lock")
    words.push(`${request.ttlMs}`, `${request.fence}`, request.keeper, request.from);
  else if (request.shape[0] === "t" || request.shape[0] === "r") words.push(request.keeper);
  else if (hasPlaces) words.push(placeText(request.place));
}

/**
 * - `changed`: the table is missing, or names another process.
 * - `late`: the server's clock is past the deadline.
 * - `foreign`: the plain key has a value without an entry, as another library's has.
 * - `reserved`: the key is free, but an earlier waiter has been told to take it.
 * - `missing`: the lock has no entry, and the request may create none.
 * - `kept`: another client has adopted the lock, or an acquire has run twice.
 */
type Reason =
  "changed" | "late" | "quarantined" | "held" | "foreign" | "reserved" | "missing" | "kept" | "revoked";

export interface Grant extends Vote {
  readonly reason?: undefined;
  /** How many other clients wait for the lock's keys. Only an extension learns that. */
  readonly waiters: number;
}

export interface Refusal {
  readonly reason: Reason;
  readonly nowUs: number;
  /** The position of the key that was refused. */
  readonly key?: number;
  /** Whoever is in the way, unless the key is no string. */
  readonly holder?: string | undefined;
  /** How long that lasts; Infinity for a plain key without an expiry. */
  readonly remainingMs?: number;
  /** With `held`: the server knows that the entry has become a lease's, and is no vote that may yet be given back. */
  readonly isLease?: boolean;
}

/** The reply to `take`. */
export type Taken = readonly [
  nowUs: number,
  mark: number,
  head?: string | null,
  refusal?: Reason | null,
  ...details: unknown[],
];

/** A proxy, or a server that only resembles Redis, may reply anything. */
export function isTaken(reply: unknown): reply is Taken {
  return Array.isArray(reply) && Number.isSafeInteger(reply[0]) && Number.isSafeInteger(reply[1]);
}

type Details = [
  request: number,
  /** Null for a grant. */
  word: Reason | "voted" | null,
  holder: string | null,
  first: number,
  second: number,
];

/** One answer for each request. `incarnation` is that of the reply's head. */
export function answersIn(
  reply: Taken,
  requests: readonly unknown[],
  server: number,
  incarnation: Incarnation | undefined,
): (Grant | Refusal)[] {
  const { 0: nowUs, 1: mark, 3: refusal } = reply;
  if (refusal || incarnation === undefined)
    return requests.map(() => ({ reason: refusal || "changed", nowUs }));
  let grant: Grant = { server, incarnation, nowUs, mark, born: mark, waiters: 0 };
  const answers = Array<Grant | Refusal>(requests.length);
  for (let request = 0, at = 4; request < answers.length; request++) {
    answers[request] = grant;
    if (at >= reply.length || reply[at] !== request) continue;
    const [, word, holder, first, second] = reply.slice(at, (at += 5)) as Details;
    if (word === null) answers[request] = grant = { ...grant, born: first, waiters: second };
    else
      answers[request] = {
        reason: word === "voted" ? "held" : word,
        isLease: word === "held",
        nowUs,
        key: second,
        holder: holder ?? undefined,
        remainingMs: first < 0 ? Infinity : first,
      };
  }
  return answers;
}

/** The reply to requests that are no new locks, with these refusals in place of their grants. */
export function withRefusals(reply: readonly unknown[], refusals: readonly unknown[]): unknown[] {
  const changed = [...reply];
  for (let at = 4; at < reply.length; at += 5) {
    const refusal = refusals[reply[at] as number];
    if (refusal !== undefined && reply[at + 1] === null) changed.splice(at + 1, 4, refusal, null, 0, 0);
  }
  return changed;
}

export interface Release extends Lock {
  /** False if the next lock of this client follows at once. */
  readonly wakes: boolean;
}

export function canShareRelease(one: Release, other: Release): boolean {
  return one.keeper === other.keeper && one.from === other.from && one.wakes === other.wakes;
}

/** The reply is 0, or has the keys of which a waiter has heard. */
export function give(releases: readonly [Release, ...Release[]], prefix = "", table: string = TABLE): Words {
  const { keeper, from, wakes } = releases[0];
  const words = keysOf(releases, prefix, table);
  const fenceAt = words.push("give", "", `${keeper} ${from} ${wakes ? "1" : "0"}`) - 2;
  let largest = 0;
  for (let at = 0; at < releases.length; at++) {
    const { keys, holder, fence } = releases[at] as Release;
    if (fence > largest) largest = fence;
    for (let left = keys.length; left > 0; left--) words.push(holder);
  }
  words[fenceAt] = `${largest}`;
  return new Words(words);
}

/** The calls that need no reply. */
export type Order =
  /** Hands the lock of a failed adoption back. */
  | {
      readonly op: "disown";
      readonly keys: readonly string[];
      readonly holder: string;
      readonly keeper: string;
    }
  /** Ends a lock without its fence. */
  | { readonly op: "revoke"; readonly keys: readonly string[]; readonly holder: string }
  /** Takes a place in a line, or without one leaves it. A watcher is told of every release, and takes no turn. */
  | { readonly op: "queue"; readonly key: string; readonly isWatcher: boolean; readonly place?: Place }
  /** Stores a text under a plain key. */
  | { readonly op: "note"; readonly key: string; readonly text: string; readonly ttlMs: number };

export function order(
  given: Order,
  { prefix, waiter, table = TABLE }: Pick<Caller, "prefix" | "table"> & { readonly waiter: string },
): Words {
  switch (given.op) {
    case "disown":
      return call(table, prefix, given.keys, given.op, given.holder, given.keeper);
    case "revoke":
      return call(table, prefix, given.keys, given.op, given.holder);
    case "queue":
      return call(
        table,
        prefix,
        [given.key],
        given.op,
        waiter,
        given.isWatcher ? "w" : "x",
        placeText(given.place),
      );
    case "note":
      return call(table, prefix, [given.key], given.op, given.text, given.ttlMs);
  }
}

/** snapshot.ts reads the reply. */
export function read(keys: readonly string[], prefix: string, table: string = TABLE): Words {
  return call(table, prefix, keys, "read");
}

export function sweep(
  { deadlineUs, reckoned, table = TABLE }: Pick<Caller, "deadlineUs" | "reckoned" | "table">,
  keptUs: number = KEPT_US,
  crowd: number = CROWD,
): Words {
  const reckonedUs = reckoned ? reckoned.nowUs - reckoned.doubtUs : "";
  return call(table, "", [], "sweep", deadlineUs ?? "", reckonedUs, keptUs, crowd, SWEEP_STEP);
}

/** Every call carries the head, and Lua hashes each of its bytes. Empty stays empty. */
export function digestOf(text: string): string {
  return text && hash("sha1", text, "base64url").slice(0, 11);
}

/** The head of a new incarnation. `unique` never repeats, and has no `|`. */
export function newHead(unique: string, facts: Pick<Head, "process" | "past" | "lineage" | "evicted">): Head {
  return {
    ...facts,
    name: `${unique}@`,
    beganUs: 0,
    firstMark: 0,
    dateUs: Infinity,
    isUsed: false,
    names: NO_NAMES,
  };
}

/** Replaces the head that the client has read. The reply has the time, and the head as it is now. */
export function amend(known: string, head: Head, resetsMark = false, table: string = TABLE): Words {
  return call(table, "", [], "amend", known, headText(head), Number(resetsMark));
}

/** When a client with this quarantine last ran. */
export interface Run {
  readonly quarantineMs: number;
  readonly atUs: number;
}

/** `id` has no space, and `list` no line break. The reply has each earlier list with the µs for which it stays in use. */
export function enlist(
  horizons: readonly Horizon[],
  id: string,
  list: string,
  lastsMs: number,
  runs: readonly Run[] = [],
  table: string = TABLE,
): Words {
  const text = horizons.map(({ ms, sinceUs }) => `${ms} ${sinceUs}`).join();
  const rows = runs.map(({ quarantineMs, atUs }) => `${quarantineMs} ${atUs}\n`).join("");
  return call(
    table,
    "",
    [],
    "enlist",
    text,
    HORIZON_LASTS_MS * 1_000,
    id,
    list,
    lastsMs * 1_000,
    rows,
    RUNS_LAST_US,
  );
}
