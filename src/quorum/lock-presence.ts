/**
 * What the client knows of one lock on each node: which nodes count in an extension (E2), need the lock restored by a top-up (K4), or need
 * a release (C5).
 * Kernel: mutual exclusion (S1) depends on this file, which notices an interrupted lock (docs/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Refused, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";

export type Presence =
  | "holds" // The node confirmed the lock.
  | "unsure" // It was asked, and may have the lock now or later.
  | "emptied" // It lacks the lock, but is in quarantine, so no other client has it there.
  | "ended" // It reported the lock missing, but may keep other keys, or regain it if its clock steps back (N10).
  | "absent"; // It certainly has nothing.

export class LockPresence {
  readonly #nodes: Presence[];
  /** Nodes that lacked the lock at any time since the last successful acquire or extension (E2). */
  #lacking: Set<number> | undefined;
  /** Whether a node outside quarantine reported the lock missing in a round that failed. It may then have been released by force (E4). */
  mayBeReleased = false;
  /** The votes of the last round, late ones included, unless it was won. */
  lostRound: readonly (Vote | undefined)[] | undefined;
  /** By node, the largest proposal of a top-up that it was sent, whatever became of it (K4). */
  #topUps: number[] | undefined;
  /** Nodes that were sent a top-up since their last silence. */
  #toppedUp: Set<number> | undefined;

  constructor(size: number) {
    this.#nodes = Array<Presence>(size);
    for (let index = 0; index < size; index++) this.#nodes[index] = "absent";
  }

  get isOnAllNodes(): boolean {
    return this.#lacking === undefined && this.#nodes.every((onNode) => onNode === "holds");
  }

  of(index: number): Presence {
    const onNode = this.#nodes[index];
    assert(onNode !== undefined, "no node has this index");
    return onNode;
  }

  mayHold(index: number): boolean {
    return this.of(index) !== "ended" && this.of(index) !== "absent";
  }

  /**
   * A top-up marks its node as having lacked the lock, and a quorum of such nodes ends the lease (E2). An emptied node needs none to keep
   * rivals out, since it is in quarantine. So it gets one only if the emptied nodes, those that have lacked the lock, and those that did
   * not confirm the last round are together fewer than a quorum.
   */
  needsTopUp(index: number): boolean {
    if (this.of(index) !== "emptied") return !this.mayHold(index);
    const { lostRound } = this;
    return this.#isMinorityLacking(
      (other) => lostRound !== undefined && lostRound[other]?.kind !== "granted",
    );
  }

  /** Whether the nodes in quarantine will get their top-ups, if the others confirm the lock. */
  get isRestorable(): boolean {
    return this.#nodes.length > 1 && this.#isMinorityLacking(() => false);
  }

  /** By node: whether it confirmed the lock. */
  holders(): boolean[] {
    return this.#nodes.map((onNode) => onNode === "holds");
  }

  /**
   * By node: the time by its clock from which its extensions count. Never, unless it has confirmed the lock (E2). After a top-up, from
   * that top-up's proposal: it may have replaced a rival's lock that ended only by a wrong clock, and the proposal is above that
   * end (K4, N4).
   */
  countsFromUs(): number[] {
    return this.#nodes.map((onNode, index) => (onNode === "holds" ? (this.#topUps?.[index] ?? 0) : Infinity));
  }

  /** The nodes that need a release. */
  possible(): number[] {
    const indices = [];
    for (let index = 0; index < this.#nodes.length; index++)
      if (this.of(index) !== "absent") indices.push(index);
    return indices;
  }

  /** Whether a quorum lacks or lacked the lock, so that another client may have acquired it. */
  isGoneFrom(quorum: number): boolean {
    return this.#nodes.filter((_, index) => this.#hasLacked(index)).length >= quorum;
  }

  /** Records a vote on an acquire or extension, or the lack of one. Refusals that are not listed changed nothing on the node. */
  recordVote(index: number, vote: Vote | undefined, isOutvoted: boolean = false): void {
    if (vote === undefined) {
      this.#recordSilence(index);
    } else if (vote.kind === "faulted") {
      if (vote.sent) this.#recordSilence(index);
    } else if (vote.kind === "granted") {
      this.set(index, "holds");
    } else if (vote.reason === "missing") {
      this.set(index, "ended");
      this.mayBeReleased ||= !isOutvoted;
      this.noteLacking(index);
    } else if (vote.reason === "stale" && this.of(index) === "ended") {
      // A top-up met either this lock or a larger fence. The next extension shows which.
      this.set(index, "unsure");
    } else if (["unadmitted", "quarantined"].includes(vote.reason)) {
      this.#recordNewIncarnation(index, vote);
    }
  }

  /** The node may have executed a request for the lock, or may still do so. A lock that it has confirmed stays confirmed. */
  doubt(index: number): void {
    if (this.of(index) !== "holds") this.set(index, "unsure");
  }

  noteLacking(index: number): void {
    (this.#lacking ??= new Set()).add(index);
  }

  noteTopUp(index: number, proposal: number): void {
    (this.#toppedUp ??= new Set()).add(index);
    this.#topUps ??= [];
    this.#topUps[index] = Math.max(this.#topUps[index] ?? 0, proposal);
  }

  /** A successful extension proves that no other client has had a quorum. */
  renew(): void {
    this.#lacking = undefined;
    this.mayBeReleased = false;
  }

  set(index: number, onNode: Presence): void {
    assert(index in this.#nodes, "no node has this index");
    this.#nodes[index] = onNode;
  }

  /** An extension puts no lock back, so its silence leaves a MISSING in force. A node that lags one round behind would get no top-up otherwise. */
  #recordSilence(index: number): void {
    if (this.#toppedUp?.delete(index) === true || this.of(index) === "absent") this.doubt(index);
  }

  #isMinorityLacking(mayLack: (index: number) => boolean): boolean {
    const lacking = this.#nodes.filter(
      (onNode, index) => onNode === "emptied" || this.#hasLacked(index) || mayLack(index),
    );
    return lacking.length < quorumOf(this.#nodes.length);
  }

  #hasLacked(index: number): boolean {
    return !this.mayHold(index) || this.#lacking?.has(index) === true;
  }

  /** The node may have lost its data, and must confirm the lock again before it counts (E1, E2). */
  #recordNewIncarnation(index: number, vote: Refused): void {
    // The quarantine has not kept another client out, such as one without a guard.
    if (vote.reason === "quarantined" && vote.holder !== undefined) this.noteLacking(index);
    // A lone node gets no top-up (K4), so it has the lock only if it never lacked it.
    if (this.#nodes.length === 1) return;
    if (vote.reason === "quarantined" && vote.reply === "missing") this.set(index, "emptied");
    else if (this.of(index) === "holds") this.set(index, "unsure");
  }
}
