/** The inverse of node/wire/script-codec.ts, so that clients exchange the same bytes with a simulated server as with a real one. */
import { createHash } from "node:crypto";

import type { RecordRequest } from "../../src/redis/mandate/record.ts";
import type {
  Granted,
  Marker,
  ReleaseRequest,
  Request,
  NodeSnapshot,
  Vote,
} from "../../src/node/lock-node.ts";
import type { AdmitReply, AdmitRequest } from "../../src/node/format/admission.ts";
import type { ScriptTerms } from "../../src/node/format/terms.ts";
import {
  ADMIT,
  BID_FIELDS,
  CALL_HEAD,
  CALL_REST,
  type Fields,
  LETTER,
  STATUS,
} from "../../src/node/wire/opcodes.ts";
import { decodeEntry, type ForgetCall, type SpentRequest } from "../../src/node/wire/upkeep-codec.ts";
import { LIST_SUFFIX } from "../../src/node/key-names.ts";
import { markerText, parseMarker } from "../../src/node/marker-text.ts";
import {
  ADMIT_SCRIPT,
  FORGET_SCRIPT,
  INSPECT_SCRIPT,
  MANDATE_SCRIPT,
  SPENT_SCRIPT,
  VOTE_SCRIPT,
} from "../../src/node/scripts.ts";

type ValuesOf<F extends Fields> = {
  readonly [name in keyof F]: { text: string; number: number; flag: boolean }[F[name]];
};

type Script = "vote" | "admit" | "mandate" | "inspect" | "forget" | "spent";

export const KNOWN_SCRIPTS: ReadonlyMap<string, Script> = new Map<string, Script>([
  [VOTE_SCRIPT, "vote"],
  [ADMIT_SCRIPT, "admit"],
  [MANDATE_SCRIPT, "mandate"],
  [INSPECT_SCRIPT, "inspect"],
  [FORGET_SCRIPT, "forget"],
  [SPENT_SCRIPT, "spent"],
]);

export type ScriptCall =
  | {
      readonly kind: "vote";
      readonly requests: readonly Request[];
      readonly terms: ScriptTerms;
      /** The marker that the client knows, or the incarnation. */
      readonly known: string;
      /** τ, if the call lists its new records (N11). */
      readonly listsAtUs: number | undefined;
    }
  | { readonly kind: "lone release"; readonly request: ReleaseRequest }
  | { readonly kind: "admit"; readonly request: AdmitRequest; readonly terms: ScriptTerms }
  | ({ readonly kind: "mandate"; readonly key: string } & RecordRequest)
  | { readonly kind: "inspect"; readonly keys: readonly string[] }
  | { readonly kind: "forget"; readonly request: ForgetCall }
  | { readonly kind: "spent"; readonly request: SpentRequest };

type Arguments = readonly (string | number)[];

const READ = {
  text: (argument: string) => argument,
  number: (argument: string) => (argument === "" ? NaN : Number(argument)),
  flag: (argument: string) => argument === "1",
};

/** Omitted fields read as empty, NaN or false. */
function read<F extends Fields>(fields: F, args: Arguments): ValuesOf<F> {
  const values: Record<string, unknown> = {};
  let index = 0;
  for (const name in fields)
    values[name] = READ[fields[name] as keyof typeof READ](String(args[index++] ?? ""));
  return values as ValuesOf<F>;
}

const CALL = { ...CALL_HEAD, ...CALL_REST };
const FORGET = { floor: "number", isShort: "flag" } as const;
const SPENT = { tauUs: "number", keysMax: "number", keptUs: "number", keptIfShortUs: "number" } as const;

