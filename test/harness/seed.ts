/**
 * The seed of all random tests. It is fixed, so a run tries the same cases on every machine and a failure can be repeated.
 * `HOLDFAST_SEED` chooses another one, as `npm run release:check` does. The summary of a run prints it.
 */
const given = process.env["HOLDFAST_SEED"] || "1";
// fast-check takes 32 bits.
if (!/^\d{1,9}$/.test(given))
  throw new RangeError(`HOLDFAST_SEED must be an integer from 0 to 999999999, got ${JSON.stringify(given)}`);

export const SEED: number = Number(given);
