/**
 * The status of one node as this client knows it, and whether the node is asked for a vote now (rules N2, G7). This file decides what is
 * sent at all; the script on the server judges every vote again.
 */
import type { Clock, Instant } from "../clock/clock.ts";
import type { Marker, Request, Vote } from "../node/lock-node.ts";
import { knownNode, parseMarker } from "../node/marker-text.ts";
import type { NodeTerms } from "../node/node-state.ts";
import { callHead } from "../node/script-codec.ts";
import type { Wire } from "../node/wire.ts";
import type { FleetTerms } from "./fleet.ts";
import { remedyFor, unsent, withRemedy } from "./remedies.ts";
import type { ServerInfo } from "./server-info.ts";

export type NodeStatus =
  | { readonly kind: "connecting" }
  | { readonly kind: "unreachable"; readonly detail: string }
  | {
      readonly kind: "excluded";
      readonly detail: string;
      readonly server: ServerInfo | undefined;
      /** Whether only an operator can end the exclusion. */
      readonly isLasting?: boolean;
    }
  | { readonly kind: "unadmitted"; readonly detail: string; readonly server: ServerInfo }
  | AdmittedStatus;

/** What the server said of itself when it was met last; undefined where it is not met. */
export function serverOf(status: NodeStatus): ServerInfo | undefined {
  return "server" in status ? status.server : undefined;
}

interface AdmittedStatus {
  readonly kind: "admitted";
  readonly server: ServerInfo;
  readonly marker: Marker;
  /** N2: the age in ms at which the memory may vote, by the node's clock. */
  readonly silenceMs: number;
  /** N2: the instant at which the memory reaches that age, by this client's clock. */
  readonly votesFrom: Instant;
  /** G7: no other memory can have stood in for this one until then; each introduction moves the instant on. */
  readonly votesUntil: Instant;
}

export interface StatusTerms
  extends Omit<NodeTerms, "incarnation" | "silenceMs">, Partial<Pick<FleetTerms, "restartGuard">> {
  /** The ttl in ms that the head of a call says once for its requests. */
  readonly usualTtlMs: number;
}

/** G11: so long a proof of its memory counts for a node that its client trusts. */
const PROOF_MS = 100;

export class CurrentStatus {
  status: NodeStatus = { kind: "connecting" };
  /** The marker that was read last, kept while the node cannot be reached. */
  marker: Marker | undefined;
  /** Whether scripts can ask the server for its ids (G1). */
  asksInScripts = true;
  /** The node was admitted before, so its address was right once. */
  wasAdmitted = false;
  /** The head of a call, with the marker that this client knows. */
  callHead: Wire;
  /** No node has an empty incarnation, so a call that names no marker gets no vote. */
  readonly #strangersHead: Wire;
  readonly #terms: StatusTerms;
  readonly #clock: Clock;
  readonly #expired: () => void;
  /** G11: when this session last proved the memory, and until when that counts, in node time. */
  #provenAt: Instant = -Infinity;
  #provenUntilUs = 0;
  #provenSession = -1;
  /** Whether the instants of the status have nothing to forbid any more: the hot path then reads no clock. */
  #votesForGood = false;

  /** `expired` is called when a request meets a node that nobody looked after for `staleAfterMs` (G7). */
  constructor(terms: StatusTerms, clock: Clock, expired: () => void) {
    this.#terms = terms;
    this.#clock = clock;
    this.#expired = expired;
    this.#strangersHead = callHead(
      { marker: "", floor: 0, votesFromUs: 0 },
      { ...terms, silenceMs: 0 },
      terms.usualTtlMs,
    );
    this.callHead = this.#strangersHead;
  }

  /** The node cannot vote until an operator has mended something. */
  get isLastinglyOut(): boolean {
    const status = this.status;
    if (status.kind === "excluded" && status.isLasting === true) return true;
    return "detail" in status && this.isLasting(status.detail);
  }

  /** A password, a certificate or a name that was right once may be renewed soon: for a node that was admitted, the next dial decides. */
  isLasting(detail: string): boolean {
    return !this.wasAdmitted && remedyFor(detail) !== undefined;
  }

  become(status: NodeStatus): void {
    this.status = "detail" in status ? { ...status, detail: withRemedy(status.detail) } : status;
    const server = serverOf(status);
    if (server !== undefined) this.marker = server.marker;
    this.#votesForGood = false;
    const isAdmitted = status.kind === "admitted";
    this.wasAdmitted ||= isAdmitted;
    this.callHead = isAdmitted ? this.#headFor(status.marker, status.silenceMs) : this.#strangersHead;
  }

  /** A reply brought a marker that this client did not know. The next introduction judges what the new marker means. */
  learnMarker(text: string): void {
    const marker = parseMarker(text);
    const status = this.status;
    if (status.kind === "admitted" && marker?.incarnation === status.marker.incarnation)
      this.callHead = this.#headFor(marker, status.silenceMs);
  }

  /** G11: until when, in node time, the server need not prove its memory to this session. */
  provenUntilUs(session: number): number {
    // Otherwise the introduction every 5 s is all the proof there is.
    if (!this.asksInScripts) return Number.MAX_SAFE_INTEGER;
    if (this.#terms.restartGuard !== "trust" || session !== this.#provenSession) return 0;
    return this.#clock.coarseNow() - this.#provenAt < PROOF_MS ? this.#provenUntilUs : 0;
  }

  /** G11: the server voted without an earlier proof. */
  noteProof(nowUs: number, session: number): void {
    this.#provenAt = this.#clock.coarseNow();
    this.#provenUntilUs = nowUs + PROOF_MS * 1_000;
    this.#provenSession = session;
  }

  #headFor(marker: Marker, silenceMs: number): Wire {
    const terms = { ...this.#terms, silenceMs };
    return callHead(knownNode(marker, terms), terms, terms.usualTtlMs);
  }

  /** The answer that spares a request its way to the server, or undefined where the request is sent. */
  answerBefore(request: Request): Vote | undefined {
    // Releases and leaves need no admission: they only ever remove what their sender wrote.
    if (!("tauUs" in request)) return undefined;
    const status = this.status;
    if (status.kind === "admitted") return this.#votesForGood ? undefined : this.#answerInTime(status);
    const reason = status.kind === "excluded" ? "excluded" : "not-admitted";
    const detail = "detail" in status ? status.detail : "not examined yet";
    return unsent(reason, detail, this.isLastinglyOut);
  }

  /** N2 by this client's clock (the script judges by the node's), and G7. */
  #answerInTime({ marker, silenceMs, votesFrom, votesUntil }: AdmittedStatus): Vote | undefined {
    const now = this.#clock.now();
    if (now > votesUntil) {
      this.#expired();
      return unsent("not-admitted", "no contact for staleAfterMs; being examined again");
    }
    const leftMs = votesFrom - now;
    if (leftMs > 0) {
      const untilUs = marker.sinceUs + Math.ceil(silenceMs * 1_000);
      const nowUs = untilUs - Math.ceil(leftMs * 1_000);
      return { kind: "refused", reason: "quarantined", untilUs, nowUs };
    }
    this.#votesForGood = votesUntil === Infinity;
    return undefined;
  }
}
