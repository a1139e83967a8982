// What knip starts from when it looks for unused code and dependencies. `npm run lint` runs it.

import { posix } from "node:path";

import { ENTRIES } from "./scripts/entries.mjs";
import { programsIn, SHIPPED } from "./scripts/sources.mjs";

/** @type {import("knip").KnipConfig} */
export default {
  workspaces: {
    ".": {
      entry: [
        ...Object.values(ENTRIES).map((file) => posix.join("src", `${file}.ts`)),
        ...[...SHIPPED, "demo", "benchmarks"].flatMap(programsIn),
        "examples/**/*.ts",
        "scripts/*.mjs",
        "spec/**/*.test.ts",
      ],
      project: [
        "{src,lab,cli}/**/*.ts",
        "demo/**/*.ts",
        "examples/**/*.ts",
        "benchmarks/**/*.ts",
        "scripts/**/*.mjs",
        "spec/**/*.ts",
      ],
    },
    test: {
      entry: [...programsIn("test").map((file) => posix.relative("test", file)), "{harness,releases}/*.mjs"],
      project: ["**/*.ts"],
      ignore: ["projects/*/**"],
      // Of examples, benchmarks, scripts and spec, which knip takes for another package.
      ignoreDependencies: [
        "@arethetypeswrong/cli",
        "@johnnymorganz/stylua-bin",
        "@types/express",
        "croner",
        "dependency-cruiser",
        "express",
        "oxlint",
        "oxlint-tsgolint",
        "publint",
        "typedoc-plugin-markdown",
        "typedoc-plugin-missing-exports",
        "z3-solver",
      ],
    },
  },
  // Redlock, by name and by default: its forks are imported either way. The compiler finds what is not installed.
  exclude: ["duplicates", "unlisted", "optionalPeerDependencies", "binaries"],
  // What the bundler itself adds to the package, and what `npm run lua` copies from.
  ignoreDependencies: ["@oxc-project/runtime", "wasmoon-lua5.1"],
};
