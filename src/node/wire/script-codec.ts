/**
 * Encodes requests as calls of the scripts in lua/. replies.ts decodes what they return.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */
import { assert } from "../../support/assert.ts";
import { notedTtlMs } from "../../clock/validity.ts";
import type { Configured } from "../configuration.ts";
import {
  FENCE_SUFFIX,
  fenceKey,
  QUEUE_SUFFIX,
  ledgersOf,
  LIST_SUFFIX,
  sealsOf,
  versionsOf,
  MARKER_KEY,
  OWN_KEYS,
  type OwnKeys,
  readersKey,
  taggedKey,
} from "../key-names.ts";
import type { AcquireRequest, Extended, Request, SharedKeys } from "../lock-node.ts";
import type { KnownNode } from "../marker-text.ts";
import type { AdmitRequest } from "../format/admission.ts";
import type { ScriptTerms } from "../format/terms.ts";
import { ADMIT, BID_FIELDS, CALL_HEAD, type Fields, LETTER } from "./opcodes.ts";
import { bulk, sized, type Wire, wireOf } from "./wire.ts";

/** A class, because V8 may allocate literals in the old generation: that cost a waiting client a third of its time. */
export class EncodedRequest {
  /** One letter for each vote in the reply. */
  letter = "";
  opcodes = "";
  /** Locks and fences. */
  keys = "";
  keyCount = 0;
  /** Queues and readers. */
  sets = "";
  setCount = 0;
  fields = "";
  fieldCount = 0;
}

export function acquiresOrExtends({ letter }: EncodedRequest): boolean {
  return letter === LETTER.acquire || letter.startsWith(LETTER.extend);
}

export function acquires({ letter }: EncodedRequest): boolean {
  return letter === LETTER.acquire;
}

/** The request for a client that has a `keyPrefix` of its own. */
export function withKeyPrefix(request: Request, keyPrefix: string): Request {
  if (keyPrefix === "") return request;
  const prefixed = (keys: readonly string[]) => keys.map((key) => keyPrefix + key);
  const shared = "shared" in request && request.shared && prefixed(request.shared);
  return { ...request, keys: prefixed(request.keys), ...(shared && { shared }) };
}

/** A request goes to all nodes in turn, and is encoded once. */
let last: { request: Request; usualTtlMs: number; encoded: EncodedRequest } | undefined;

/** `usualTtlMs` is the ttl in the head of the call, which requests omit. */
export function encodeRequest(request: Request, usualTtlMs: number): EncodedRequest {
  if (last?.request === request && last.usualTtlMs === usualTtlMs) return last.encoded;
  const locks = request.op === "extend" ? request.others : undefined;
  assert(!locks || ("ttlMs" in request && request.ttlMs === usualTtlMs), "a batch would get another ttl");
  const encoded = locks ? joined(locks.map(encodeExtension)) : encode(request, usualTtlMs);
  last = { request, usualTtlMs, encoded };
  return encoded;
}

function encode(request: Request, usualTtlMs: number): EncodedRequest {
  assert(request.keys.length > 0, "a request names no key");
  const encoded = new EncodedRequest();
  encoded.letter = LETTER[request.op === "exchange" ? "acquire" : request.op];
  const ttlMs = "ttlMs" in request && request.ttlMs !== usualTtlMs ? request.ttlMs : "";
  const fields = request.op === "acquire" ? acquireFieldsOf(request, ttlMs) : fieldsOf(request, ttlMs);
  let count = fields.length;
  while (count > 1 && fields[count - 1] === "") count--;
  for (let index = 0; index < count; index++) encoded.fields += bulk(fields[index] ?? "");
  encoded.fieldCount = count;
  encodeKeys(encoded, request.keys, "shared" in request ? request.shared : undefined);
  return encoded;
}

