/**
 * Turns encoded arguments into what a socket or a client library takes.
 * Kernel: mutual exclusion and growing fences (S1, S2) depend on this file, since it must leave every argument unchanged (spec/audit.md).
 */
import { type Wire, wireOf } from "./wire.ts";

export function commandOf(args: readonly string[]): string {
  return `*${args.length}\r\n${wireOf(args).text}`;
}

/** `call` is encoded already: the number of keys, the keys and the arguments. */
export function evalshaOf(sha: string, call: Wire): string {
  return `*${call.count + 2}\r\n$7\r\nEVALSHA\r\n$40\r\n${sha}\r\n${call.text}`;
}

/** The inverse of `wireOf`, for clients that do their own encoding. */
export function argumentsOf({ text }: Wire): string[] {
  const bytes = Buffer.from(text);
  const args: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const end = bytes.indexOf(CARRIAGE_RETURN, at);
    const length = Number(bytes.toString("latin1", at + 1, end));
    args.push(bytes.toString("utf8", end + 2, end + 2 + length));
    at = end + 2 + length + 2;
  }
  return args;
}

const CARRIAGE_RETURN = 0x0d;

/** A call blocks its server for a few µs per lock; larger calls would delay other clients. */
export const LOCKS_PER_CALL_MAX = 64;
