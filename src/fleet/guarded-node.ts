/** Calls the VOTE script under the restart guard. No other code turns a reply of Redis into a granted lock. */
import type { Clock } from "../clock/clock.ts";
import type { NodeTime } from "../clock/node-time.ts";
import type { Answer } from "../node/batch.ts";
import { OWN_KEYS, type OwnKeys } from "../node/key-names.ts";
import type { Faulted, Marker, Vote } from "../node/lock-node.ts";
import { knownNode, parseMarker } from "../node/marker-text.ts";
import type { Admission, AdmitRequest } from "../node/node-admission.ts";
import type { NodeTerms } from "../node/node-state.ts";
import { decodeVotes } from "../node/replies.ts";
import * as codec from "../node/script-codec.ts";
import type { Wire } from "../node/wire.ts";
import type { GuardTerms } from "./admission-rules.ts";
import { IncarnationWatch } from "./incarnation-watch.ts";
import type { NodeStatus, ServerInfo } from "./node-status.ts";
import { REPLICA_LEFT, type ReplicaTerms, ReplicaWatch, withoutGrant } from "./replica-wait.ts";

type ScriptTerms = Omit<NodeTerms, "incarnation" | "silenceMs">;

export interface VoteTerms extends ScriptTerms, ReplicaTerms, Partial<Omit<GuardTerms, keyof ScriptTerms>> {
  readonly index: number;
  readonly fleetSize: number;
  readonly usualTtlMs: number;
  readonly ownKeys?: OwnKeys | undefined;
  readonly nodeTime: Pick<NodeTime, "estimateUs" | "observe">;
}

/** Trusted to return each command's own reply, and to change `session` with the socket. */
interface Transport {
  readonly session: number;
  readonly hasMandate?: boolean;
  call(command: string, ...args: (string | number)[]): Promise<unknown>;
}

export type Requests = readonly codec.EncodedRequest[];

/** G11: longer saves few INFO calls; it is also how long a promotion can go unnoticed. */
const PROOF_MS = 100;

export abstract class GuardedNode {
  readonly index: number;
  readonly fleetSize: number;
  readonly watch: IncarnationWatch = new IncarnationWatch();
  status: NodeStatus = { kind: "connecting" };
  /** The last reading, kept while the node is unreachable. */
  server: ServerInfo | undefined;
  wasAdmitted = false;
  /** Whether scripts do without the server's ids. Only `noteInfo` sets it. */
  protected skipsInfo = false;
  #replicas: ReplicaWatch;
  readonly #transport: Transport;
  readonly #terms: VoteTerms;
  readonly #clock: Clock;
  readonly #callKeys: Wire;
  /** Names no incarnation, so the script grants no lock (N1). */
  readonly #unadmittedHead: Wire;
  #head: Wire;
  #proof = { session: -1, until: -Infinity, untilUs: 0 };
  /** Saves `mayVote` its clock reading. */
  #votesForGood = false;

  constructor(transport: Transport, terms: VoteTerms, clock: Clock) {
    this.index = terms.index;
    this.fleetSize = terms.fleetSize;
    this.#replicas = new ReplicaWatch(clock);
    this.#transport = transport;
    this.#terms = terms;
    this.#clock = clock;
    this.#callKeys = codec.callKeysOf(terms.ownKeys ?? OWN_KEYS);
    this.#head = this.#unadmittedHead = this.#headFor(undefined, 0);
    this.noteInfo(false);
  }

  abstract readonly name: string;
  /** Reads the server's INFO and marker again. */
  abstract meet(): void;
  abstract redial(reason: string): void;
  abstract admit(request: AdmitRequest): Promise<Admission | Faulted>;
  protected abstract onStatus(): void;
  /** Gives the reply to `decode`; on an error, or if that returns false, `answer` gets faults. */
  protected abstract runVote(call: Wire, requests: Requests, answer: Answer, decode: Decode): void;
  /** Without an error: the session has ended. */
  protected abstract faultOf(error?: unknown): Faulted;

  become(status: NodeStatus): void {
    this.status = status;
    this.server = status.server ?? this.server;
    this.#votesForGood = false;
    this.wasAdmitted ||= status.kind === "admitted";
    if (status.kind === "admitted") this.#head = this.#headFor(status.marker, status.silenceMs);
    this.onStatus();
  }

  /** G10: call with each new INFO, before the status changes. */
  protected countReplicas({ runId, replicas = 0 }: ServerInfo): void {
    if (runId !== this.server?.runId) this.#replicas = new ReplicaWatch(this.#clock);
    this.#replicas.see(replicas);
  }

  /** G1: only an option, or `trust` in a single server, lets scripts skip INFO. */
  protected noteInfo(isLacking: boolean): void {
    const { infoInScripts, restartGuard } = this.#terms;
    const mayLack = this.fleetSize === 1 && restartGuard === "trust";
    this.skipsInfo = infoInScripts === false || (isLacking && mayLack);
  }

