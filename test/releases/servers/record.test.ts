/** Not a test: records a release's behaviour (see README.md). Runs only if HOLDFAST_RECORD_RELEASE names the version. */
import { writeFileSync } from "node:fs";

import { onTestFinished, test } from "vitest";

import { commandLineNow } from "./command-line.ts";

const release = process.env["HOLDFAST_RECORD_RELEASE"];

test.runIf(release)("records the CLI's behaviour for a new release", async () => {
  const file = new URL(`../${release}/cli.json`, import.meta.url);
  writeFileSync(file, JSON.stringify(await commandLineNow(onTestFinished)));
});
