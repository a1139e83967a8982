/** Scales seeds and repetitions: `npm test` runs enough to cover every promise, and `test:all` runs all. */
export const isWhole = ["all", "rest"].includes(process.env["HOLDFAST_TESTS"] ?? "");

/** Global, because some tests reload their modules. */
const shared = globalThis as { holdfastShortenings?: number };

/**
 * Chooses the size of a test. `test:rest` runs a test with servers again if `npm test` shortened it. A call outside a test
 * shortens the whole file, so use `isWhole` there to choose among cases with different titles.
 */
export function extent<T>(quick: T, whole: T): T {
  if (process.env["HOLDFAST_TEST_EXTENT"] === "quick") return quick;
  if (isWhole) return whole;
  shared.holdfastShortenings = shortenings() + 1;
  return quick;
}

/** How often `extent` has chosen the quick size in this process. */
export function shortenings(): number {
  return shared.holdfastShortenings ?? 0;
}
