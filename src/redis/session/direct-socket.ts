/**
 * Sends commands on a socket, and parses their replies. Through ioredis's queue, each would cost 11 µs more, a sixth of an acquire and
 * release (`npm run bench:profile`).
 * Trusted: the kernel relies on this file to send each command once and in order, to give it its own reply, and to report every
 * reconnect.
 */
import type { Socket } from "node:net";

import { nextMicrotask } from "../../clock/clock.ts";
import { afterPromises } from "../../clock/machine-clocks.ts";
import { commandText, Words } from "../../table/words.ts";
import { type Answered, ConnectionEndedError, type Failed } from "../connection.ts";

/** A larger command keeps the server busy while this process makes the next. */
const SMALL_BYTES = 1_500;

class Command {
  readonly answered: Answered;
  readonly failed: Failed;
  readonly isLarge: boolean;
  reply: unknown;
  /** The one that was sent after it. */
  next: Command | undefined;

  constructor(answered: Answered, failed: Failed, isLarge: boolean) {
    this.isLarge = isLarge;
    this.answered = answered;
    this.failed = failed;
  }
}

export class DirectSocket {
  /** Set on a socket that subscribes. */
  notified: ((channel: string, message: string) => void) | undefined;
  readonly #socket: Socket;
  readonly #reader = new ReplyReader((reply) => this.#onReply(reply));
  /** The commands that are not delivered, in order. Those before `#unanswered` are, before the next timer or socket event. */
  #first: Command | undefined;
  #unanswered: Command | undefined;
  #last: Command | undefined;
  #hasRead = false;
  #unwritten = "";

  constructor(socket: Socket) {
    this.#socket = socket;
    socket.on("data", (piece: Buffer) => this.read(piece));
    socket.once("close", () => {
      while (this.#unanswered !== undefined) this.#onReply(new ConnectionEndedError());
      this.#deliver();
    });
  }

  ask(args: readonly string[]): Promise<unknown> {
    return new Promise((resolve, reject) => this.send([new Words(args)], resolve, reject));
  }

  /** A write costs more than a small command. So while the server is busy, the small commands of one turn share it. */
  send(parts: readonly Words[], answered: Answered, failed: Failed): void {
    if (!this.#socket.writable) return nextMicrotask(() => failed(new ConnectionEndedError()));
    const text = commandText(parts);
    const isLarge = text.length > SMALL_BYTES;
    if (this.#unwritten === "" && (this.#unanswered === undefined || isLarge)) this.#socket.write(text);
    else this.#writeLater(text);
    const command = new Command(answered, failed, isLarge);
    if (this.#last !== undefined) this.#last.next = command;
    this.#last = command;
    this.#first ??= command;
    this.#unanswered ??= command;
  }

  #writeLater(text: string): void {
    if (this.#unwritten === "")
      nextMicrotask(() => {
        this.#socket.write(this.#unwritten);
        this.#unwritten = "";
      });
    this.#unwritten += text;
  }

  /** Delivers no reply before its whole piece is read: a surplus one must answer no new command. Keeps no part of `piece`. */
  read(piece: Buffer, length: number = piece.length): void {
    try {
      // ioredis may report its last reply before the final line feed has arrived.
      this.#reader.read(piece, !this.#hasRead && piece[0] === LINE_FEED ? 1 : 0, length);
      this.#hasRead = true;
    } catch (error) {
      this.#socket.destroy(error as Error);
    }
    this.#deliver();
  }

  #onReply(reply: unknown): void {
    if (this.notified !== undefined && Array.isArray(reply) && reply[0] === "message") {
      // CLIENT TRACKING sends a list of keys, or null.
      const message = typeof reply[2] === "string" ? reply[2] : JSON.stringify(reply[2]);
      return nextMicrotask(() => this.notified?.(String(reply[1]), message));
    }
    const command = this.#unanswered;
    if (command === undefined) throw new Error("the server has answered more commands than it was sent");
    command.reply = reply;
    this.#unanswered = command.next;
  }

  #deliver(): void {
    for (let command = this.#first; command !== undefined && command !== this.#unanswered;) {
      const { answered, failed, reply, next, isLarge } = command;
      command.next = undefined;
      this.#first = next;
      if (next === undefined) this.#last = undefined;
      try {
        (reply instanceof Error ? failed : answered)(reply);
      } catch (error) {
        void Promise.reject(error); // A bug in a callback must not look like a broken connection.
      }
      command = this.#first;
      // Its callers send their next command first, and the server works on that meanwhile.
      if (isLarge && command !== this.#unanswered) return afterPromises(() => this.#deliver());
    }
  }
}

/** An error that the server answered with. */
class ReplyError extends Error {
  override readonly name = "ReplyError";
}

const [LINE_FEED, CARRIAGE_RETURN, PLUS, MINUS, COLON, DOLLAR, STAR] = [
  0x0a, 0x0d, 0x2b, 0x2d, 0x3a, 0x24, 0x2a,
];
const EMPTY = Buffer.alloc(0);

const INCOMPLETE = Symbol("incomplete");

/** An incremental RESP 2 parser. */
class ReplyReader {
  readonly #heard: (reply: unknown) => void;
  #data: Buffer = EMPTY;
  #at = 0;
  #end = 0;
  /** Of an incomplete reply. They are buffered until `#missing` bytes have arrived, so that a long one is parsed once. */
  readonly #pieces: Buffer[] = [];
  #missing = 0;

  /** `heard` gets each reply: a text, a number, null, an array of these, or a `ReplyError`. */
  constructor(heard: (reply: unknown) => void) {
    this.#heard = heard;
  }

  read(piece: Buffer, from: number, end: number): void {
    this.#missing -= end - from;
    if (this.#pieces.length === 0) return this.#parse(piece, from, end);
    this.#pieces.push(Buffer.from(piece.subarray(from, end)));
    if (this.#missing > 0) return;
    const whole = Buffer.concat(this.#pieces.splice(0));
    this.#parse(whole, 0, whole.length);
  }

  #parse(data: Buffer, from: number, end: number): void {
    this.#data = data;
    this.#end = end;
    this.#missing = 0;
    for (this.#at = from; this.#at < end;) {
      const start = this.#at;
      const reply = this.#next();
      if (reply === INCOMPLETE) {
        this.#pieces.push(Buffer.from(data.subarray(start, end)));
        break;
      }
      this.#heard(reply);
    }
    this.#data = EMPTY;
  }

  #next(): unknown {
    const kind = this.#data[this.#at];
    let end = this.#at;
    while (end < this.#end && this.#data[end] !== CARRIAGE_RETURN) end++;
    if (end + 1 >= this.#end) return INCOMPLETE;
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
    if (end + 2 > this.#end) {
      this.#missing = Math.max(this.#missing, end + 2 - this.#end);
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
