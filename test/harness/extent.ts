/** Scales seeds and repetitions: `npm test` runs enough to cover every promise, `npm run test:all` runs all. */
export const isWhole = process.env["HOLDFAST_TESTS"] === "all";

export function extent<T>(quick: T, whole: T): T {
  return isWhole ? whole : quick;
}
