/**
 * Encodes requests as arguments of the scripts in scripts.ts, as the text that travels: a request to five nodes is encoded once, and a call of sixty
 * requests is the concatenation of their encodings. A call that was granted is decoded here, too; every other reply in replies.ts.
 */
import { digitsOf } from "./holder.ts";
import {
  FENCE_SUFFIX,
  fenceKey,
  LINE_SUFFIX,
  MARKER_KEY,
  OWN_KEYS,
  type OwnKeys,
  readersKey,
  taggedKey,
} from "./key-names.ts";
import type { AcquireRequest, Extended, ExtendedWire, Request, Vote } from "./lock-node.ts";
import type { KnownNode } from "./marker-text.ts";
import type { AdmitRequest } from "./node-admission.ts";
import type { ForgetRequest, NodeTerms } from "./node-state.ts";
import { ADMIT, CALL_HEAD, type Fields, REQUEST, type ValuesOf, WAITING_LETTER } from "./opcodes.ts";
import { isInteger, votesOf } from "./replies.ts";

export interface Wire {
  /** Number of arguments. */
  readonly count: number;
  readonly text: string;
}

/** One argument. */
function bulk(argument: string | number): string {
  // Lua reads "nan" as a number that no comparison refuses: a proposal of NaN would be granted.
  if (typeof argument === "number" && !Number.isFinite(argument))
    throw new Error(`bug: the argument ${argument} is no finite number`);
  const text = typeof argument === "string" ? argument : String(argument);
  return `${lengthHead(typeof argument === "string" ? Buffer.byteLength(text) : text.length)}${text}\r\n`;
}

/** By length: what comes before an argument. Each text that is put together of fewer parts is less work for the garbage collector. */
const lengthHeads = Array.from({ length: 256 }, (_, length) => `$${length}\r\n`);

function lengthHead(length: number): string {
  return lengthHeads[length] ?? `$${length}\r\n`;
}

/** The same behind another argument. */
const nextHeads = lengthHeads.map((head) => `\r\n${head}`);

function nextHead(length: number): string {
  return nextHeads[length] ?? `\r\n$${length}\r\n`;
}

export function wireOf(args: readonly (string | number)[]): Wire {
  return { count: args.length, text: args.map(bulk).join("") };
}

export function commandOf(args: readonly string[]): string {
  return `*${args.length}\r\n${args.map(bulk).join("")}`;
}

/** The whole command that runs a script of this library. */
export function scriptCommand(name: "EVAL" | "EVALSHA", script: string, { count, text }: Wire): string {
  let run = runs.get(script);
  if (run === undefined) runs.set(script, (run = bulk(name) + bulk(script)));
  return `*${count + 2}\r\n${run}${text}`;
}

/** By a script's text or digest: the beginning of its commands. */
const runs = new Map<string, string>();

/** A time in µs. Its digits are not counted as bytes, for which V8 would put their parts together. */
function bulkTime(us: number): string {
  if (!Number.isSafeInteger(us)) return bulk(us);
  const digits = digitsOf(us);
  return `${lengthHead(digits.length)}${digits}\r\n`;
}

/** Decodes the arguments: for adapters, simulated servers and tests. */
export function argumentsOf({ text }: Wire): string[] {
  const bytes = Buffer.from(text);
  const args: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = bytes.indexOf(CARRIAGE_RETURN, at);
    const length = Number(bytes.toString("latin1", at + 1, end));
    args.push(bytes.toString("utf8", end + 2, end + 2 + length));
    at = end + 2 + length + 2;
  }
  return args;
}

const CARRIAGE_RETURN = 0x0d;

/** A call blocks its server for a few µs a lock; the server's other clients would feel larger calls. */
export const LOCKS_PER_CALL_MAX = 64;

/** A request encoded for VOTE, the same for every node. */
export interface EncodedRequest {
  /** See opcodes.ts; one for each lock. */
  readonly letter: string;
  /** The keys of the locks and of their fences, and their number. */
  readonly keyCount: number;
  readonly keys: string;
  /** The keys of the locks' lines, except for usual acquires, then those of their readers where a key is shared; and their number. */
  readonly lineCount: number;
  readonly lines: string;
  readonly fieldCount: number;
  readonly fields: string;
}

