/**
 * A model of the fence rule (N4–N9, R1, R2, J1–J4, J6), with nodes that decide by the transition table of a real one. It trusts
 * no clock: any lock may vanish at any time, and proposals are inputs. Attempts start independently, so four attempts cover two
 * clients with two each.
 *
 * The network needs no state: any message may be delayed, duplicated or lost. A client may count its grants at any time,
 * and may give up despite a quorum.
 */
import { at, copy, type Field, read, wordAt, write } from "./bit-fields.ts";
import type { Model, State, OnStep } from "./explore.ts";
import { columnIndex, type MakeNode, type NodeTable, tabulate } from "./node-table.ts";
import type { Manner } from "./orders.ts";

export interface Scope {
  readonly nodes: number;
  /** One for each attempt; equal ones are two clients whose clocks agree to the microsecond. */
  readonly proposals: readonly number[];
  /** One for each attempt; by default all are writers. */
  readonly manners?: readonly Manner[];
  readonly node: MakeNode;
}

/** The status of an attempt. TOO_LATE: like TRYING, but a lease with an equal or larger token was won before it started. */
const [UNSTARTED, TRYING, TOO_LATE, WON, ENDED, ENDED_WON] = [0, 1, 2, 3, 4, 5] as const;

const ATTEMPTS_MAX = 8;

// A node's word: its row in the table, which attempts it granted, and whose releases it executed.
const ROW: Field = { shift: 0, bits: 8 };
const granted = eachAttempt((attempt) => ({ shift: 8 + attempt, bits: 1 }));
const released = eachAttempt((attempt) => ({ shift: 16 + attempt, bits: 1 }));

// The last word has the status of each attempt.
const status = eachAttempt((attempt) => ({ shift: 4 * attempt, bits: 4 }));

/** An action's code: its kind, and the attempt and the node it concerns. */
const [START, ACQUIRE, WIN, END, RELEASE, EXPIRE, SHARE] = [0, 1, 2, 3, 4, 5, 6] as const;

export class FenceProtocol implements Model {
  readonly nodes: number;
  readonly initial: State;
  readonly #quorum: number;
  readonly #proposals: readonly number[];
  readonly #manners: readonly Manner[];
  readonly #table: NodeTable;
  /** Reused for every step, to avoid millions of allocations. */
  readonly #next: State;

  constructor({ nodes, proposals, manners = proposals.map(() => "writes"), node }: Scope) {
    this.nodes = nodes;
    this.initial = new Uint32Array(nodes + 1);
    this.#quorum = Math.floor(nodes / 2) + 1;
    this.#proposals = proposals;
    this.#manners = manners;
    this.#table = tabulate(node, proposals);
    this.#next = new Uint32Array(nodes + 1);
  }

  steps(state: State, onStep: OnStep): void {
    for (let attempt = 0; attempt < this.#proposals.length; attempt++) {
      const current = this.#status(state, attempt);
      if (current === UNSTARTED) this.#start(state, attempt, onStep);
      if (current === TRYING || current === TOO_LATE) this.#win(state, attempt, onStep);
      if (current === TRYING || current === TOO_LATE || current === WON) this.#end(state, attempt, onStep);
      if (current !== UNSTARTED) this.#acquire(state, attempt, onStep);
      if (current === WON || current === ENDED_WON) this.#share(state, attempt, onStep);
      if (current === ENDED || current === ENDED_WON) this.#release(state, attempt, onStep);
    }
    this.#expire(state, onStep);
  }

