/** Runs one program on a released build and on today's code, and compares its observations. */
import { expect, test } from "vitest";

import { fileURLToPath } from "node:url";

import { type Build, releasedBuild, todaysBuild } from "./program/builds.ts";
import { configuration, defaults } from "./program/defaults.ts";
import type { Said } from "./program/differences.ts";
import { failures } from "./program/failures.ts";
import { extension, locks } from "./program/locks.ts";
import { observers } from "./program/observers.ts";
import { classes, packageOf } from "./program/package.ts";
import { RELEASES, unpacked } from "./released.ts";
import { unexpected } from "./reviewed.ts";

const PARTS: Readonly<Record<string, (build: Build) => Promise<Said>>> = {
  defaults,
  configuration,
  locks,
  extension,
  failures,
  observers,
  classes,
};

const CASES = RELEASES.flatMap((release) => Object.keys(PARTS).map((part) => [release, part] as const));

test.each(CASES)(
  "a program written for %s sees the same behaviour from the current code: %s",
  async (release, part) => {
    const say = PARTS[part] ?? (() => Promise.reject(new Error(`no part ${part}`)));
    const released = await say(await releasedBuild(release));
    const today = await say(await todaysBuild());
    expect(unexpected(release, released, today)).toEqual([]);
  },
);

test.each(RELEASES)("the package still has the manifest fields and entry points of %s", (release) => {
  const root = fileURLToPath(new URL("../../", import.meta.url));
  expect(unexpected(release, packageOf(unpacked(release)), packageOf(root))).toEqual([]);
});