/** Whether a request gives or keeps a lock. */
export function mustOutlive({ letter }: EncodedRequest): boolean {
  return LOCKING.has(letter.charAt(0));
}

/** Whether a request gives a lock, and not only keeps one. */
export function givesLock(request: EncodedRequest): boolean {
  return mustOutlive(request) && request.letter.charAt(0).toLowerCase() !== REQUEST.extend.letter;
}

const LOCKING: ReadonlySet<string> = new Set(
  [REQUEST.acquire.letter, REQUEST.extend.letter, WAITING_LETTER].flatMap((letter) => [
    letter,
    letter.toUpperCase(),
  ]),
);

let last:
  { readonly request: Request; readonly usualTtlMs: number; readonly encoded: EncodedRequest } | undefined;

/**
 * `usualTtlMs`: the ttl that a call says once for all its requests; requests with this ttl leave it out. The last encoding is kept, since a request goes to
 * all nodes in turn.
 */
export function encodeRequest(request: Request, usualTtlMs: number): EncodedRequest {
  if (last?.request !== request || last.usualTtlMs !== usualTtlMs)
    last = { request, usualTtlMs, encoded: encodedAnew(request, usualTtlMs) };
  return last.encoded;
}

function encodedAnew(request: Request, usualTtlMs: number): EncodedRequest {
  const [key, another] = request.keys;
  // The script would grant a lock of no keys to everybody.
  if (key === undefined) throw new Error("bug: a request names no key");
  if (request.op === "extend" && request.others !== undefined) return encodeTogether(request.others);
  return another === undefined && isUsual(request, usualTtlMs)
    ? encodeUsual(
        request,
        KEEPS_NO_NAMES.has(request.op) ? (names.get(key) ?? new KeyNames(key)) : namesOf(key),
      )
    : encodeFully(request);
}

function isUsual(request: Request, usualTtlMs: number): boolean {
  if (request.op === "leave" || request.op === "stay") return true;
  if (request.op === "exchange" || request.shared !== undefined) return false;
  if (request.op === "release") return request.wakes;
  if (request.ttlMs !== usualTtlMs || (request.op === "acquire" && request.isTopUp === true)) return false;
  return request.op === "extend" || request.waiter?.leavesOthers !== true;
}

/** Most requests: without a list or a loop. */
function encodeUsual(request: Request, names: KeyNames): EncodedRequest {
  const op = request.op === "exchange" ? "acquire" : request.op;
  const isWaiting = request.op === "acquire" && request.waiter !== undefined;
  const { letter, usual } = REQUEST[op];
  const who = "holder" in request ? request.holder : request.waiter;
  if (names.who !== who) {
    names.who = who;
    names.argument = bulk(who);
  }
  const fields = names.argument + nextFields(request);
  return isWaiting
    ? new UsualRequest(WAITING_LETTER, names, names.line, REQUEST.acquire.waiting, fields)
    : new UsualRequest(letter, names, op === "acquire" ? "" : names.line, usual, fields);
}

/**
 * On one key. This and others that each lock needs are classes and no object literals: where many of a literal's objects have lived long, as in a process that
 * waits, V8 makes all later ones in the old generation. There they keep alive what they refer to until the next full collection, and each minor one copies
 * that. It took a third of the client's time.
 */
class UsualRequest implements EncodedRequest {
  readonly letter: string;
  readonly keyCount = 2;
  readonly keys: string;
  readonly lineCount: number;
  readonly lines: string;
  readonly fieldCount: number;
  readonly fields: string;

  constructor(letter: string, names: KeyNames, line: string, fieldCount: number, fields: string) {
    this.letter = letter;
    this.keys = names.lock;
    this.lineCount = line === "" ? 0 : 1;
    this.lines = line;
    this.fieldCount = fieldCount;
    this.fields = fields;
  }
}

/** Those behind the holder, or the waiter. */
function nextFields(request: Request): string {
  if (request.op === "stay") return request.sinceUs === undefined ? EMPTY : bulkTime(request.sinceUs);
  if (!("proposal" in request)) return "";
  const waiter = request.op === "acquire" ? request.waiter : undefined;
  const proposal = bulkTime(request.proposal);
  if (waiter === undefined) return proposal;
  if (waiter.id !== lastWaiter) [lastWaiter, lastWaiterArgument] = [waiter.id, bulk(waiter.id)];
  return proposal + lastWaiterArgument + bulkTime(waiter.sinceUs);
}

