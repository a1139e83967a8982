// Which file may import which. `npm run lint` checks it; .oxlintrc.json says which packages may be imported where.

import { ENTRIES } from "./scripts/entries.mjs";
import { kernelFiles } from "./scripts/kernel.mjs";
import { SHIPPED, SUITE } from "./scripts/sources.mjs";

/** @import { IConfiguration, IForbiddenRuleType } from "dependency-cruiser" */

/** Lowest first, as in the table of CONTRIBUTING.md. A module is a folder or a single file. */
const LAYERS = [
  ["support/"],
  ["errors.ts"],
  ["clock/", "events.ts", "call-forms.ts"],
  ["node/", "observe/"],
  ["quorum/", "redis/"],
  ["single/", "fleet/", "lease/", "listing/"],
  ["options/", "cluster/"],
  ["acquire/"],
  ["locker/"],
  ["index.ts", "integrations/", "operator/"],
  ["for-cli.ts", "for-lab.ts"],
];
const INTEGRATIONS = [["clients/", "plugins/", "redlock/", "testing/"]];
const LAB_LAYERS = [
  ["usage.ts", "folded.ts", "hide-secrets.ts"],
  ["history/", "make-folder.ts"],
  ["sim/"],
  ["chaos/"],
  ["demo/"],
];

const PUBLIC = patterns(
  "src/",
  Object.values(ENTRIES).map((entry) => `${entry}.ts`),
);
const KERNEL = patterns("src/", kernelFiles());

/** @type {IConfiguration} */
export default {
  forbidden: [
    ...layerRules("src/", LAYERS),
    ...layerRules("src/integrations/", INTEGRATIONS),
    ...layerRules("lab/", LAB_LAYERS),
    {
      name: "kernel",
      comment: "The kernel imports only itself. Each of its files says so in its header.",
      severity: "error",
      from: { path: KERNEL },
      to: { dependencyTypes: ["local"], pathNot: KERNEL },
    },
    ...SHIPPED.map(outsideRule),
    {
      name: "new-core",
      comment: "next/ imports only itself.",
      severity: "error",
      from: { path: "^next/" },
      to: { dependencyTypes: ["local"], pathNot: "^next/" },
    },
    ...["lab", "cli"].map(entryRule),
    {
      name: "black-box",
      comment: "These tests judge any core, so they import only its public entries (test/README.md).",
      severity: "error",
      from: { path: SUITE.map((folder) => `^${folder}/`) },
      to: { path: ["^src/", "^next/", "^test/(?:unit|internals)/"], pathNot: PUBLIC },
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
    doNotFollow: { path: `^(?!(?:${[...SHIPPED, "next", ...SUITE].join("|")})(?:/|$))` },
  },
};

/**
 * @param {string} folder
 * @param {number} index
 * @returns {IForbiddenRuleType}
 */
function outsideRule(folder, index) {
  return {
    name: `outside-${folder}`,
    comment: "src/ imports only itself, lab/ also src/, and cli/ also both.",
    severity: "error",
    from: { path: `^${folder}/` },
    to: { dependencyTypes: ["local"], pathNot: SHIPPED.slice(0, index + 1).map((each) => `^${each}/`) },
  };
}

/**
 * @param {string} folder
 * @returns {IForbiddenRuleType}
 */
function entryRule(folder) {
  return {
    name: `entry-${folder}`,
    comment: `${folder}/ imports only the public entries of src/, and src/for-${folder}.ts.`,
    severity: "error",
    from: { path: `^${folder}/` },
    to: { path: "^src/", pathNot: [...PUBLIC, ...patterns("src/", [`for-${folder}.ts`])] },
  };
}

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
