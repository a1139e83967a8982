/** `npm test` and `npm run test:rest` share the tests between them. `npm run test:all` runs them all, with more seeds and cases. */
export const isWhole = process.env["HOLDFAST_TESTS"] === "all";
export const isRest = process.env["HOLDFAST_TESTS"] === "rest";

/** Chooses the size of a test. */
export function extent<T>(quick: T, whole: T): T {
  return isWhole ? whole : quick;
}
