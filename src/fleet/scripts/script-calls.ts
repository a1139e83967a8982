/**
 * Runs the scripts of one node, turns errors into faults, and remembers whether the server refuses to vote.
 * Trusted: the kernel relies on this file to run the script that was asked for, and to forward its arguments and reply unchanged
 * (spec/audit.md).
 */
import type { Cause } from "../../support/cause.ts";
import { type Clock, nextMicrotask } from "../../clock/clock.ts";
import {
  decodeMandate,
  mandateCall,
  type MandateRecord,
  type RecordRequest,
} from "../../redis/mandate/record.ts";
import type { Faulted, NodeSnapshot, Vote } from "../../node/lock-node.ts";
import type { AdmitReply, AdmitRequest } from "../../node/format/admission.ts";
import type { Answer, Batch } from "../../node/wire/batch.ts";
import { decodeAdmission, decodeSnapshot } from "../../node/wire/replies.ts";
import * as codec from "../../node/wire/script-codec.ts";
import { noOpFor } from "../../node/wire/upkeep-codec.ts";
import { type Connection, ConnectionEndedError } from "../../redis/connection.ts";
import type { Sender } from "../../redis/requests/request-queue.ts";
import { withRemedy } from "../../redis/remedies.ts";
import { isMendedByRedial, type Trouble, troubleOf } from "../../redis/trouble.ts";
import type { NodeGuard, NodeTerms, VoteCall } from "../guard/node-guard.ts";
import type { Requests } from "../guard/votes.ts";
import { ADMIT, INSPECT, MANDATE, runScript, VOTE } from "./node-scripts.ts";
import { faultOf, oddReply, unsent } from "../faults.ts";
import { ServerMemory } from "../server-memory.ts";
import { standingOfConnection } from "../standing.ts";

interface Refusal extends Trouble {
  /** If a whole call failed: a harmless request that shows when calls work again. */
  readonly noOp: codec.EncodedRequest | undefined;
  readonly caller?: Caller;
}

/** Whose keys and marker a call has: the node's own, or those of one hash slot of a cluster's primary. */
export interface Caller {
  readonly markerKey: string;
  readonly releaseKeys: codec.CallKeys;
  vote(requests: Requests, answer: Answer): VoteCall;
  /** The vote, if the error concerns this caller alone and says nothing about the server. */
  ownFault?(error: unknown): Faulted | undefined;
}

/** What a call asked of the server, and on which session. */
interface Sent {
  readonly session: number;
  readonly skipsInfo: boolean;
  readonly hasList: boolean;
}

export class ScriptCalls implements Sender {
  readonly batches: Batch[] = [];
  unwritten = 0;
  readonly isOnly: boolean;
  readonly memory: ServerMemory = new ServerMemory();
  readonly #connection: Connection;
  readonly #guard: NodeGuard;
  readonly #nodeTime: NodeTerms["nodeTime"];
  readonly #clock: Clock;
  #refusal: Refusal | undefined;

  constructor(connection: Connection, guard: NodeGuard, { nodeTime }: NodeTerms, clock: Clock) {
    this.#connection = connection;
    this.#guard = guard;
    this.isOnly = guard.fleetSize === 1;
    this.#nodeTime = nodeTime;
    this.#clock = clock;
  }

  /** The error with which the server last refused to vote. */
  get refusal(): Trouble | undefined {
    return this.#refusal;
  }

  forgetRefusal(): void {
    this.#refusal = undefined;
  }

  /** Tries whether a server that refused a whole call takes one again. */
  recheckRefusal(): void {
    const noOp = this.#refusal?.noOp;
    const caller: Caller = this.#refusal?.caller ?? this.#guard;
    if (noOp !== undefined)
      this.run(
        caller.vote([noOp], () => {}),
        caller,
      );
  }

