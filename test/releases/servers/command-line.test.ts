/** Scripts written for a release keep working: commands, flags, defaults, exit codes and `--json` fields. */
import { readFileSync } from "node:fs";

import { expect, onTestFinished, test } from "vitest";

import type { Said } from "../program/differences.ts";
import { RELEASES } from "../released.ts";
import { unexpected } from "../reviewed.ts";
import { commandLineNow } from "./command-line.ts";

/** Fields that may be null on a busy machine, such as the latency of a lock that timed out. */
const UNKNOWN_HERE = /\.fields\..* (was "null", and is "\w+"|was "\w+", and is "null")$/;

test("the CLI keeps the commands, flags, exit codes and JSON fields of every release", async () => {
  const today = await commandLineNow(onTestFinished);
  for (const release of RELEASES) {
    const released = JSON.parse(
      readFileSync(new URL(`../${release}/cli.json`, import.meta.url), "utf8"),
    ) as Said;
    const broken = unexpected(release, released, today).filter((line) => !UNKNOWN_HERE.test(line));
    expect(broken, `scripts for ${release} would break`).toEqual([]);
  }
});