/** A locker has one name in all lines. */
let [lastWaiter, lastWaiterArgument] = ["", ""];

/** Extensions of the usual kind. */
function encodeTogether(locks: readonly Extended[]): EncodedRequest {
  const wires = locks.map(wireOfLock);
  return {
    letter: REQUEST.extend.letter.repeat(locks.length),
    keyCount: 2 * locks.length,
    keys: wires.map(({ keys }) => keys).join(""),
    lineCount: locks.length,
    lines: wires.map(({ line }) => line).join(""),
    fieldCount: REQUEST.extend.usual * locks.length,
    fields: wires.map(({ holder }) => holder).join(""),
  };
}

function wireOfLock(lock: Extended): ExtendedWire {
  if (lock.wire === undefined) {
    const { lock: keys, line } = new KeyNames(lock.nodeKeys[0] ?? "");
    lock.wire = { keys: inOnePiece(keys), line: inOnePiece(line), holder: inOnePiece(bulk(lock.holder)) };
  }
  return lock.wire;
}

/** V8 keeps a text that was put together as its parts, which take several times the room. */
function inOnePiece(text: string): string {
  return Buffer.from(text).toString();
}

/** J1: the keys of the readers come behind the lines. */
function encodeFully(request: Request): EncodedRequest {
  const { letter, fields } = REQUEST[request.op === "exchange" ? "acquire" : request.op];
  const { keys } = request;
  const names = keys.map(namesOf);
  const readers = "shared" in request && request.shared !== undefined ? keys.map(readersKey) : [];
  let [fieldCount, text] = [0, ""];
  for (const name in fields) {
    fieldCount++;
    text += argument(valueOf(request, name));
  }
  return {
    letter: letter.toUpperCase(),
    keyCount: 2 * keys.length,
    keys: names.map(({ lock }) => lock).join(""),
    lineCount: keys.length + readers.length,
    lines: names.map(({ line }) => line).join("") + readers.map(bulk).join(""),
    fieldCount,
    fields: text,
  };
}

type Value = string | number | boolean | undefined;

/** A field of a request. One at a time: an object with all of them would take V8 ten times as long. */
function valueOf(request: Request, name: string): Value {
  const shared = "shared" in request ? request.shared : undefined;
  if (name === "keys") return request.keys.length;
  if (name === "shared") return shared && request.keys.map((key) => Number(shared.includes(key))).join("");
  if (request.op === "acquire" && name in PLACE) return PLACE[name as keyof typeof PLACE](request);
  return (request as unknown as Readonly<Record<string, Value>>)[name];
}

/** The fields of an acquire about its place in the line. */
const PLACE = {
  waiter: ({ waiter }: AcquireRequest) => waiter?.id,
  sinceUs: ({ waiter, isTopUp }: AcquireRequest) => waiter?.sinceUs ?? (isTopUp === true ? 0 : undefined),
  leavesOthers: ({ waiter }: AcquireRequest) => waiter?.leavesOthers,
};

/** Without value an empty text. */
function argument(value: Value): string {
  return bulk(typeof value === "boolean" ? Number(value) : (value ?? ""));
}

function wireOfFields(fields: Fields, values: Readonly<Record<string, Value>>): Wire {
  const names = Object.keys(fields);
  return { count: names.length, text: names.map((name) => argument(values[name])).join("") };
}

const EMPTY = bulk("");

/** The names of the keys of a lock, as they travel. They differ from its key by ASCII characters, so that the bytes of the key are counted once. */
class KeyNames {
  /** Of the lock and its fence. */
  readonly lock: string;
  readonly line: string;
  /** Who named the key last, and that as an argument: mostly a holder, who will release it. */
  who = "";
  argument: string = EMPTY;

  constructor(key: string) {
    const tagged = taggedKey(key);
    const more = Buffer.byteLength(key) - key.length;
    const fenceHead = nextHead(tagged.length + FENCE_SUFFIX.length + more);
    this.lock = `${lengthHead(key.length + more)}${key}${fenceHead}${tagged}${FENCE_END}`;
    this.line = `${lengthHead(tagged.length + LINE_SUFFIX.length + more)}${tagged}${LINE_END}`;
  }
}

