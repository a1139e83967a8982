/** One direction of a proxied connection. Bytes stay in order, and are delayed or split by the current rules. */
import { Prng } from "../../sim/prng.ts";

const JITTER = new Prng("jitter");
/** Each piece takes an event-loop turn; thousands would exceed the connect timeout on a busy machine. */
const MOST_PIECES = 50;
/** Timers round up to whole milliseconds, so shorter delays than this are polled. */
const POLLED_MS = 3;

/** The rules of one direction, shared by all connections of a proxy and changed while they run. */
export interface LaneRules {
  delayMs: number;
  jitterMs: number;
  /** All bytes are held back. */
  holding: boolean;
  /** Incoming bytes disappear. */
  dropping: boolean;
  /** The size of a piece, raised if needed to stay within `MOST_PIECES`. */
  chunkBytes: number;
}

export function harmlessRules(): LaneRules {
  return { delayMs: 0, jitterMs: 0, holding: false, dropping: false, chunkBytes: Infinity };
}

/** The end of a stream queues behind its bytes: "end" is the orderly end, "gone" any other. */
export type Parcel = Buffer | "end" | "gone";

export class Lane {
  /** Set once bytes were dropped, which corrupts the stream. */
  broken = false;
  readonly #rules: LaneRules;
  readonly #deliver: (parcel: Parcel) => void;
  readonly #queue: { readonly due: number; readonly parcel: Parcel }[] = [];
  #lastDue = 0;
  #timer: NodeJS.Timeout | undefined;
  #turn: NodeJS.Immediate | undefined;

  constructor(rules: LaneRules, deliver: (parcel: Parcel) => void) {
    this.#rules = rules;
    this.#deliver = deliver;
  }

  put(parcel: Parcel): void {
    const { dropping, delayMs, jitterMs } = this.#rules;
    if (dropping) {
      this.broken = true;
      return;
    }
    // TCP preserves order whatever the delay.
    const due = Math.max(this.#lastDue, performance.now() + delayMs + JITTER.next() * jitterMs);
    this.#lastDue = due;
    for (const piece of pieces(parcel, this.#rules.chunkBytes)) this.#queue.push({ due, parcel: piece });
    this.run();
  }

  /** Delivers the bytes that are due. */
  run(): void {
    this.#unschedule();
    for (let head = this.#queue[0]; head !== undefined && !this.#rules.holding; head = this.#queue[0]) {
      const waitMs = head.due - performance.now();
      if (waitMs > 0) {
        if (this.#rules.delayMs + this.#rules.jitterMs < POLLED_MS && waitMs < POLLED_MS)
          this.#turn = setImmediate(() => this.run());
        else this.#timer = setTimeout(() => this.run(), waitMs);
        return;
      }
      this.#queue.shift();
      this.#deliver(head.parcel);
      if (this.#rules.chunkBytes === Infinity) continue;
      // Pieces that are written in the same turn would leave in one segment.
      this.#turn = setImmediate(() => this.run());
      return;
    }
  }

  /** Delivers all queued bytes, due or not. */
  flush(): void {
    this.#unschedule();
    this.#lastDue = 0;
    for (const { parcel } of this.#queue.splice(0)) this.#deliver(parcel);
  }

  clear(): void {
    this.#unschedule();
    this.#queue.length = 0;
  }

  #unschedule(): void {
    clearTimeout(this.#timer);
    clearImmediate(this.#turn);
  }
}

function pieces(parcel: Parcel, size: number): Parcel[] {
  if (typeof parcel === "string" || parcel.length <= size) return [parcel];
  const step = Math.max(size, Math.ceil(parcel.length / MOST_PIECES));
  const count = Math.ceil(parcel.length / step);
  return Array.from({ length: count }, (_, index) => parcel.subarray(index * step, (index + 1) * step));
}
