/**
 * Arguments as RESP text. A request to five nodes is encoded once, and a batch is the concatenation of its requests.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */

export interface Wire {
  /** Number of arguments. */
  readonly count: number;
  readonly text: string;
}

const HEADS = Array.from({ length: 256 }, (_, bytes) => `$${bytes}\r\n`);

/** For a text whose length in bytes is known: counting would make V8 flatten it. */
export function sized(text: string, bytes: number): string {
  return `${HEADS[bytes] ?? `$${bytes}\r\n`}${text}\r\n`;
}

export function bulk(argument: string | number): string {
  if (typeof argument === "string") return sized(argument, Buffer.byteLength(argument));
  // Lua reads "nan" as a number that fails every comparison: a proposal of NaN would be granted.
  if (!Number.isFinite(argument)) throw new Error(`bug: the argument ${argument} is not a finite number`);
  const digits = String(argument);
  return sized(digits, digits.length);
}

export function wireOf(args: readonly (string | number)[]): Wire {
  return { count: args.length, text: args.map(bulk).join("") };
}