const FENCE_END = `${FENCE_SUFFIX}\r\n`;
const LINE_END = `${LINE_SUFFIX}\r\n`;

/**
 * A lock is released, and mostly asked for again, under the names that it had: they are kept for so many. Requests of which a process may send thousands in
 * turn keep none: no name would be there when it is needed again.
 */
const NAMES_MAX = 1_000;
const KEEPS_NO_NAMES: ReadonlySet<Request["op"]> = new Set(["extend", "stay"]);
let names = new Map<string, KeyNames>();

function namesOf(key: string): KeyNames {
  const known = names.get(key);
  if (known !== undefined) return known;
  // Not cleared: V8 links the old table of a Map to the next one, and an old one in the old generation would keep all later names alive.
  if (names.size >= NAMES_MAX) names = new Map();
  const made = new KeyNames(key);
  names.set(key, made);
  return made;
}

/** A request on the same key that changes nothing on the node but the line of a waiter that is in none: it shows whether the server answers. */
export function probeOf({ keys, keyCount }: EncodedRequest): EncodedRequest {
  const [lock = ""] = argumentsOf({ count: keyCount, text: keys });
  return encodeRequest({ op: "leave", keys: [lock], waiter: "probe" }, 0);
}

/** More than any two clocks can differ by: no window. */
export const NO_WINDOW: number = Number.MAX_SAFE_INTEGER;

/** The fixed arguments of all calls to an admitted node: encoded once, not with every call. */
export function callHead(
  { marker, leastProposal }: KnownNode,
  { clockWindowMs, leadMs, fenceTtlMs, lingerMs, silenceMs }: Omit<NodeTerms, "incarnation">,
  usualTtlMs: number,
): Wire {
  const head: ValuesOf<typeof CALL_HEAD> = {
    marker,
    leastProposal,
    windowUs: clockWindowMs === 0 ? NO_WINDOW : clockWindowMs * 1_000,
    leadUs: leadMs * 1_000,
    ttlMs: usualTtlMs,
    lockTtlMs: usualTtlMs + lingerMs,
    recordTtlMs: usualTtlMs + fenceTtlMs,
    silenceUs: silenceMs * 1_000,
  };
  return wireOfFields(CALL_HEAD, head);
}

/** The keys with which every call of VOTE begins. */
export function callKeysOf({ marker, waiting }: OwnKeys): Wire {
  return wireOf([marker, waiting]);
}

const CALL_KEYS = callKeysOf(OWN_KEYS);

/**
 * One call of VOTE for all requests. `tauUs`: τ when the call is written, and not when a request was made, since a busy process may write much later, and N8 is
 * about what happens on the way (C2). `provenUntilUs`: until when the node need not prove its memory again (G11).
 */
export function voteCall(
  requests: readonly EncodedRequest[],
  head: Wire,
  tauUs: number,
  provenUntilUs: number = 0,
  callKeys: Wire = CALL_KEYS,
): Wire {
  let [letters, keys, lines, fields] = ["", "", "", ""];
  let [keyCount, lineCount, fieldCount] = [callKeys.count, 0, 0];
  for (const request of requests) {
    letters += request.letter;
    keys += request.keys;
    lines += request.lines;
    fields += request.fields;
    keyCount += request.keyCount;
    lineCount += request.lineCount;
    fieldCount += request.fieldCount;
  }
  const load = `${bulkTime(tauUs)}${bulk(provenUntilUs)}${bulk(keyCount)}$${letters.length}\r\n${letters}\r\n`;
  return {
    count: 1 + keyCount + lineCount + head.count + 4 + fieldCount,
    text: bulk(keyCount + lineCount) + callKeys.text + keys + lines + head.text + load + fields,
  };
}

/**
 * The call for a single release of the usual kind, which the server answers with 1, or with 2 where a waiter was told. Undefined for any other request. A 0 says that the release has to be
 * asked for in full.
 */
