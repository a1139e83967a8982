/**
 * Sends commands on the socket of a logged-in ioredis client, bypassing its queue. This saves 11 µs a command, a sixth of an
 * acquire and release (`npm run bench:profile`). The client still reports the socket's errors.
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect (spec/audit.md).
 */
import type { Socket } from "node:net";

import { nextMicrotask } from "../../clock/clock.ts";
import { Fifo } from "../../clock/fifo.ts";
import { afterMicrotasks } from "../../clock/machine-clocks.ts";
import { type Answered, ConnectionEndedError, type Failed, PLAINLY, type Sending } from "../connection.ts";

/**
 * With up to this many open commands, a reply's caller may send its next command before the following reply is delivered, so that
 * client and server work at the same time: 1.2 to 1.5 times the throughput with two to five locks at once (`npm run bench`).
 * With more, replies are delivered together, so that small script calls merge again. So are those of a quorum's server: its late reply
 * often arrives with the next one, which a caller is waiting for.
 */
const STAGGERED_COMMANDS_MAX = 3;

export class DirectSocket {
  readonly #socket: Socket;
  /** The callbacks of the open commands, two for each. */
  readonly #open = new Fifo<Answered | Failed>();
  /** The calls of callbacks whose replies have been read. All are made before the next timer or socket event. */
  readonly #due: (() => void)[] = [];
  #isDeliveryPlanned = false;
  #staggeredMax = 0;
  #unwritten = "";
  /** Set on a socket that subscribes. */
  notified: ((channel: string, message: string) => void) | undefined;

