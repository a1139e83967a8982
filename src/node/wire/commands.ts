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
  // Lengths are in bytes, so any other text is first spelled with one character for each byte.
  const isAscii = Buffer.byteLength(text) === text.length;
  const bytes = isAscii ? text : Buffer.from(text).toString("latin1");
  const args: string[] = [];
  for (let at = 0; at < bytes.length;) {
    const from = bytes.indexOf("\n", at) + 1;
    const to = from + Number(bytes.slice(at + 1, from));
    args.push(bytes.slice(from, to));
    at = to + 2;
  }
  return isAscii ? args : args.map((arg) => Buffer.from(arg, "latin1").toString());
}

/** A call blocks its server for a few µs per lock; larger calls would delay other clients. */
export const LOCKS_PER_CALL_MAX = 64;
