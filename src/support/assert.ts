/**
 * Assertions.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, since the kernel checks its input with it
 * (spec/audit.md).
 */

/** Stays on in production: a broken invariant must end in an error, not in a wrong lock. Pass a constant, which costs nothing to build. */
export function assert(condition: boolean, what: string): asserts condition {
  if (!condition) throw new Error(`bug: ${what}`);
}
