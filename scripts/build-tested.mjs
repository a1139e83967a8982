// Compiles each module of src/ into build/tested/, in about a second. vitest would otherwise compile them on demand, while tests wait.

import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { bundle } from "./bundle.mjs";
import { filesIn, withoutEnding } from "./sources.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

const sources = filesIn("src", ".ts")
  .filter((file) => !file.endsWith(".d.ts"))
  .map(withoutEnding);

await bundle({
  root,
  entries: Object.fromEntries(sources.map((source) => [`tested/${source}`, source])),
  output: {
    dir: join(root, "build"),
    format: "esm",
    sourcemap: true,
    preserveModules: true,
    preserveModulesRoot: root,
  },
});
