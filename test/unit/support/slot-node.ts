/** The real scripts in one hash slot of a simulated server. */
import { tagOf } from "../../../src/cluster/slots.ts";
import type { AdmitRequest } from "../../../src/node/format/admission.ts";
import type { AcquireRequest, Marker, Request } from "../../../src/node/lock-node.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";
import { ADMIT_SCRIPT, VOTE_SCRIPT } from "../../../src/node/scripts.ts";
import { isFailure } from "../../../lab/sim/redis/lua.ts";
import { decodeAdmission, decodeVotes } from "../../../src/node/wire/replies.ts";
import * as codec from "../../../src/node/wire/script-codec.ts";
import { admissionOf, serverOf } from "./admission.ts";
import { LuaNode, USUAL_TTL_MS } from "./lua-node.ts";

const SLOT = 7;
const KEYS = ownKeysOf(tagOf(SLOT));
export const MARKER: string = KEYS.marker;
export const SEAL: string = `${MARKER}:{seal}`;
export const LEDGER: string = `${MARKER}:{ledger}`;

const TERMS = {
  clockWindowMs: 0,
  leadMs: 0,
  fenceTtlMs: 100_000,
  lingerMs: 0,
  quarantineMs: 0,
  horizonMs: USUAL_TTL_MS,
};

export class SlotNode extends LuaNode {
  static readonly SLOT = SLOT;
  /** What its counts of commands show, beside INFO. */
  commandStats = "cmdstat_migrate:calls=1";
  lingerMs = 0;
  readonly #runId: string;

  /** `digit` makes up its IDs. */
  constructor(digit: string) {
    const id = digit.repeat(40);
    super(serverOf(`${id}:${id}`));
    this.#runId = id;
  }

  admitSlot(nowUs: number, more: Partial<AdmitRequest> = {}): Marker | undefined {
    const wire = codec.admissionWire(admissionOf(`${this.#runId}:${this.#runId}`, more), TERMS);
    const reply = decodeAdmission(this.run(ADMIT_SCRIPT, codec.admitCall(MARKER, wire), nowUs));
    return reply?.kind === "admitted" ? reply.marker : undefined;
  }

  override info(section: string): string {
    return section === "commandstats" ? `cmdstat_info:calls=1\r\n${this.commandStats}` : super.info(section);
  }

  /** Asks for the key `k`. Returns "granted", or why not. */
  lock(holder: string, nowUs: number, more: Partial<AcquireRequest> = {}): string | undefined {
    return this.ask(nowUs, acquireOf(holder, nowUs, more))[0];
  }

  /** In the short form if that is possible, like a client. */
  release(holder: string, proposal: number, nowUs: number, shared?: readonly string[]): string | undefined {
    const request = { op: "release", keys: ["k"], holder, proposal, wakes: true, shared } as const;
    const encoded = codec.encodeRequest(request, USUAL_TTL_MS);
    const call = shared === undefined && codec.loneReleaseCall(encoded, codec.releaseKeysOf(KEYS));
    const reply = call ? this.run(VOTE_SCRIPT, call, nowUs) : 0;
    if (reply === 0) return this.ask(nowUs, request)[0];
    return reply === 1 ? "granted alone" : JSON.stringify(reply);
  }

  /** One call of a client that knows only the run ID (D4). */
  ask(nowUs: number, ...all: readonly Request[]): (string | undefined)[] {
    const requests = all.map((request) => codec.encodeRequest(request, USUAL_TTL_MS));
    const terms = { ...TERMS, lingerMs: this.lingerMs };
    const head = codec.callHead({ marker: this.#runId, floor: 0, votesFromUs: 0 }, terms, USUAL_TTL_MS);
    const call = codec.voteCall(requests, head, nowUs, 0, codec.callKeysOf(KEYS, this.listsRecords));
    const reply = this.run(VOTE_SCRIPT, call, nowUs);
    if (isFailure(reply)) throw new Error(reply.err);
    return decodeVotes(reply, requests)!.votes.map((vote) => ("reason" in vote ? vote.reason : vote.kind));
  }
}

export function acquireOf(holder: string, nowUs: number, more: Partial<AcquireRequest> = {}): AcquireRequest {
  return { op: "acquire", keys: ["k"], holder, proposal: nowUs, tauUs: nowUs, ttlMs: USUAL_TTL_MS, ...more };
}
