/** Reads the requests in a call of VOTE, for observers: the inverse of node/wire/script-codec.ts. */
import { scoreOf } from "../../../src/node/format/claims.ts";
import type { ScriptTerms } from "../../../src/node/format/terms.ts";
import { ledgersOf, sealsOf, versionsOf } from "../../../src/node/key-names.ts";
import type { ReleaseRequest, Request } from "../../../src/node/lock-node.ts";
import { parseMarker } from "../../../src/node/marker-text.ts";
import { BID_FIELDS, CALL_HEAD, CALL_REST, LETTER } from "../../../src/node/wire/opcodes.ts";

type Words = readonly string[];

const NAMES = Object.keys({ ...CALL_HEAD, ...CALL_REST });

type Head = Pick<Record<keyof typeof CALL_HEAD | keyof typeof CALL_REST, number>, "ttlMs" | "tauUs">;

export interface Part {
  readonly request: Request;
  readonly letter: string;
  /** The position of its first field among the call's words. */
  readonly fieldsAt: number;
  /** The words of a call with only this request. */
  readonly alone: () => string[];
}

export interface VoteCall {
  readonly parts: readonly Part[];
  /** Undefined for a lone release. */
  readonly terms: ScriptTerms | undefined;
}

/** `words` are the number of keys, the keys and the arguments. */
export function parseVote(words: Words): VoteCall {
  const argsAt = 1 + Number(words[0]);
  if (words.length === argsAt + BID_FIELDS) {
    const request = releaseOf({ keys: words.slice(2, 3) }, words.slice(argsAt));
    return {
      parts: [{ request, letter: LETTER.release, fieldsAt: argsAt, alone: () => [...words] }],
      terms: undefined,
    };
  }
  const text = (name: string) => words[argsAt + NAMES.indexOf(name)] ?? "";
  const number = (name: keyof typeof CALL_HEAD | keyof typeof CALL_REST) => Number(text(name));
  const head = { ttlMs: number("ttlMs"), tauUs: number("tauUs") };
  return {
    parts: partsOf(words, text("opcodes"), head),
    get terms() {
      return {
        incarnation: parseMarker(text("marker"))?.incarnation ?? text("marker"),
        clockWindowMs: number("windowUs") / 1_000,
        leadMs: number("leadUs") / 1_000,
        fenceTtlMs: number("recordTtlMs") - head.ttlMs,
        lingerMs: number("lockTtlMs") - head.ttlMs,
        quarantineMs: number("silenceUs") / 1_000,
        horizonMs: number("horizonMs"),
        provenUntilUs: number("provenUntilUs"),
      };
    },
  };
}

/** lua/requests.lua describes the layout. */
function partsOf(words: Words, allOpcodes: string, head: Head): Part[] {
  const argsAt = 1 + Number(words[0]);
  const next = { key: 3, set: 3 + allOpcodes.length, field: argsAt + NAMES.length };
  const take = (part: keyof typeof next, count: number) => words.slice(next[part], (next[part] += count));
  const parts = (allOpcodes.match(/..(?:.0)*/g) ?? []).map((opcodes): Part => {
    const fieldsAt = next.field;
    const [names, fields] = [take("key", opcodes.length), take("field", Number(opcodes[1]))];
    const keys = names.filter((_, index) => index % 2 === 0);
    const letter = opcodes.charAt(0).toLowerCase();
    const shared = keys.filter((_, index) => opcodes[2 * index] !== letter);
    const hasQueues = letter !== LETTER.acquire || fields.length > BID_FIELDS;
    const sets = take("set", keys.length * (shared.length > 0 ? 2 : Number(hasQueues)));
    const request = requestOf(letter, { keys, shared: shared.length > 0 ? shared : undefined }, fields, head);
    const alone = () => {
      const [, marker = ""] = words;
      const declared = [
        ...words.slice(1, 3),
        ...names,
        ...sets,
        ...versionsOf(marker),
        ...sealsOf(marker),
        ...ledgersOf(marker),
      ];
      return [
        `${declared.length}`,
        ...declared,
        ...words.slice(argsAt, argsAt + NAMES.length - 1),
        opcodes,
        ...fields,
      ];
    };
    return { request, letter, fieldsAt, alone };
  });
  if (next.field !== words.length)
    throw new Error(`bug: ${parts.length} requests leave fields of their call unread`);
  return parts;
}

type Keys = Pick<ReleaseRequest, "keys" | "shared">;

function requestOf(letter: string, of: Keys, fields: Words, call: Head): Request {
  const [name = "", time] = fields;
  switch (letter) {
    case LETTER.acquire:
      return acquireOf(of, fields, call);
    case LETTER.extend:
      return extendOf(of, fields, call);
    case LETTER.release:
      return releaseOf(of, fields);
    case LETTER.leave:
      return { op: "leave", keys: of.keys, waiter: name };
    case LETTER.stay:
      return { op: "stay", keys: of.keys, waiter: name, sinceUs: time ? Number(time) : undefined };
    default:
      throw new Error(`bug: no request has the letter ${letter}`);
  }
}

function acquireOf({ keys, shared }: Keys, fields: Words, call: Head): Request {
  const [holder = "", proposal, id, since, ttl, leavesOthers, from, hasNoLease] = fields;
  const ttlMs = Number(ttl || call.ttlMs);
  const bid = {
    keys,
    holder,
    proposal: Number(proposal),
    tauUs: call.tauUs,
    ttlMs,
    ...(hasNoLease && { hasNoLease: true }),
  };
  if (from) return { op: "exchange", ...bid, from };
  const waiter = id ? { id, sinceUs: Number(since), leavesOthers: leavesOthers === "1" } : undefined;
  return { op: "acquire", ...bid, waiter, isTopUp: !id && since === "0", shared };
}

function extendOf(of: Keys, [holder = "", ttl, hasNoLease]: Words, call: Head): Request {
  const ttlMs = Number(ttl || call.ttlMs);
  return { op: "extend", ...of, holder, tauUs: call.tauUs, ttlMs, ...(hasNoLease && { hasNoLease: true }) };
}

function releaseOf(of: Keys, [holder, proposal, isQuiet]: Words): ReleaseRequest {
  return { op: "release", ...of, holder: String(holder), proposal: Number(proposal), wakes: !isQuiet };
}

/** Removes the claim of the request's waiter from the call's words (Q9). */
export function dropClaim({ request, fieldsAt }: Part, words: string[]): void {
  if (request.op === "acquire" && request.waiter !== undefined)
    words[fieldsAt + 3] = `${scoreOf(request.waiter.sinceUs)}`;
  if (request.op === "stay" && request.sinceUs !== undefined)
    words[fieldsAt + 1] = `${scoreOf(request.sinceUs)}`;
}