export function parseCall(script: Script, args: Arguments): ScriptCall {
  const keyCount = Number(args[0]);
  const keys = args.slice(1, 1 + keyCount).map(String);
  const fields = args.slice(1 + keyCount);
  switch (script) {
    case "inspect":
      return { kind: "inspect", keys: keys.slice(1).filter((_, index) => index % 3 === 0) };
    case "forget": {
      const locks = keys.slice(2, 2 + (keyCount - 2) / 3);
      const entries = fields
        .slice(Object.keys(FORGET).length)
        .filter((_, index) => index % 2 === 0)
        .map(String)
        .map(decodeEntry);
      return { kind: "forget", request: { keys: locks, entries, ...read(FORGET, fields) } };
    }
    case "spent":
      return { kind: "spent", request: read(SPENT, fields) };
    case "mandate":
      return {
        kind: "mandate",
        key: keys[0] ?? "",
        incarnation: String(fields[0]),
        epoch: Number(fields[1]),
        tauUs: Number(fields[2]),
        clockWindowMs: Number(fields[3]) / 1_000,
      };
    case "admit":
      return admitCall(read(ADMIT, fields));
    case "vote": {
      if (fields.length === BID_FIELDS) {
        const request = releaseOf({ keys: keys.slice(1, 2) }, fields);
        return { kind: "lone release", request };
      }
      const call = read(CALL, fields);
      const requests = requestsOf(keys.slice(2), call, fields.slice(Object.keys(CALL).length));
      const listsAtUs = keys.at(-1) === keys[0] + LIST_SUFFIX ? call.tauUs : undefined;
      return { kind: "vote", listsAtUs, known: call.marker, terms: termsOf(call), requests };
    }
  }
}

function termsOf(call: ValuesOf<typeof CALL>): ScriptTerms {
  return {
    incarnation: parseMarker(call.marker)?.incarnation ?? call.marker,
    clockWindowMs: call.windowUs / 1_000,
    leadMs: call.leadUs / 1_000,
    fenceTtlMs: call.recordTtlMs - call.ttlMs,
    lingerMs: call.lockTtlMs - call.ttlMs,
    quarantineMs: call.silenceUs / 1_000,
    horizonMs: call.horizonMs,
    provenUntilUs: call.provenUntilUs,
  };
}

/** Only votes use these terms. */
const UNUSED_TERMS = { incarnation: "", fenceTtlMs: 0, lingerMs: 0, quarantineMs: 0 };

function admitCall({ windowUs, leadUs, ...fields }: ValuesOf<typeof ADMIT>): ScriptCall {
  const { declared, staleAfterUs, forgotOf, forgotTtlMs } = fields;
  const request: AdmitRequest = {
    ...fields,
    declared: declared === "init" ? declared : undefined,
    staleAfterMs: staleAfterUs / 1_000,
    forgot: forgotOf === "" ? undefined : { of: forgotOf, ttlMs: forgotTtlMs },
  };
  const terms = { ...UNUSED_TERMS, clockWindowMs: windowUs / 1_000, leadMs: leadUs / 1_000 };
  return { kind: "admit", request, terms };
}

function requestsOf(names: readonly string[], call: ValuesOf<typeof CALL>, args: Arguments): Request[] {
  let [name, at] = [0, 0];
  const requests = (call.opcodes.match(/..(?:.0)*/g) ?? []).map((opcodes) => {
    const keys = names.slice(name, (name += opcodes.length)).filter((_, index) => index % 2 === 0);
    const letter = opcodes.charAt(0).toLowerCase();
    const shared = keys.filter((_, index) => opcodes[2 * index] !== letter);
    const fields = args.slice(at, (at += Number(opcodes[1]))).map(String);
    return requestOf(letter, { keys, shared: shared.length > 0 ? shared : undefined }, fields, call);
  });
  if (at !== args.length)
    throw new Error(`bug: ${requests.length} requests leave fields of their call unread`);
  return requests;
}

type Keys = Pick<ReleaseRequest, "keys" | "shared">;

