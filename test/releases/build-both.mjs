// A vitest global setup that builds the last release and today's package once, before the workers start.

import { execFileSync } from "node:child_process";
import process from "node:process";
import { fileURLToPath } from "node:url";

export async function setup() {
  await import("./release.ts");
  const build = fileURLToPath(new URL("../../scripts/build.mjs", import.meta.url));
  execFileSync(process.execPath, [build, "--if-needed"]);
}
