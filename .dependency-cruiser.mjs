// Which file may import which. `npm run lint` checks it; .oxlintrc.json says which packages may be imported where.

import { ENTRIES } from "./scripts/entries.mjs";
import { kernelFiles } from "./scripts/kernel.mjs";
import { SHIPPED, SUITE } from "./scripts/sources.mjs";

/** @import { IConfiguration, IForbiddenRuleType } from "dependency-cruiser" */

/** @typedef {string | string[]} Module a folder, a single file, or folders that import each other */

/**
 * Lowest first, as in the table of CONTRIBUTING.md.
 *
 * @type {Module[][]}
 */
const LAYERS = [
  ["support/"],
  ["errors.ts", "rules.ts"],
  ["clock/", "events.ts", "call-forms.ts"],
  ["table/", "observe/"],
  ["redis/"],
  ["options/"],
  [["single/", "mandate/", "upgrade/"]],
  ["quorum/"],
  ["cluster/", ["lease/", "waiting/"]],
  [["locker/", "recipes/"]],
  ["index.ts", "integrations/", "operator/"],
  ["for-cli.ts", "for-lab.ts"],
];
/**
 * By folder: the only files of higher layers that it may import.
 *
 * @type {Record<string, string[]>}
 */
const UPWARD = {
  "src/table/": ["upgrade/script.ts"],
  "src/options/": ["lease/lease.ts"],
  "src/quorum/": ["lease/lock-keys.ts"],
  "src/waiting/": ["locker/call.ts", "recipes/thread/thread-link.ts"],
};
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
const AROUND_KERNEL = patterns("src/", ["observe/", "locker/", "recipes/", "integrations/", "operator/"]);

/** @type {IConfiguration} */
export default {
  forbidden: [
    ...layerRules("src/", LAYERS),
    ...layerRules("src/integrations/", INTEGRATIONS),
    ...layerRules("lab/", LAB_LAYERS),
    {
      name: "kernel",
      comment:
        "The kernel imports nothing that is built on locks or observes them, so no change there can break a promise.",
      severity: "error",
      from: { path: KERNEL },
      to: { path: AROUND_KERNEL, pathNot: KERNEL },
    },
    {
      name: "cycle",
      comment:
        "No files import each other in a circle, not even for a type. Move what they share into a file of its own.",
      severity: "error",
      from: { path: SHIPPED.map((folder) => `^${folder}/`) },
      to: { circular: true },
    },
    ...SHIPPED.map(outsideRule),
    ...["lab", "cli"].map(entryRule),
    {
      name: "black-box",
      comment: "These tests judge behaviour, so they import only the public entries (test/README.md).",
      severity: "error",
      from: { path: SUITE.map((folder) => `^${folder}/`) },
      to: { path: ["^src/", "^test/(?:unit|internals)/"], pathNot: PUBLIC },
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
    doNotFollow: { path: `^(?!(?:${[...SHIPPED, ...SUITE].join("|")})(?:/|$))` },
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
 * @param {Module[][]} layers
 * @returns {IForbiddenRuleType[]}
 */
function layerRules(folder, layers) {
  /** @type {IForbiddenRuleType[]} */
  const rules = layers.flatMap((modules, level) =>
    modules.flatMap((module) =>
      [module].flat().map((part) => ({
        name: "layers",
        comment: "A module imports only from lower layers. They are listed in .dependency-cruiser.mjs.",
        severity: "error",
        from: { path: patterns(folder, [part]) },
        to: {
          path: `^${folder}`,
          pathNot: patterns(folder, [module, layers.slice(0, level), UPWARD[folder + part] ?? []].flat(3)),
        },
      })),
    ),
  );
  return [
    ...rules,
    {
      name: "no-layer",
      comment: "Add this module to a layer, in .dependency-cruiser.mjs and in CONTRIBUTING.md.",
      severity: "error",
      from: { path: `^${folder}`, pathNot: patterns(folder, layers.flat(2)) },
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