  /** Lockers may share an ADMIT with the same `name`. It omits their clocks: admission.ts checks G6 again on the reply. */
  protected admitCall(request: AdmitRequest): { readonly name: string; readonly call: () => Wire } {
    const { ownKeys: { marker } = OWN_KEYS, clockWindowMs } = this.#terms;
    const isAll = this.skipsInfo;
    const name = JSON.stringify([marker, clockWindowMs, isAll, { ...request, tauUs: 0, notBeforeUs: 0 }]);
    return {
      name,
      call: () => codec.admitCall(marker, codec.admissionWire(request, this.#terms, { isAll })),
    };
  }

  /** N2 and G7 by this client's clock; the script checks N2 by the node's. */
  protected mayVote(): boolean {
    const { status } = this;
    if (this.#votesForGood || status.kind !== "admitted") return this.#votesForGood;
    const now = this.#clock.now();
    this.#votesForGood = now >= status.votesFrom && status.votesUntil === Infinity;
    return now >= status.votesFrom && now <= status.votesUntil;
  }

  protected vote(requests: Requests, answer: Answer): void {
    const { nodeTime, mandateMs = 0 } = this.#terms;
    const { session } = this.#transport;
    const askedAt = this.#clock.coarseNow();
    const isAllowed = this.mayVote() && (mandateMs === 0 || this.#transport.hasMandate === true); // D1
    const head = isAllowed ? this.#head : this.#unadmittedHead;
    const isProven = session === this.#proof.session && askedAt < this.#proof.until;
    const provenUntilUs = this.skipsInfo ? Number.MAX_SAFE_INTEGER : isProven ? this.#proof.untilUs : 0;
    const call = codec.voteCall(requests, head, nodeTime.estimateUs(askedAt), provenUntilUs, this.#callKeys);
    this.runVote(call, requests, answer, (reply, onVotes) => {
      const at = this.#clock.coarseNow();
      const found = decodeVotes(reply, requests, at - askedAt);
      if (found === undefined) return false;
      const { nowUs, votes, marker } = found;
      this.watch.heard(askedAt, at);
      nodeTime.observe(this.index, nowUs, askedAt, at);
      if (this.#terms.restartGuard === "trust" && nowUs > provenUntilUs && isProof(requests, votes))
        this.#proof = { session, until: at + PROOF_MS, untilUs: nowUs + PROOF_MS * 1_000 };
      if (marker !== undefined && session === this.#transport.session) this.#learn(parseMarker(marker));
      onVotes?.(votes);
      if (this.#terms.waitReplicas === 0 || !requests.some(codec.mustOutlive)) answer(votes);
      else void this.#replicated(requests, votes, session).then(answer);
      return true;
    });
  }

  protected async replicaFault(session: number, isNewLock: boolean): Promise<Faulted | undefined> {
    // WAIT covers only the writes of its own session, so it would succeed on a new one.
    if (session !== this.#transport.session) return this.faultOf();
    const call = this.#transport.call.bind(this.#transport);
    return this.#replicas.wait(call, this.#terms, isNewLock).catch((error: unknown) => this.faultOf(error));
  }

  async #replicated(requests: Requests, votes: readonly Vote[], session: number): Promise<readonly Vote[]> {
    const fault = await this.replicaFault(session, requests.some(codec.givesLock));
    // G10: extensions still count after a replica has left.
    const affected = requests.map(fault === REPLICA_LEFT ? codec.givesLock : codec.mustOutlive);
    return votes.map((vote, index) => (fault && affected[index] ? withoutGrant(vote, fault) : vote));
  }

  /** Takes a newer text of the admitted marker. Another incarnation is for admission.ts to judge. */
  #learn(marker: Marker | undefined): void {
    const { status } = this;
    if (status.kind === "admitted" && marker?.incarnation === status.marker.incarnation)
      this.#head = this.#headFor(marker, status.silenceMs);
  }

  #headFor(marker: Marker | undefined, silenceMs: number): Wire {
    const terms = { ...this.#terms, silenceMs };
    const known = marker ? knownNode(marker, terms) : { marker: "", floor: 0, votesFromUs: 0 };
    return codec.callHead(known, terms, terms.usualTtlMs);
  }
}

export type Decode = (reply: unknown, onVotes?: Answer) => boolean;

/** G11: the script checks the incarnation only for acquires and extensions. */
function isProof(requests: Requests, votes: readonly Vote[]): boolean {
  const passed = (vote?: Vote) =>
    vote?.kind === "granted" || (vote?.kind === "refused" && vote.reason !== "unadmitted");
  return requests.some((request, index) => codec.mustOutlive(request) && passed(votes[index]));
}