  /** S2 compares with the leases won before the start. */
  #start(state: State, attempt: number, onStep: OnStep): void {
    const mine = at(this.#proposals, attempt);
    const isTooLate = this.#hasConflictingWinner(state, attempt, (proposal) => proposal >= mine);
    onStep(this.#withStatus(state, attempt, isTooLate ? TOO_LATE : TRYING), actionCode(START, attempt));
  }

  #win(state: State, attempt: number, onStep: OnStep): void {
    if (this.#grants(state, attempt) < this.#quorum) return;
    const broken = this.#violation(state, attempt);
    onStep(this.#withStatus(state, attempt, WON), actionCode(WIN, attempt), broken);
  }

  #violation(state: State, attempt: number): string | undefined {
    const mine = at(this.#proposals, attempt);
    if (this.#hasConflictingWinner(state, attempt, (proposal) => proposal === mine)) return "S3";
    return this.#status(state, attempt) === TOO_LATE ? "S2" : undefined;
  }

  /** From here on the attempt's release may arrive, and its grants no longer count. */
  #end(state: State, attempt: number, onStep: OnStep): void {
    const end = this.#status(state, attempt) === WON ? ENDED_WON : ENDED;
    onStep(this.#withStatus(state, attempt, end), actionCode(END, attempt));
  }

  #acquire(state: State, attempt: number, onStep: OnStep): void {
    const current = this.#status(state, attempt);
    const counts = current === TRYING || current === TOO_LATE;
    const column = columnIndex("acquire", attempt);
    for (let node = 0; node < this.nodes; node++) {
      const isGranted = at(at(this.#table.granted, read(wordAt(state, node), ROW)), column);
      this.#deliver(state, node, column);
      if (counts && isGranted) this.#setFlag(node, at(granted, attempt));
      onStep(this.#next, actionCode(ACQUIRE, attempt, node), this.#checkReleased(node, attempt));
    }
  }

  #release(state: State, attempt: number, onStep: OnStep): void {
    for (let node = 0; node < this.nodes; node++) {
      this.#deliver(state, node, columnIndex("release", attempt));
      this.#setFlag(node, at(released, attempt));
      onStep(this.#next, actionCode(RELEASE, attempt, node), this.#checkReleased(node, attempt));
    }
  }

  #share(state: State, attempt: number, onStep: OnStep): void {
    if (this.#manners[attempt] !== "downgrades") return;
    for (let node = 0; node < this.nodes; node++) {
      this.#deliver(state, node, columnIndex("share", attempt));
      onStep(this.#next, actionCode(SHARE, attempt, node), this.#checkReleased(node, attempt));
    }
  }

  #expire(state: State, onStep: OnStep): void {
    for (let node = 0; node < this.nodes; node++) {
      for (const attempt of this.#holders(wordAt(state, node))) {
        this.#deliver(state, node, columnIndex("expiry", attempt));
        onStep(this.#next, actionCode(EXPIRE, attempt, node));
      }
    }
  }

  #deliver(state: State, node: number, column: number): void {
    const word = wordAt(state, node);
    copy(state, this.#next);
    this.#next[node] = write(word, ROW, at(at(this.#table.next, read(word, ROW)), column));
  }

  #setFlag(node: number, field: Field): void {
    this.#next[node] = write(wordAt(this.#next, node), field, 1);
  }

  #checkReleased(node: number, attempt: number): string | undefined {
    const word = wordAt(this.#next, node);
    return this.#holders(word).includes(attempt) && read(word, at(released, attempt)) === 1
      ? "S9"
      : undefined;
  }

  #holders(word: number): readonly number[] {
    return at(this.#table.memories, read(word, ROW)).holders;
  }

  #status(state: State, attempt: number): number {
    return read(wordAt(state, this.nodes), at(status, attempt));
  }

  /** Clears the attempt's grants, which merges states that differ only in them. */
  #withStatus(state: State, attempt: number, to: number): State {
    copy(state, this.#next);
    this.#next[this.nodes] = write(wordAt(state, this.nodes), at(status, attempt), to);
    for (let node = 0; node < this.nodes; node++) {
      this.#next[node] = write(wordAt(state, node), at(granted, attempt), 0);
    }
    return this.#next;
  }

  #grants(state: State, attempt: number): number {
    let count = 0;
    for (let node = 0; node < this.nodes; node++) count += read(wordAt(state, node), at(granted, attempt));
    return count;
  }

  /** Whether a conflicting lease was won. Readers ignore the fences of other readers (J2). */
  #hasConflictingWinner(state: State, attempt: number, predicate: (proposal: number) => boolean): boolean {
    const isReader = (each: number) => this.#manners[each] === "reads";
    return this.#proposals.some((proposal, other) => {
      const current = this.#status(state, other);
      if (isReader(attempt) && isReader(other)) return false;
      return (current === WON || current === ENDED_WON) && predicate(proposal);
    });
  }

  describe(action: number): string {
    const attempt = letter((action >>> 4) & 15);
    const node = `n${(action & 15) + 1}`;
    switch (action >>> 8) {
      case START:
        return `${attempt} starts, proposing ${this.#proposals[(action >>> 4) & 15]}`;
      case ACQUIRE:
        return `${node} gets ${attempt}'s acquire`;
      case WIN:
        return `${attempt} wins with fence ${this.#proposals[(action >>> 4) & 15]}`;
      case END:
        return `${attempt} is over`;
      case RELEASE:
        return `${node} gets ${attempt}'s release`;
      case SHARE:
        return `${node} hears that ${attempt} reads`;
      default:
        return `${attempt}'s lock expires on ${node}`;
    }
  }

  show(state: State): string {
    const nodes = [...state.subarray(0, this.nodes)].map((word) => {
      const { holders, fence } = at(this.#table.memories, read(word, ROW));
      return `${(holders.length === 0 ? "free" : holders.map(letter).join("")).padEnd(4)} ${fence}`;
    });
    return nodes.join(" | ");
  }
}

function actionCode(kind: number, attempt: number, node = 0): number {
  return (kind << 8) | (attempt << 4) | node;
}

function letter(attempt: number): string {
  return String.fromCharCode(65 + attempt);
}

function eachAttempt(field: (attempt: number) => Field): Field[] {
  return Array.from({ length: ATTEMPTS_MAX }, (_, attempt) => field(attempt));
}