  /** Takes a batch from the queue. */
  send(requests: Requests, answer: Answer, caller: Caller = this.#guard): void {
    if (!this.#connection.isReady)
      return nextMicrotask(() => answer(requests.map(() => this.notConnected())));
    const only = requests.length === 1 && this.#refusal === undefined ? requests[0] : undefined;
    if (only?.opcodes === codec.LONE_RELEASE) this.#release(only, answer, caller);
    else this.run(caller.vote(requests, answer), caller);
  }

  get hasLoggedIn(): boolean {
    return this.#guard.wasAdmitted || this.#connection.hasInheritedLogin === true;
  }

  notConnected(): Faulted {
    const { lastError, phase } = this.#connection;
    const standing = standingOfConnection({ lastError, phase, hasLoggedIn: this.hasLoggedIn }, false);
    return unsent("unreachable", `not connected: ${withRemedy(lastError)}`, standing);
  }

  run(call: VoteCall, caller: Caller = this.#guard): void {
    const { session } = this.#connection;
    const { skipsInfo } = this.#guard;
    const hasList = this.#guard.sessionWithoutList !== session;
    this.#connection.run(
      VOTE,
      call.wire,
      (reply) => this.#onReply(reply, call, caller, session),
      (error) => this.#onError(error, call, caller, { session, skipsInfo, hasList }),
    );
  }

  #onReply(reply: unknown, call: VoteCall, caller: Caller, session: number): void {
    const isRoutine = typeof reply === "number" && this.#refusal === undefined && !this.memory.isFull;
    const isDecoded = isRoutine
      ? call.decode(reply)
      : call.decode(reply, (votes) => this.#onVotes(call.requests, votes, session, caller));
    if (!isDecoded) fail(call, oddReply(reply));
  }

  #onError(error: unknown, call: VoteCall, caller: Caller, { session, skipsInfo, hasList }: Sent): void {
    const { requests, answer } = call;
    const own = caller.ownFault?.(error);
    if (own !== undefined) return fail(call, own);
    const trouble = troubleOf(error);
    const canAskForLess =
      (!skipsInfo && this.#doesWithoutInfo(trouble.cause)) ||
      (hasList && this.#doesWithoutList(trouble.cause, session));
    if (canAskForLess) return this.run(caller.vote(requests, answer), caller);
    if (!(error instanceof ConnectionEndedError))
      this.#noteRefusal({ ...trouble, noOp: requests[0] && noOpFor(requests[0]), caller }, session);
    fail(call, faultOf(error, trouble));
  }

  async admit(request: AdmitRequest): Promise<AdmitReply | Faulted> {
    const { skipsInfo } = this.#guard;
    const { name, call } = this.#guard.admitCall(request);
    try {
      const reply = await this.#connection.read({ name, ask: (server) => runScript(server, ADMIT, call()) });
      return decodeAdmission(reply) ?? oddReply(reply);
    } catch (error) {
      const trouble = troubleOf(error);
      if (!skipsInfo && this.#doesWithoutInfo(trouble.cause)) return this.admit(request);
      // An admitted node stays connected: its votes show whether the error matters.
      if (this.#guard.status.kind !== "admitted") this.#connection.redial(trouble.cause);
      return faultOf(error, trouble);
    }
  }

  async writeMandate(request: RecordRequest): Promise<MandateRecord | Faulted> {
    try {
      const reply = await runScript(this.#connection, MANDATE, mandateCall(this.#connection.name, request));
      return decodeMandate(reply) ?? oddReply(reply);
    } catch (error) {
      return faultOf(error);
    }
  }

  /** `keys` have the client's prefix. */
  inspect(
    keys: readonly string[],
    reply: (snapshot: NodeSnapshot | Faulted) => void,
    caller: Caller = this.#guard,
  ): void {
    const { session } = this.#connection;
    this.#connection.run(
      INSPECT,
      codec.inspectCall(keys, caller.markerKey),
      (answer) => reply(decodeSnapshot(answer) ?? oddReply(answer)),
      (error) => {
        const trouble = troubleOf(error);
        // A session that has been replaced sends no EVAL. Unlike a vote, a read can move to the next session.
        if (trouble.cause === "no-script" && session !== this.#connection.session)
          this.inspect(keys, reply, caller);
        else reply(caller.ownFault?.(error) ?? faultOf(error, trouble));
      },
    );
  }

  #release(request: codec.EncodedRequest, answer: Answer, caller: Caller): void {
    const askedAt = this.#clock.coarseNow();
    const inFull = () => this.run(caller.vote([request], answer), caller);
    this.#connection.run(
      VOTE,
      codec.loneReleaseCall(request, caller.releaseKeys),
      (reply) => {
        const at = this.#clock.coarseNow();
        if (reply !== 1 && reply !== 2) return inFull();
        this.#guard.noteReply(askedAt, at, false);
        const granted = {
          kind: "granted",
          nowUs: this.#nodeTime.estimateUs(at),
          tookMs: at - askedAt,
        } as const;
        answer([reply === 2 ? { ...granted, woke: true } : granted]);
      },
      inFull,
    );
  }

  /** Whether the server refuses INFO in scripts, which then do without (G1). */
  #doesWithoutInfo(cause: Cause): boolean {
    if (cause !== "no-info-in-scripts") return false;
    this.#guard.refusesInfo = true;
    return true;
  }

  /**
   * An ACL that names holdfast's keys one by one may lack the list of records (N11). If more is missing, the repeat fails and ends the
   * session.
   */
  #doesWithoutList(cause: Cause, session: number): boolean {
    if (cause !== "no-permission" || session !== this.#connection.session) return false;
    this.#guard.sessionWithoutList = session;
    return true;
  }

  #onVotes(requests: Requests, votes: readonly Vote[], session: number, caller: Caller): void {
    // A server that refused a lock must grant or deny one: a release proves less.
    const isVote = (request: codec.EncodedRequest, index: number) =>
      codec.acquiresOrExtends(request) && votes[index]?.kind !== "faulted";
    if (this.#refusal !== undefined && (this.#refusal.noOp !== undefined || requests.some(isVote))) {
      this.#refusal = undefined;
      this.#guard.host.changed();
    }
    for (const vote of votes) for (const each of vote.each ?? [vote]) this.#onVote(each, session, caller);
    this.#noteRoom(requests, votes);
  }

