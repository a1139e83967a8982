/**
 * Assertions.
 * Kernel: one holder and rising fences depend on this file, since the kernel checks its input with it.
 */

/** Stays on in production: a broken invariant must end in an error, not in a wrong lock. Pass a constant, which costs nothing to build. */
export function assert(condition: boolean, what: string): asserts condition {
  if (!condition) throw new Error(`bug: ${what}`);
}
