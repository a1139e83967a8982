/**
 * A model of the fence rule (N4–N9, R1, R2, J1–J4, J6), with nodes that decide by the transition table of a real one. It trusts
 * no clock: any lock may vanish at any time, and proposals are inputs. Attempts start independently, so four attempts cover two
 * clients with two each.
 *
 * The network needs no state: any message may be delayed, duplicated or lost. A client may count its grants at any time,
 * and may give up despite a quorum.
 */
import { at, copy, type Field, read, write } from "./bit-fields.ts";
import type { Model, State, Take } from "./explore.ts";
import { columnOf, type MakeNode, type NodeTable, tabulate } from "./node-table.ts";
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

const MOST_ATTEMPTS = 8;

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

  steps(state: State, take: Take): void {
    for (let attempt = 0; attempt < this.#proposals.length; attempt++) {
      const is = this.#status(state, attempt);
      if (is === UNSTARTED) this.#start(state, attempt, take);
      if (is === TRYING || is === TOO_LATE) this.#win(state, attempt, take);
      if (is === TRYING || is === TOO_LATE || is === WON) this.#end(state, attempt, take);
      if (is !== UNSTARTED) this.#acquire(state, attempt, take);
      if (is === WON || is === ENDED_WON) this.#share(state, attempt, take);
      if (is === ENDED || is === ENDED_WON) this.#release(state, attempt, take);
    }
    this.#expire(state, take);
  }

  /** S2 compares with the leases won before the start. */
  #start(state: State, attempt: number, take: Take): void {
    const mine = at(this.#proposals, attempt);
    const isTooLate = this.#hasWonBeside(state, attempt, (proposal) => proposal >= mine);
    take(this.#decided(state, attempt, isTooLate ? TOO_LATE : TRYING), code(START, attempt));
  }

  #win(state: State, attempt: number, take: Take): void {
    if (this.#grants(state, attempt) < this.#quorum) return;
    const broken = this.#brokenBy(state, attempt);
    take(this.#decided(state, attempt, WON), code(WIN, attempt), broken);
  }

  #brokenBy(state: State, attempt: number): string | undefined {
    const mine = at(this.#proposals, attempt);
    if (this.#hasWonBeside(state, attempt, (proposal) => proposal === mine)) return "S3";
    return this.#status(state, attempt) === TOO_LATE ? "S2" : undefined;
  }

  /** From here on the attempt's release may arrive, and its grants no longer count. */
  #end(state: State, attempt: number, take: Take): void {
    const end = this.#status(state, attempt) === WON ? ENDED_WON : ENDED;
    take(this.#decided(state, attempt, end), code(END, attempt));
  }

  #acquire(state: State, attempt: number, take: Take): void {
    const is = this.#status(state, attempt);
    const counts = is === TRYING || is === TOO_LATE;
    const column = columnOf("acquire", attempt);
    for (let node = 0; node < this.nodes; node++) {
      const isGranted = at(at(this.#table.granted, read(at(state, node), ROW)), column);
      this.#arrive(state, node, column);
      if (counts && isGranted) this.#note(node, at(granted, attempt));
      take(this.#next, code(ACQUIRE, attempt, node), this.#leftover(node, attempt));
    }
  }

  #release(state: State, attempt: number, take: Take): void {
    for (let node = 0; node < this.nodes; node++) {
      this.#arrive(state, node, columnOf("release", attempt));
      this.#note(node, at(released, attempt));
      take(this.#next, code(RELEASE, attempt, node), this.#leftover(node, attempt));
    }
  }

  #share(state: State, attempt: number, take: Take): void {
    if (this.#manners[attempt] !== "downgrades") return;
    for (let node = 0; node < this.nodes; node++) {
      this.#arrive(state, node, columnOf("share", attempt));
      take(this.#next, code(SHARE, attempt, node), this.#leftover(node, attempt));
    }
  }

  #expire(state: State, take: Take): void {
    for (let node = 0; node < this.nodes; node++) {
      for (const attempt of this.#holders(at(state, node))) {
        this.#arrive(state, node, columnOf("expiry", attempt));
        take(this.#next, code(EXPIRE, attempt, node));
      }
    }
  }

  #arrive(state: State, node: number, column: number): void {
    const word = at(state, node);
    copy(state, this.#next);
    this.#next[node] = write(word, ROW, at(at(this.#table.next, read(word, ROW)), column));
  }

  #note(node: number, field: Field): void {
    this.#next[node] = write(at(this.#next, node), field, 1);
  }

  #leftover(node: number, attempt: number): string | undefined {
    const word = at(this.#next, node);
    return this.#holders(word).includes(attempt) && read(word, at(released, attempt)) === 1
      ? "S9"
      : undefined;
  }

  #holders(word: number): readonly number[] {
    return at(this.#table.memories, read(word, ROW)).holders;
  }

  #status(state: State, attempt: number): number {
    return read(at(state, this.nodes), at(status, attempt));
  }

  /** Clears the attempt's grants, which merges states that differ only in them. */
  #decided(state: State, attempt: number, to: number): State {
    copy(state, this.#next);
    this.#next[this.nodes] = write(at(state, this.nodes), at(status, attempt), to);
    for (let node = 0; node < this.nodes; node++) {
      this.#next[node] = write(at(state, node), at(granted, attempt), 0);
    }
    return this.#next;
  }

  #grants(state: State, attempt: number): number {
    let count = 0;
    for (let node = 0; node < this.nodes; node++) count += read(at(state, node), at(granted, attempt));
    return count;
  }

  /** Whether a conflicting lease was won. Readers ignore the fences of other readers (J2). */
  #hasWonBeside(state: State, attempt: number, isIt: (proposal: number) => boolean): boolean {
    const isReader = (each: number) => this.#manners[each] === "reads";
    return this.#proposals.some((proposal, other) => {
      const is = this.#status(state, other);
      if (isReader(attempt) && isReader(other)) return false;
      return (is === WON || is === ENDED_WON) && isIt(proposal);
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

function code(kind: number, attempt: number, node = 0): number {
  return (kind << 8) | (attempt << 4) | node;
}

function letter(attempt: number): string {
  return String.fromCharCode(65 + attempt);
}

function eachAttempt(field: (attempt: number) => Field): Field[] {
  return Array.from({ length: MOST_ATTEMPTS }, (_, attempt) => field(attempt));
}
