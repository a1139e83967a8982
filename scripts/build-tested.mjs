// Compiles each module of src/ into build/tested/, in about a second. vitest would otherwise compile them on demand, while tests wait.

import { readdirSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { bundle } from "./bundle.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

const sources = readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" })
  .filter((file) => file.endsWith(".ts") && !file.endsWith(".d.ts"))
  .map((file) => `src/${file.slice(0, -".ts".length)}`);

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