function encodeKeys(encoded: EncodedRequest, keys: readonly string[], shared: SharedKeys): void {
  const { letter, fieldCount } = encoded;
  const hasReaders = shared?.some((key) => keys.includes(key)) === true;
  const hasQueues = hasReaders || letter !== LETTER.acquire || fieldCount > BID_FIELDS;
  for (const key of keys) {
    const tagged = taggedKey(key);
    const bytes = Buffer.byteLength(key);
    const taggedBytes = bytes + tagged.length - key.length;
    encoded.opcodes += hasReaders && shared.includes(key) ? letter.toUpperCase() : letter;
    encoded.opcodes += encoded.keys === "" ? fieldCount : 0;
    encoded.keys += sized(key, bytes) + sized(tagged + FENCE_SUFFIX, taggedBytes + FENCE_SUFFIX.length);
    if (hasQueues) encoded.sets += sized(tagged + QUEUE_SUFFIX, taggedBytes + QUEUE_SUFFIX.length);
  }
  if (hasReaders) encoded.sets += wireOf(keys.map(readersKey)).text;
  encoded.keyCount = 2 * keys.length;
  encoded.setCount = (Number(hasQueues) + Number(hasReaders)) * keys.length;
}

type Field = string | number;

/** The parameters of acquire.lua. An empty field has its default; trailing ones are not sent. */
function acquireFieldsOf(request: AcquireRequest, ttlMs: Field): Field[] {
  const { holder, proposal, waiter, isTopUp, hasNoLease } = request;
  // A top-up counts as older than every waiting writer (J5).
  const sinceUs = waiter?.sinceUs ?? (isTopUp === true ? 0 : "");
  return [
    holder,
    proposal,
    waiter?.id ?? "",
    sinceUs,
    ttlMs,
    flag(waiter?.leavesOthers),
    "",
    flag(hasNoLease),
  ];
}

function flag(isSet: boolean | undefined): Field {
  return isSet === true ? 1 : "";
}

/** The parameters of the other requests' Lua functions. */
function fieldsOf(request: Exclude<Request, AcquireRequest>, ttlMs: Field): Field[] {
  if (request.op === "release") return [request.holder, request.proposal, request.wakes ? "" : 1];
  if (request.op === "leave") return [request.waiter];
  if (request.op === "stay") return [request.waiter, request.sinceUs ?? ""];
  if (request.op === "extend") return [request.holder, ttlMs, flag(request.hasNoLease)];
  return [request.holder, request.proposal, "", "", ttlMs, "", request.from, flag(request.hasNoLease)];
}

/** Cached, since a lease sends the same bytes with every beat (K3). */
function encodeExtension(lock: Extended): EncodedRequest {
  if (lock.wire !== undefined) return lock.wire;
  const { nodeKeys: keys, sharedKeys: shared, holder } = lock;
  const wire = encode({ op: "extend", keys, shared, holder, tauUs: 0, ttlMs: 0 }, 0);
  // V8 keeps a concatenation as a tree, which takes several times the memory of a flat copy.
  for (const part of ["keys", "sets", "fields"] as const) wire[part] = Buffer.from(wire[part]).toString();
  return (lock.wire = wire);
}

function joined(requests: readonly EncodedRequest[]): EncodedRequest {
  const all = new EncodedRequest();
  for (const request of requests) {
    all.letter += request.letter;
    all.opcodes += request.opcodes;
    all.keys += request.keys;
    all.keyCount += request.keyCount;
    all.sets += request.sets;
    all.setCount += request.setCount;
    all.fields += request.fields;
    all.fieldCount += request.fieldCount;
  }
  return all;
}

type Value = string | number | boolean | undefined;

function wireOfFields<F extends Fields>(fields: F, values: Record<keyof F, Value>): Wire {
  const ordered = Object.keys(fields).map((name): Value => values[name]);
  return wireOf(ordered.map((value) => (typeof value === "boolean" ? Number(value) : (value ?? ""))));
}

export function callHead(
  known: KnownNode,
  terms: Omit<ScriptTerms, "incarnation">,
  usualTtlMs: number,
): Wire {
  return wireOfFields(CALL_HEAD, {
    ...known,
    windowUs: terms.clockWindowMs * 1_000,
    leadUs: terms.leadMs * 1_000,
    ttlMs: usualTtlMs,
    lockTtlMs: usualTtlMs + terms.lingerMs,
    recordTtlMs: usualTtlMs + terms.fenceTtlMs,
    silenceUs: terms.quarantineMs * 1_000,
    horizonMs: notedTtlMs(Infinity, terms),
  });
}

