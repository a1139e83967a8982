/** `npm run test:all` runs every test, with more seeds and cases. */
export const isWhole = process.env["HOLDFAST_TESTS"] === "all";

/** Chooses the size of a test. */
export function extent<T>(quick: T, whole: T): T {
  return isWhole ? whole : quick;
}