export function loneReleaseCall(requests: readonly EncodedRequest[], waitingKey: Wire): Wire | undefined {
  const [first] = requests;
  if (first?.letter !== REQUEST.release.letter || requests.length > 1) return undefined;
  return { count: 7, text: FOUR_KEYS + waitingKey.text + first.keys + first.lines + first.fields };
}

const FOUR_KEYS = bulk(4);

/** What ADMIT need not ask the server for. */
export interface ToldFacts {
  /** That of the server while it had this incarnation (G1), where the client knows it. */
  readonly history?: string | undefined;
  /** Whether all that the client was told counts. */
  readonly isAll: boolean;
  /** Only of use with `isAll`; default 0. */
  readonly evictedKeys?: number | undefined;
}

/** The call of ADMIT for one marker. */
export function admitCall(markerKey: string, { count, text }: Wire): Wire {
  return { count: count + 2, text: bulk(1) + bulk(markerKey) + text };
}

/** An admission without the name of the marker. */
export function admissionWire(
  request: AdmitRequest,
  terms: Pick<NodeTerms, "clockWindowMs" | "leadMs">,
  { history = "", isAll, evictedKeys = 0 }: ToldFacts = { isAll: false },
): Wire {
  const { forgot, declared, staleAfterMs, ...rest } = request;
  const values: Record<keyof typeof ADMIT, Value> = {
    ...rest,
    windowUs: terms.clockWindowMs * 1_000,
    leadUs: terms.leadMs * 1_000,
    declared,
    staleAfterUs: staleAfterMs * 1_000,
    forgotOf: forgot?.of,
    forgotTtlMs: forgot?.ttlMs ?? 0,
    history,
    isTold: isAll,
    evictedKeys,
  };
  return wireOfFields(ADMIT, values);
}

export function inspectCall(keys: readonly string[], markerKey: string = MARKER_KEY): Wire {
  const names = keys.flatMap((key) => [key, fenceKey(key), readersKey(key)]);
  return wireOf([1 + names.length, markerKey, ...names]);
}

/** N11 */
export function forgetCall({ keys, floor }: ForgetRequest, markerKey: string = MARKER_KEY): Wire {
  const names = keys.flatMap((key) => [key, fenceKey(key)]);
  return wireOf([1 + names.length, markerKey, ...names, floor]);
}

/** N11 */
export function spentCall(keys: readonly string[], forgetAfterMs: number, spentKey: string): Wire {
  const names = keys.length > 0 ? JSON.stringify(keys) : "";
  return wireOf([1, spentKey, names, Math.min(forgetAfterMs * 1_000, Number.MAX_SAFE_INTEGER)]);
}

/** One vote for each request, out of one for each lock. */
export function votesOn(requests: readonly EncodedRequest[], votes: readonly Vote[]): readonly Vote[] {
  if (votes.length === requests.length) return votes;
  let at = 0;
  return requests.map(({ letter }) => {
    const own = votes.slice(at, (at += letter.length));
    const [first] = own;
    if (first === undefined) throw new Error("bug: a request has no vote");
    return own.length === 1 ? first : { ...first, each: own };
  });
}

export interface Votes {
  readonly nowUs: number;
  /** One vote for every request, in their order. */
  readonly votes: readonly Vote[];
  /** The text of the node's marker, where the client did not know it. */
  readonly marker: string | undefined;
}

/** Undefined where the reply has another shape. `tookMs`: the time from the call to its reply. */
export function decodeVotes(reply: unknown, requests: number, tookMs?: number): Votes | undefined {
  // Most calls are granted whole: one object serves all requests.
  if (typeof reply === "number") {
    const granted: Vote =
      tookMs === undefined ? { kind: "granted", nowUs: reply } : { kind: "granted", nowUs: reply, tookMs };
    return { nowUs: reply, votes: Array<Vote>(requests).fill(granted), marker: undefined };
  }
  if (!Array.isArray(reply)) return undefined;
  const [nowUs, statuses, news, ...details] = reply as unknown[];
  if (!isInteger(nowUs) || typeof statuses !== "string" || statuses.length !== requests) return undefined;
  const marker = typeof news === "string" && news !== "" ? news : undefined;
  return {
    nowUs,
    votes: votesOf(statuses, details, tookMs === undefined ? { nowUs } : { nowUs, tookMs }),
    marker,
  };
}