/** The keys that every call of VOTE declares: `text` before those of its requests, and `last` after them. */
export interface CallKeys extends Wire {
  readonly last: string;
}

/** `listsRecords`: whether the node may forget the call's records before their expiry (N11). */
export function callKeysOf({ marker, waiting }: OwnKeys, listsRecords = false): CallKeys {
  const first = wireOf([marker, waiting]);
  const lists = listsRecords ? [marker + LIST_SUFFIX] : [];
  const last = wireOf([...lists, ...versionsOf(marker), ...sealsOf(marker), ...ledgersOf(marker)]);
  return { count: first.count + last.count, text: first.text, last: last.text };
}

/** `tauUs` is τ at the time of writing, which in a busy process is well after the request was made (C2). */
export function voteCall(
  requests: readonly EncodedRequest[],
  head: Wire,
  tauUs: number,
  provenUntilUs: number = 0,
  callKeys: CallKeys = callKeysOf(OWN_KEYS),
): Wire {
  const batch = (requests.length === 1 && requests[0]) || joined(requests);
  const { opcodes, keys, keyCount, sets, setCount, fields, fieldCount } = batch;
  const allKeys = callKeys.count + keyCount + setCount;
  const rest = bulk(tauUs) + bulk(provenUntilUs) + sized(opcodes, opcodes.length);
  return {
    count: 1 + allKeys + head.count + 3 + fieldCount,
    text: bulk(allKeys) + callKeys.text + keys + sets + callKeys.last + head.text + rest + fields,
  };
}

/** The opcodes of one plain release of one key, which lua/lone-release.lua can take. */
export const LONE_RELEASE: string = LETTER.release + BID_FIELDS;

/** Its `text` begins with the number of all keys. */
export function releaseKeysOf({ marker, waiting }: OwnKeys): CallKeys {
  const last = wireOf(ledgersOf(marker));
  return { count: 2 + last.count, text: wireOf([4 + last.count, waiting]).text, last: last.text };
}

export function loneReleaseCall({ opcodes, keys, sets, fields }: EncodedRequest, own: CallKeys): Wire {
  assert(opcodes === LONE_RELEASE, "another request would be answered as a release");
  return { count: own.count + 5, text: own.text + keys + sets + own.last + fields };
}

/** Facts that spare ADMIT its INFO calls, which dominate when a client admits thousands of cluster slots. */
export interface ReportedFacts {
  readonly history?: string | undefined;
  /** The script trusts the incarnation and `evictedKeys`, too. */
  readonly isAll: boolean;
  readonly evictedKeys?: number | undefined;
}

export function admitCall(markerKey: string, { count, text }: Wire): Wire {
  const keys = [markerKey, ...sealsOf(markerKey), ...ledgersOf(markerKey)];
  const head = wireOf([keys.length, ...keys]);
  return { count: head.count + count, text: head.text + text };
}

/** The arguments of ADMIT, without its keys. */
export function admissionWire(
  request: AdmitRequest,
  terms: Pick<ScriptTerms, "clockWindowMs" | "leadMs"> & Configured,
  { history = "", isAll, evictedKeys = 0 }: ReportedFacts = { isAll: false },
): Wire {
  terms.configuration?.assertDeclaration(request);
  const { forgot, staleAfterMs, onlyFor } = request;
  return wireOfFields(ADMIT, {
    ...request,
    windowUs: terms.clockWindowMs * 1_000,
    leadUs: terms.leadMs * 1_000,
    staleAfterUs: staleAfterMs * 1_000,
    forgotOf: forgot?.of,
    forgotTtlMs: forgot?.ttlMs ?? 0,
    history,
    skipsInfo: isAll,
    evictedKeys,
    onlyFor,
  });
}

export function inspectCall(keys: readonly string[], markerKey: string = MARKER_KEY): Wire {
  const names = keys.flatMap((key) => [key, fenceKey(key), readersKey(key)]);
  return wireOf([1 + names.length, markerKey, ...names]);
}
