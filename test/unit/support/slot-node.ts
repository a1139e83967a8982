/** The real scripts in one hash slot of a simulated server. */
import { tagOf } from "../../../src/cluster/slots.ts";
import type { AdmitRequest } from "../../../src/node/format/admission.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { ownKeysOf } from "../../../src/node/reserved-names.ts";
import { ADMIT_SCRIPT, VOTE_SCRIPT } from "../../../src/node/scripts.ts";
import { decodeAdmission, decodeVotes } from "../../../src/node/wire/replies.ts";
import * as codec from "../../../src/node/wire/script-codec.ts";
import { admissionOf, serverOf } from "./admission.ts";
import { LuaNode, USUAL_TTL_MS } from "./lua-node.ts";

const SLOT = 7;
const KEYS = ownKeysOf(tagOf(SLOT));
export const MARKER: string = KEYS.marker;
export const SEAL: string = `${MARKER}:{seal}`;

const TERMS = { clockWindowMs: 0, leadMs: 0, fenceTtlMs: 100_000, lingerMs: 0, quarantineMs: 0 };

export class SlotNode extends LuaNode {
  static readonly SLOT = SLOT;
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

  /** Asks for the key `k` like a client that knows only the run ID (D4). Returns "granted", or why not. */
  lock(holder: string, nowUs: number): string | undefined {
    const request = {
      op: "acquire",
      keys: ["k"],
      holder,
      proposal: nowUs,
      tauUs: nowUs,
      ttlMs: USUAL_TTL_MS,
    } as const;
    const requests = [codec.encodeRequest(request, USUAL_TTL_MS)];
    const head = codec.callHead({ marker: this.#runId, floor: 0, votesFromUs: 0 }, TERMS, USUAL_TTL_MS);
    const call = codec.voteCall(requests, head, nowUs, 0, codec.callKeysOf(KEYS, this.listsRecords));
    const vote = decodeVotes(this.run(VOTE_SCRIPT, call, nowUs), requests)?.votes[0];
    return vote?.kind === "granted" ? vote.kind : vote?.reason;
  }
}