function requestOf(letter: string, of: Keys, fields: string[], call: ValuesOf<typeof CALL>): Request {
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

function acquireOf({ keys, shared }: Keys, fields: string[], call: ValuesOf<typeof CALL>): Request {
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

function extendOf(of: Keys, [holder = "", ttl, hasNoLease]: string[], call: ValuesOf<typeof CALL>): Request {
  const ttlMs = Number(ttl || call.ttlMs);
  return { op: "extend", ...of, holder, tauUs: call.tauUs, ttlMs, ...(hasNoLease && { hasNoLease: true }) };
}

function releaseOf(of: Keys, [holder, proposal, isQuiet]: Arguments): ReleaseRequest {
  return { op: "release", ...of, holder: String(holder), proposal: Number(proposal), wakes: !isQuiet };
}

/** `marker` is set only if the client's copy is outdated. */
export function votesReply(nowUs: number, votes: readonly Vote[], marker: string | undefined): unknown {
  const words = votes.map(wordsOf);
  const statuses = words.map(([status]) => status).join("");
  const details = words.flatMap(([, ...detail]) => detail);
  if (details.length === 0 && marker === undefined && words.every(([status]) => status === STATUS.granted))
    return nowUs;
  return [nowUs, statuses, marker ?? "", ...details];
}

function wordsOf(vote: Vote): readonly [status: string, detail?: unknown] {
  if (vote.kind === "granted")
    return vote.waiting === undefined ? [grantOf(vote)] : [STATUS.awaited, vote.waiting];
  if (vote.kind === "faulted") return [STATUS.error, vote.detail];
  switch (vote.reason) {
    case "held":
      return [STATUS.held, [vote.key, vote.holder, vote.remainingMs, vote.fence, vote.ahead ?? -1]];
    case "stale":
      return [STATUS.stale, vote.fence];
    case "clock":
      return [STATUS.clock];
    case "unadmitted":
      return [STATUS.unadmitted];
    case "quarantined":
      return [STATUS.quarantined, vote.untilUs];
    case "missing":
      return [STATUS.missing, [vote.key, vote.holder ?? null]];
  }
}

function grantOf({ woke, owesTombstone }: Granted): string {
  if (owesTombstone === true) return woke === true ? STATUS.owingNotified : STATUS.owing;
  return woke === true ? STATUS.notified : STATUS.granted;
}

export function admissionReply(admission: AdmitReply): unknown {
  const { nowUs } = admission;
  switch (admission.kind) {
    case "admitted":
      return [nowUs, STATUS.admitted, markerText(admission.marker)];
    case "other-version":
      return [nowUs, STATUS.otherVersion, admission.version];
    case "other-incarnation":
      return [nowUs, STATUS.unadmitted];
    case "clock":
      return [nowUs, STATUS.clock];
  }
}

export function inspectionReply({ nowUs, marker, keys }: NodeSnapshot): unknown {
  return [nowUs, textOf(marker), ...keys.map((key) => keyReply(key, nowUs))];
}

function textOf(marker: Marker | undefined): string | null {
  return marker === undefined ? null : markerText(marker);
}

/** The lock's value, ttl, record and readers. */
function keyReply(
  { holder, remainingMs, fence, readers = [] }: NodeSnapshot["keys"][number],
  nowUs: number,
): unknown {
  if (holder === undefined) return [null, -2, fence === 0 ? null : String(fence), []];
  const nowMs = Math.floor(nowUs / 1_000);
  const ends = readers.flatMap((reader) => [reader.holder, nowMs + reader.remainingMs]);
  return [holder, remainingMs, `${fence} ${nowMs + remainingMs} ${holder}`, ends];
}

const shas = new Map<string, string>();

/** Caches the digests of the library's scripts, which every simulated server loads. */
export function shaOf(text: string): string {
  const known = shas.get(text);
  if (known !== undefined) return known;
  const sha = createHash("sha1").update(text).digest("hex");
  if (KNOWN_SCRIPTS.has(text)) shas.set(text, sha);
  return sha;
}
