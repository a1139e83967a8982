// Makes two modules that git ignores, so every build and check runs this first: the server's script, and the simulation's interpreter.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { update } from "./bundle.mjs";
import { LUA_PACKAGE } from "./licenses.mjs";
import { filesIn } from "./sources.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

// The files in the order of their names, without comments and indentation.
const tableScript = filesIn("src/table/lua", ".lua")
  .map((file) => readFileSync(join(root, file), "utf8"))
  .join("")
  .replaceAll(/--\[\[[^]*?\]\]|^ *--.*|^ +/gm, "")
  .replaceAll(/\n+/g, "\n");
update(
  join(root, "src/table/script.ts"),
  `/** \`npm run lua\` makes this file from those in lua/. */\nexport const LUA: string = ${JSON.stringify(tableScript)};\n`,
);

// The simulation's interpreter. As a module, it reaches every place that its code does, such as a user's bundle.
const binary = readFileSync(join(root, "node_modules", LUA_PACKAGE, "dist/liblua5.1.wasm")).toString(
  "base64",
);
update(
  join(root, "lab/sim/redis/lua-binary.ts"),
  `/** Lua 5.1 for WebAssembly, in base64. \`npm run lua\` copies it from ${LUA_PACKAGE}. */\nexport const LUA_BINARY: string =\n  "${binary}";\n`,
);
