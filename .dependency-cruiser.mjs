// Which file of src/ may import which. `npm run lint` checks it; .oxlintrc.json says which packages may be imported where.

import { kernelFiles } from "./scripts/kernel.mjs";

/** @import { IConfiguration, IForbiddenRuleType } from "dependency-cruiser" */

/** Lowest first, as in the table of CONTRIBUTING.md. A module is a folder or a single file. */
const LAYERS = [
  ["assert.ts", "callbacks.ts", "cause.ts", "text.ts", "variables.ts"],
  ["errors.ts", "warn-once.ts"],
  ["clock/", "events.ts", "call-forms.ts"],
  ["node/", "observe/"],
  ["mandate/"],
  ["protocol/", "redis/"],
  ["quorum/", "single/", "fleet/", "lease/"],
  ["options/", "cluster/"],
  ["acquire/"],
  ["locker/"],
  ["index.ts", "clients/", "plugins/", "redlock/", "testing/", "usage.ts"],
  ["lab/"],
  ["cli/"],
];
const LAB_LAYERS = [["history/", "make-folder.ts"], ["sim/"], ["chaos/"], ["demo/"]];

const KERNEL = patterns("src/", kernelFiles());

/** @type {IConfiguration} */
export default {
  forbidden: [
    ...layerRules("src/", LAYERS),
    ...layerRules("src/lab/", LAB_LAYERS),
    {
      name: "kernel",
      comment: "The kernel imports only itself. Each of its files says so in its header.",
      severity: "error",
      from: { path: KERNEL },
      to: { dependencyTypes: ["local"], pathNot: KERNEL },
    },
    {
      name: "outside-src",
      comment: "Files in src/ never import from elsewhere in the repository.",
      severity: "error",
      from: { path: "^src/" },
      to: { dependencyTypes: ["local"], pathNot: "^src/" },
    },
    {
      name: "unresolved",
      comment: "The imported file does not exist, so no other rule could check it.",
      severity: "error",
      from: {},
      to: { path: "^\\.", couldNotResolve: true },
    },
  ],
  options: {
    // Imports of types count too.
    tsPreCompilationDeps: true,
    doNotFollow: { path: "^(?!src/)" },
  },
};

/**
 * A module may import itself and the modules of lower layers.
 *
 * @param {string} folder
 * @param {string[][]} layers
 * @returns {IForbiddenRuleType[]}
 */
function layerRules(folder, layers) {
  /** @type {IForbiddenRuleType[]} */
  const rules = layers.flatMap((modules, level) =>
    modules.map((module) => ({
      name: "layers",
      comment: "A module imports only from lower layers. They are listed in .dependency-cruiser.mjs.",
      severity: "error",
      from: { path: patterns(folder, [module]) },
      to: { path: `^${folder}`, pathNot: patterns(folder, [module, ...layers.slice(0, level).flat()]) },
    })),
  );
  return [
    ...rules,
    {
      name: "no-layer",
      comment: "Add this module to a layer, in .dependency-cruiser.mjs and in CONTRIBUTING.md.",
      severity: "error",
      from: { path: `^${folder}`, pathNot: patterns(folder, layers.flat()) },
      to: {},
    },
  ];
}

/**
 * @param {string} folder
 * @param {string[]} paths files, or folders with a final slash
 */
function patterns(folder, paths) {
  return paths.map((path) => `^${folder}${path.replaceAll(".", "\\.")}${path.endsWith("/") ? "" : "$"}`);
}
