// What `npm run release:check` runs: by name, an npm script and its arguments. Fastest first, so that failures show early.

/** 10,000 seeds, in parts that are cheap to repeat after a stop. */
const [SIM_PARTS, SIM_SEEDS] = [5, 2_000];

/** @typedef {(seed: string) => readonly string[]} Check */

/** @type {(...scripts: string[]) => Record<string, Check>} */
const plain = (...scripts) => Object.fromEntries(scripts.map((script) => [script, () => [script]]));

/** @type {(part: number) => [string, Check]} */
const simulation = (part) => [
  `sim-${part + 1}`,
  (seed) => [
    "sim",
    "--seeds",
    String(SIM_SEEDS),
    "--from",
    String((Number(seed) * SIM_PARTS + part) * SIM_SEEDS),
  ],
];

/** @type {Readonly<Record<string, Check>>} */
export const CHECKS = {
  ...plain("proofs", "check", "docs", "model", "spec", "mutants:kernel"),
  // Another test may find a bug this time. Recording that would change the files, and start all checks over.
  mutants: () => ["mutants", "--dry-run"],
  ...plain("mutants:random"),
  chaos: (seed) => ["chaos", "--seed", seed],
  operations: (seed) => ["chaos", "--operations", "--seed", seed],
  ...plain("test:all", "test:released", "test:docker", "test:kubernetes", "projects", "matrix"),
  ...Object.fromEntries(Array.from({ length: SIM_PARTS }, (_, part) => simulation(part))),
  ...plain("soak"),
};
