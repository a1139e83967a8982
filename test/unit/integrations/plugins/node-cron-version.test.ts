/** node-cron before 4.4 ignores a coordinator, so every process would run each task. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { ConfigError, createLocker } from "../../../../src/index.ts";
import { runCoordinator } from "../../../../src/integrations/plugins/node-cron.ts";

test.each([
  ["4.4.0", "3.0.3", true],
  ["4.4.0", "4.3.1", true],
  ["3.0.3", "4.4.0", false],
  ["3.0.3", "4.10.0", false],
])(
  "with node-cron %s in a monorepo and %s in its application, refused: %s",
  async (hoisted, own, isRefused) => {
    const [root, { argv }] = [mkdtempSync(join(tmpdir(), "holdfast-cron-")), process];
    onTestFinished(() => {
      process.argv = argv;
      rmSync(root, { recursive: true });
    });
    for (const [folder, version] of Object.entries({ ".": hoisted, app: own })) {
      const home = join(root, folder, "node_modules", "node-cron");
      mkdirSync(home, { recursive: true });
      writeFileSync(join(home, "package.json"), JSON.stringify({ version }));
    }
    process.argv = [process.execPath, join(root, "app", "dist", "main.js")];
    await using locker = createLocker({ mode: "memory" });
    if (isRefused) expect(() => runCoordinator(locker)).toThrow(ConfigError);
    else expect(runCoordinator(locker)).toHaveProperty("shouldRun");
  },
);
