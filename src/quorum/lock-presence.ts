/**
 * What the client knows of one lock on each node: which nodes count in an extension (E2), need the lock restored by a top-up (K4), or need
 * a release (C5).
 * Kernel: mutual exclusion (S1) depends on this file, which notices an interrupted lock (spec/audit.md).
 */
import { assert } from "../support/assert.ts";
import type { Refused, Vote } from "../node/lock-node.ts";
import { quorumOf } from "../node/majority.ts";

export type Presence =
  | "holds" // The node confirmed the lock.
  | "unsure" // It was asked, and may have the lock now or later.
  | "emptied" // It lacks the lock, but is in quarantine, so no guarded client has it there (E5).
  | "ended" // It reported the lock missing, but may keep other keys, or regain it if its clock steps back (N10).
  | "absent"; // It certainly has nothing.

export class LockPresence {
  readonly #nodes: Presence[];
  /** Nodes that lacked the lock at any time since the last successful acquire or extension (E2). */
  #lacking: Set<number> | undefined;
  /** Whether a node outside quarantine reported the lock missing in a round that failed. It may then have been released by force (E4). */
  mayBeReleased = false;
  /** Whether a quorum has lacked the lock between two successful rounds, counting the nodes in quarantine (E5). */
  wasEmptied = false;
  /** Whether a node in quarantine may have evicted the lock (E5). */
  mayBeEvicted = false;
  #emptied: Set<number> | undefined;
  /** Nodes whose top-up no successful round has followed. It may have come after another holder (E6). */
  #unproven: Set<number> | undefined;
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

  /** The nodes that have confirmed the lock, as bits. Only for grouping: it is exact for up to 53. */
  get pattern(): number {
    return this.#nodes.reduce((bits, onNode) => 2 * bits + Number(onNode === "holds"), 0);
  }

  /** Whether a round can win without putting the lock back anywhere, and may ask a node in quarantine (E2, E4). */
  isOnQuorum(quorum: number): boolean {
    const holders = this.#nodes.filter((onNode) => onNode === "holds");
    return holders.length >= quorum && !this.mayBeReleased && !this.isGoneFrom(quorum);
  }

  of(index: number): Presence {
    const onNode = this.#nodes[index];
    assert(onNode !== undefined, "no node has this index");
    return onNode;
  }

  mayHold(index: number): boolean {
    return this.of(index) !== "ended" && this.of(index) !== "absent";
  }

  isProven(index: number): boolean {
    return this.#unproven?.has(index) !== true;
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
    } else {
      this.#recordRefusal(index, vote);
    }
  }

  /** The node may have executed a request for the lock, or may still do so. A lock that it has confirmed stays confirmed. */
  doubt(index: number): void {
    if (this.of(index) !== "holds") this.set(index, "unsure");
  }

  noteLacking(index: number): void {
    (this.#lacking ??= new Set()).add(index);
    this.#checkEmptied();
  }

  noteTopUp(index: number, proposal: number): void {
    (this.#toppedUp ??= new Set()).add(index);
    (this.#unproven ??= new Set()).add(index);
    this.#topUps ??= [];
    this.#topUps[index] = Math.max(this.#topUps[index] ?? 0, proposal);
  }

  /** A successful extension proves that no other client has had a quorum. */
  renew(): void {
    this.#lacking = undefined;
    for (const index of this.#emptied ?? []) if (this.of(index) !== "emptied") this.#emptied?.delete(index);
    this.mayBeReleased = false;
    for (const index of this.#unproven ?? []) if (this.of(index) === "holds") this.#unproven?.delete(index);
  }

  set(index: number, onNode: Presence): void {
    assert(index in this.#nodes, "no node has this index");
    this.#nodes[index] = onNode;
  }

  /** An extension puts no lock back, so its silence leaves a MISSING in force. A node that lags one round behind would get no top-up otherwise. */
  #recordSilence(index: number): void {
    if (this.#toppedUp?.delete(index) === true || this.of(index) === "absent") this.doubt(index);
  }

  #hasLacked(index: number): boolean {
    return !this.mayHold(index) || this.#lacking?.has(index) === true;
  }

  /** Any refusal but a MISSING outside quarantine. */
  #recordRefusal(index: number, vote: Refused): void {
    const reply = vote.reason === "quarantined" ? vote.reply : vote.reason;
    const onNode = this.of(index);
    if (namesRival(vote) || (onNode === "emptied" && KEY_IN_USE.includes(reply))) {
      // The quarantine has not kept another client out, such as one without a guard.
      this.set(index, "ended");
      this.noteLacking(index);
    } else if (reply === "missing") {
      this.#recordEmptied(index, vote);
    } else if (reply === "stale" && onNode === "ended") {
      // A top-up met either this lock or a larger fence. The next extension shows which.
      this.set(index, "unsure");
    } else if (onNode === "holds" && this.#nodes.length > 1 && NEW_INCARNATION.includes(vote.reason)) {
      // It must confirm the lock again before it counts (E1, E2). A lone node that has it has had it all along, or has had it reclaimed.
      this.set(index, "unsure");
    }
  }

  #recordEmptied(index: number, vote: Refused): void {
    this.set(index, "emptied");
    this.mayBeEvicted ||= "hasEvicted" in vote;
    (this.#emptied ??= new Set()).add(index);
    this.#checkEmptied();
  }

  #checkEmptied(): void {
    const open = this.#nodes.filter(
      (_, index) => this.#emptied?.has(index) === true || this.#hasLacked(index),
    );
    this.wasEmptied ||= open.length >= quorumOf(this.#nodes.length);
  }
}

function namesRival(vote: Refused): boolean {
  return vote.reason === "quarantined" && vote.holder !== undefined;
}

const KEY_IN_USE: readonly (Refused["reason"] | undefined)[] = ["stale", "held"];
const NEW_INCARNATION: readonly Refused["reason"][] = ["unadmitted", "quarantined"];
