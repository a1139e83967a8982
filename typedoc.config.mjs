// `npm run docs:api` generates docs/api/ from the docstrings of the built package. docs/api.md is its handwritten start page.

import { arrangeReference, NOT_EXPORTED } from "./scripts/api-layout.mjs";
import { checkDocstrings } from "./scripts/docstrings.mjs";
import { ENTRIES } from "./scripts/entries.mjs";

/** @import { TypeDocOptions } from "typedoc" */
/** @import { PluginOptions } from "typedoc-plugin-markdown" */

/** @type {TypeDocOptions & PluginOptions & { internalModule: string }} */
export default {
  name: "API",
  entryPoints: Object.keys(ENTRIES).map((entry) => `dist/commonjs/${entry}.d.ts`),
  tsconfig: "tsconfig.api.json",
  out: "docs/api",
  readme: "none",
  plugin: ["typedoc-plugin-markdown", "typedoc-plugin-missing-exports", arrangeReference, checkDocstrings],

  // `npm run typecheck` checks the types.
  skipErrorChecking: true,
  treatWarningsAsErrors: true,
  logLevel: "Warn",
  excludeExternals: true,
  internalModule: NOT_EXPORTED,
  // Line numbers would change the pages with every edit.
  disableSources: true,

  sort: ["source-order"],
  notRenderedTags: ["@group", "@sortStrategy"],
  sortEntryPoints: false,
  groupOrder: [
    "Functions",
    "Classes",
    "Options",
    "Errors",
    "Types",
    "Constructors",
    "Properties",
    "Accessors",
    "Methods",
    "*",
  ],
  hidePageHeader: true,
  pageTitleTemplates: { member: "{name}" },
  useCodeBlocks: true,
  expandObjects: true,
  expandParameters: true,
  formatWithPrettier: true,
  sanitizeComments: true,
  indexFormat: "table",
  parametersFormat: "table",
  interfacePropertiesFormat: "table",
  classPropertiesFormat: "table",
  typeAliasPropertiesFormat: "table",
  typeDeclarationFormat: "table",
  propertyMembersFormat: "table",
  tableColumnSettings: {
    hideDefaults: true,
    hideInherited: true,
    hideOverrides: true,
    hideModifiers: true,
    hideSources: true,
  },
};
