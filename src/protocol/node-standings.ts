/** What this client knows of one holder value on each node, as votes come in (E2, C5, K4). */
import { assert } from "../assert.ts";
import type { Vote } from "../node/lock-node.ts";

/**
 * `holds`: the node said that it holds the value. `unsure`: the node was asked, and may hold the value or execute the request later.
 * `ended`: the node said that it does not hold the lock. It may hold another one of several keys, and where its clock was ahead for a moment, it
 * holds the lock again (N10). `absent`: the node is surely without the value.
 */
export type Standing = "holds" | "unsure" | "ended" | "absent";

/**
 * The state of one holder value on each node, as votes come in (E2, C5, K4): which nodes count in an extension, which need a release, which need a
 * top-up.
 */
export class NodeStandings {
  /** Shared where all are the same, as they are for each of thousands of leases. */
  #nodes: readonly Standing[];
  /**
   * The nodes that were without the value at some time since the last extension that succeeded, or since the acquire (E2). Undefined for none, since a process
   * may hold thousands of locks.
   */
  #lacking: Set<number> | undefined;

  constructor(nodes: number) {
    this.#nodes = alike("absent", nodes);
  }

  of(index: number): Standing {
    const standing = this.#nodes[index];
    assert(standing !== undefined, "no node has this index");
    return standing;
  }

  /** By node: whether it said that it holds the value. */
  holders(): boolean[] {
    return this.#nodes.map((standing) => standing === "holds");
  }

  /** The node is given the value again, by a top-up. */
  restore(index: number): void {
    (this.#lacking ??= new Set()).add(index);
  }

  /** An extension has succeeded: nobody else can have had a quorum until now, whatever some nodes were without. */
  renew(): void {
    this.#lacking = undefined;
  }

  /** The indices of the nodes on which the value may be, or may still arrive. */
  possible(): number[] {
    return this.#nodes.flatMap((standing, index) => (standing === "absent" ? [] : [index]));
  }

  get isOnAllNodes(): boolean {
    return this.#lacking === undefined && this.#nodes.every((standing) => standing === "holds");
  }

  /** All nodes are surely without the value. */
  get isOnNoNode(): boolean {
    return this.#nodes.every((standing) => standing === "absent");
  }

  /** At least a quorum of nodes is or was without the value, or without one of its keys: another holder can have, or have had, a quorum. */
  isGoneFrom(quorum: number): boolean {
    const isWithout = (standing: Standing, index: number) =>
      standing === "absent" || standing === "ended" || this.#lacking?.has(index) === true;
    return this.#nodes.filter(isWithout).length >= quorum;
  }

  /** Records one vote on an acquire or an extension, in time or late. */
  recordVote(index: number, vote: Vote): void {
    if (vote.kind === "granted") {
      this.#set(index, "holds");
    } else if (vote.kind === "faulted") {
      if (vote.sent) this.doubt(index);
    } else if (vote.reason === "missing") {
      this.#set(index, "ended");
      this.restore(index);
    } else if (vote.reason === "stale" && this.of(index) === "ended") {
      // A top-up (K4) meets the value itself, or a larger fence: only an extension can tell.
      this.#set(index, "unsure");
    } else if (vote.reason === "unadmitted" || vote.reason === "quarantined") {
      // The node's memory may be gone: the node counts again only after another answer that it holds the value (E1, E2).
      if (this.of(index) === "holds") this.#set(index, "unsure");
    }
    // All other refusals changed nothing on the node.
  }

  /** An inspection found the value on the node. */
  hold(index: number): void {
    this.#set(index, "holds");
  }

  /** The node has executed our release, or handed the lock over. */
  clear(index: number): void {
    this.#set(index, "absent");
  }

  /** The node was asked and did not answer: a node that holds the value still does, any other may hold it. */
  doubt(index: number): void {
    if (this.of(index) !== "holds") this.#set(index, "unsure");
  }

  #set(index: number, standing: Standing): void {
    assert(index >= 0 && index < this.#nodes.length, "no node has this index");
    if (this.#nodes[index] === standing) return;
    const isUniform = this.#nodes.every((each, at) => at === index || each === standing);
    this.#nodes = isUniform
      ? alike(standing, this.#nodes.length)
      : this.#nodes.map((each, at) => (at === index ? standing : each));
  }
}

/** By the standing, then by the number of nodes. */
const uniform: Partial<Record<Standing, (readonly Standing[])[]>> = {};

function alike(standing: Standing, nodes: number): readonly Standing[] {
  return ((uniform[standing] ??= [])[nodes] ??= Array<Standing>(nodes).fill(standing));
}
