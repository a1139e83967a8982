/** Stays on in production: a broken invariant must end in an error, not in a wrong lock. Pass a constant, which costs nothing to build. */
export function assert(condition: boolean, what: string): asserts condition {
  if (!condition) throw new Error(`bug: ${what}`);
}
