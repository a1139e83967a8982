// Compiles each shipped module into build/tested/, in about a second. vitest would otherwise compile them on demand, while tests wait.

import { join } from "node:path";
import { fileURLToPath } from "node:url";

import "./lua.mjs";
import { bundle } from "./bundle.mjs";
import { filesIn, SHIPPED, withoutEnding } from "./sources.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

const sources = SHIPPED.flatMap((folder) => filesIn(folder, ".ts"))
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
