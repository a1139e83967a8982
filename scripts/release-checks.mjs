// What `npm run release:check` runs, and what each result depends on. Fastest first, so that failures show early.

/**
 * @typedef {object} Check
 * @property {readonly string[]} run an npm script and its arguments
 * @property {readonly string[]} inputs git pathspecs; inputs.mjs adds what these files import
 * @property {boolean} [isSeeded] whether HOLDFAST_SEED is an input too
 */

const SIM_SEEDS = 1_000;

const BUILD = ["package*.json", "tsconfig*.json", ".npmrc", "scripts/*.mjs", ":!scripts/release-check*"];
const LIBRARY = [...BUILD, "src", "lab", "cli", ":!src/*.md"];
const TESTS = [...LIBRARY, "vitest.config.ts", "test/package.json", "test/harness"];
/** Many tests follow the manual, and run its examples. */
const MANUAL = [
  "README.md",
  "CHANGELOG.md",
  "SECURITY.md",
  "docs",
  "examples",
  "demo",
  "benchmarks",
  "docker-compose.yml",
];

/**
 * @param {string} name a project of vitest.config.ts
 * @param {readonly string[]} inputs
 * @returns {Check}
 */
const project = (name, inputs) => ({ run: ["test:all", "--project", name], inputs, isSeeded: true });

/**
 * @param {string} seed
 * @returns {Readonly<Record<string, Check>>}
 */
export const checksWith = (seed) => ({
  check: { run: ["check"], inputs: ["."] },
  docs: { run: ["docs"], inputs: ["."] },
  contract: project("contract", [...TESTS, ...MANUAL, "test/contract"]),
  tools: project("tools", ["."]),
  docker: { run: ["test:docker"], inputs: [...TESTS, ...MANUAL, "test/contract", "test/integration"] },
  proofs: { run: ["proofs"], inputs: [...TESTS, "spec"] },
  unit: project("unit", ["."]),
  kernel: project("kernel", [...TESTS, "test/kernel"]),
  internals: project("internals", [...TESTS, "test/internals"]),
  scripted: project("scripted", [...TESTS, ...MANUAL, "test/scripted"]),
  releases: project("releases", [...TESTS, "test/releases", "test/stored", "CHANGELOG.md"]),
  search: project("search", [...TESTS, "test/search"]),
  projects: { run: ["projects"], inputs: [...TESTS, "test/projects"] },
  operations: {
    run: ["chaos", "--operations", "--seed", seed, "--concurrency", "4"],
    inputs: [...LIBRARY, "test/chaos/main.ts"],
  },
  kubernetes: { run: ["test:kubernetes"], inputs: [...LIBRARY, "test/kubernetes", "docs/*.yaml"] },
  integration: project("integration", [
    ...TESTS,
    ...MANUAL,
    "test/integration",
    "test/releases/release.json",
  ]),
  chaos: project("chaos", [...TESTS, ...MANUAL, "test/chaos"]),
  soak: { run: ["soak", "--minutes", "10"], inputs: [...LIBRARY, "benchmarks/soak"] },
  mutants: {
    run: ["mutants"],
    inputs: [...TESTS, "test/mutants", "test/kernel", "test/unit", "test/scripted"],
    isSeeded: true,
  },
  matrix: {
    run: ["matrix", "--others"],
    inputs: [
      ...TESTS,
      "test/unit",
      "test/kernel",
      "test/scripted",
      "test/contract",
      "test/integration",
      "test/internals",
      "test/chaos",
    ],
  },
  sim: {
    run: ["sim", "--seeds", String(SIM_SEEDS), "--from", String(Number(seed) * SIM_SEEDS)],
    inputs: [...LIBRARY, "test/sim"],
  },
});
