// Compares the outcomes of a release's own tests with the list of intended differences.

/** @typedef {{ file: string, test: string, status: string }} Outcome */
/** @typedef {{ file: string, test: string, reason: string }} Difference */

/**
 * A skipped test shows neither that a difference occurs nor that it doesn't.
 *
 * @param {readonly Outcome[]} outcomes
 * @param {readonly Difference[]} listed
 * @returns {string[]} one line for each problem
 */
export function problemsIn(outcomes, listed) {
  /** @param {Outcome | Difference} each */
  const nameOf = ({ file, test }) => `${file} > ${test}`;
  /** @param {(status: string) => boolean} isWanted */
  const namesOf = (isWanted) => outcomes.filter(({ status }) => isWanted(status)).map(nameOf);
  const failed = namesOf((status) => status !== "passed" && status !== "skipped");
  const notPassed = namesOf((status) => status !== "passed");
  const intended = listed.map(nameOf);
  return [
    ...failed.filter((name) => !intended.includes(name)).map((name) => `differs, and is not listed: ${name}`),
    ...intended
      .filter((name) => !notPassed.includes(name))
      .map((name) => `is listed, but no longer differs: ${name}`),
  ];
}