  /** The client must have no open command. */
  constructor(socket: Socket) {
    this.#socket = socket;
    const reader = new ReplyReader((reply) => this.#due.push(this.#deliveryOf(reply)));
    const clients = socket.listeners("data");
    let isFirst = true;
    socket.on("data", (piece: Buffer) => {
      try {
        // ioredis may report its last reply before the final line feed has arrived.
        reader.read(isFirst && piece[0] === LINE_FEED ? piece.subarray(1) : piece);
        isFirst = false;
      } catch (error) {
        socket.destroy(error as Error);
      }
      if (!this.#isDeliveryPlanned) this.#deliver();
    });
    for (const listener of clients) socket.removeListener("data", listener as () => void);
    socket.once("close", () => {
      while (this.#open.size > 0) this.#due.push(this.#deliveryOf(new ConnectionEndedError()));
      this.#deliver(Infinity);
    });
  }

  /** `mayWait`: shares one write with the later commands of this turn, which costs more than a small command. */
  send(command: string, answered: Answered, failed: Failed, { mayWait, isOnly }: Sending = PLAINLY): void {
    if (!this.#socket.writable) return nextMicrotask(() => failed(new ConnectionEndedError()));
    this.#staggeredMax = isOnly ? STAGGERED_COMMANDS_MAX : 0;
    this.#open.push(answered);
    this.#open.push(failed);
    if (this.#unwritten === "") {
      if (!mayWait) return void this.#socket.write(command);
      nextMicrotask(this.#write);
    }
    this.#unwritten += command;
  }

  readonly #write = (): void => {
    this.#socket.write(this.#unwritten);
    this.#unwritten = "";
  };

  #deliveryOf(reply: unknown): () => void {
    if (this.notified !== undefined && Array.isArray(reply) && reply[0] === "message") {
      // CLIENT TRACKING sends a list of keys, or null.
      const message = typeof reply[2] === "string" ? reply[2] : JSON.stringify(reply[2]);
      return () => this.notified?.(String(reply[1]), message);
    }
    if (this.#open.size === 0) throw new Error("the server has answered more commands than it was sent");
    const [answered, failed] = [this.#open.shift(), this.#open.shift()];
    return () => (reply instanceof Error ? failed : answered)?.(reply);
  }

  #deliver(count = this.#due.length + this.#open.size / 2 > this.#staggeredMax ? Infinity : 1): void {
    for (const delivery of this.#due.splice(0, count)) {
      try {
        delivery();
      } catch (error) {
        void Promise.reject(error); // A bug in a callback must not look like a broken connection.
      }
    }
    if (this.#due.length === 0) return;
    this.#isDeliveryPlanned = true;
    afterMicrotasks(this.#deliverNext);
  }

  readonly #deliverNext = (): void => {
    this.#isDeliveryPlanned = false;
    this.#deliver();
  };
}

/** An error that the server answered with. */
export class ReplyError extends Error {
  override readonly name = "ReplyError";
}

const [LINE_FEED, CARRIAGE_RETURN, PLUS, MINUS, COLON, DOLLAR, STAR] = [
  0x0a, 0x0d, 0x2b, 0x2d, 0x3a, 0x24, 0x2a,
];
const EMPTY = Buffer.alloc(0);

const INCOMPLETE = Symbol("incomplete");

/** An incremental RESP 2 parser. */
export class ReplyReader {
  readonly #heard: (reply: unknown) => void;
  #data: Buffer = EMPTY;
  #at = 0;
  /** Buffered until `#missing` bytes have arrived, so that a long reply is parsed once. */
  #pieces: Buffer[] = [];
  #missing = 0;

  /** `heard` gets each reply: a text, a number, null, an array of these, or a `ReplyError`. */
  constructor(heard: (reply: unknown) => void) {
    this.#heard = heard;
  }

  read(piece: Buffer): void {
    this.#missing -= piece.length;
    if (this.#pieces.length > 0 || this.#data.length > 0) {
      this.#pieces.push(piece);
      if (this.#missing > 0) return;
      this.#data = Buffer.concat([this.#data, ...this.#pieces]);
      this.#pieces = [];
    } else this.#data = piece;
    this.#missing = 0;
    this.#at = 0;
    while (this.#at < this.#data.length) {
      const from = this.#at;
      const reply = this.#next();
      if (reply === INCOMPLETE) {
        this.#data = this.#data.subarray(from);
        return;
      }
      this.#heard(reply);
    }
    this.#data = EMPTY;
  }

  #next(): unknown {
    const kind = this.#data[this.#at];
    const end = this.#data.indexOf(CARRIAGE_RETURN, this.#at);
    if (end < 0 || end + 1 >= this.#data.length) return INCOMPLETE;
    const from = this.#at + 1;
    this.#at = end + 2;
    switch (kind) {
      case DOLLAR:
        return this.#text(this.#number(from, end));
      case COLON:
        return this.#number(from, end);
      case STAR:
        return this.#list(this.#number(from, end));
      case PLUS:
        return this.#data.toString("utf8", from, end);
      case MINUS:
        return new ReplyError(this.#data.toString("utf8", from, end));
      default:
        throw new Error(`the server does not speak RESP 2: a reply begins with byte ${String(kind)}`);
    }
  }

  #number(from: number, end: number): number {
    const isNegative = this.#data[from] === MINUS;
    let number = 0;
    for (let at = isNegative ? from + 1 : from; at < end; at++)
      number = 10 * number + ((this.#data[at] ?? 0) - 0x30);
    return isNegative ? -number : number;
  }

  #text(length: number): unknown {
    if (length < 0) return null;
    const from = this.#at;
    const end = from + length;
    if (end + 2 > this.#data.length) {
      this.#missing = Math.max(this.#missing, end + 2 - this.#data.length);
      return INCOMPLETE;
    }
    this.#at = end + 2;
    return this.#data.toString("utf8", from, end);
  }

  #list(length: number): unknown {
    if (length < 0) return null;
    const items: unknown[] = [];
    for (let i = 0; i < length; i++) {
      const item = this.#next();
      if (item === INCOMPLETE) return INCOMPLETE;
      items.push(item);
    }
    return items;
  }
}
