/** Runs the example in docs/fault-injection.md. `documented.ts` repeats it for type checking. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

import { runProgram } from "../harness/program.ts";
import { SEED } from "../harness/seed.ts";

const page = readFileSync(new URL("../../docs/fault-injection.md", import.meta.url), "utf8");
const scenario = readFileSync(new URL("./documented.ts", import.meta.url), "utf8");

test("the scenario in fault-injection.md matches its type-checked copy", () => {
  expect(page).toContain(`\`\`\`typescript\n${scenario}\`\`\``);
});

test("the example worker in fault-injection.md passes the example scenario", async () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-documented-"));
  try {
    const [, worker = ""] = /```javascript\n(.*?)```/s.exec(page) ?? [];
    writeFileSync(join(folder, "pay.mjs"), worker);
    // Simulated, to be independent of machine load; worker.test.ts uses real servers.
    const simulated = scenario
      .replace("holdfast/chaos", fileURLToPath(new URL("../../build/lab/chaos/index.js", import.meta.url)))
      .replace("./pay.mjs", join(folder, "pay.mjs"))
      .replace("\n]);", `\n], { simulated: true, seed: "${SEED}" });`);
    expect(await runProgram(simulated)).toMatch(/✓ rack-failure/);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