  /** Redis checks its memory only at a script's first write, so a grant after an extension or a release proves no room. */
  #noteRoom([first]: Requests, votes: readonly Vote[]): void {
    const isRefused = votes.some((vote) => vote.kind === "faulted" && vote.cause === "out-of-memory");
    const isGranted = first !== undefined && codec.acquires(first) && votes[0]?.kind === "granted";
    if ((isRefused || isGranted) && this.memory.noteAcquire(isRefused)) this.#guard.host.changed();
  }

  #onVote(vote: Vote, session: number, caller: Caller): void {
    if (vote.kind === "faulted") {
      // The error of one request enters here: the script has passed the server's words on.
      const trouble = troubleOf(vote.detail);
      Object.assign(vote, trouble);
      if (isMendedByRedial(trouble.cause)) this.#noteRefusal({ ...trouble, noOp: undefined }, session);
    }
    if (vote.kind !== "refused" || caller !== this.#guard) return;
    // Its clock has stepped back into its quarantine (G21).
    if (vote.reason === "quarantined") this.#guard.host.changed();
    if (vote.reason !== "unadmitted") return;
    this.#guard.outdateReading();
    void this.#guard.host.reread();
  }

  /** Lock requests are the first to notice a demotion or a revoked login. */
  #noteRefusal(refusal: Refusal, session: number): void {
    if (session !== this.#connection.session) return;
    this.#refusal = refusal;
    this.#guard.host.changed();
    if (isMendedByRedial(refusal.cause)) this.#connection.redial(refusal.cause);
  }
}

function fail({ requests, answer }: VoteCall, fault: Faulted): void {
  answer(requests.map(() => fault));
}
