/**
 * A node's transition table. An exploration needs about 10^8 decisions, but a node with one key has only dozens of states. Each
 * cell is computed once, by running the real node.
 */
export type Message =
  | { readonly kind: "acquire" | "release"; readonly attempt: number }
  /** A downgrade (J6). */
  | { readonly kind: "share"; readonly attempt: number }
  /** Not a real message: the attempt's lock expires on this node, possibly early. */
  | { readonly kind: "expiry"; readonly attempt: number };

/** A node with one key. */
interface ModelNode {
  /** True for a granted acquire. */
  receive(message: Message): boolean;
  memory(): NodeMemory;
}

interface NodeMemory {
  /** The attempts whose lock the node has: one, or readers. */
  readonly holders: readonly number[];
  /** The largest proposal it accepted; 0 before the first. */
  readonly fence: number;
  /** Any other state that affects later replies. */
  readonly rest?: string;
}

/** Makes an empty node; attempt `a` will propose `proposals[a]`, a small positive number. */
export type MakeNode = (proposals: readonly number[]) => ModelNode;

/** Rows are states, starting with the empty one; columns are messages. */
export interface NodeTable {
  readonly next: readonly number[][];
  readonly granted: readonly boolean[][];
  readonly memories: readonly NodeMemory[];
}

const KINDS = ["acquire", "release", "expiry", "share"] as const;

export function columnIndex(kind: Message["kind"], attempt: number): number {
  return KINDS.length * attempt + KINDS.indexOf(kind);
}

/** Every state that any sequence of these attempts' messages and expiries can reach. */
export function tabulate(make: MakeNode, proposals: readonly number[]): NodeTable {
  const messages = messagesByColumn(proposals.length);
  const rows = new Rows();
  rows.numberOf(make(proposals).memory(), []);
  const next: number[][] = [];
  const granted: boolean[][] = [];
  for (const path of rows.paths) {
    const cells = messages.map((message) => {
      const node = make(proposals);
      for (const each of path) node.receive(each);
      return { isGranted: node.receive(message), row: rows.numberOf(node.memory(), [...path, message]) };
    });
    next.push(cells.map(({ row }) => row));
    granted.push(cells.map(({ isGranted }) => isGranted));
  }
  return { next, granted, memories: rows.memories };
}

export function messagesByColumn(attempts: number): Message[] {
  return Array.from({ length: attempts }, (_, attempt) => KINDS.map((kind) => ({ kind, attempt }))).flat();
}

/** The states found so far, each with the first sequence of messages that reached it. */
class Rows {
  readonly memories: NodeMemory[] = [];
  readonly paths: Message[][] = [];
  readonly #numbers = new Map<string, number>();

  numberOf(memory: NodeMemory, path: Message[]): number {
    const text = JSON.stringify(memory);
    const known = this.#numbers.get(text);
    if (known !== undefined) return known;
    this.#numbers.set(text, this.memories.length);
    this.paths.push(path);
    return this.memories.push(memory) - 1;
  }
}
