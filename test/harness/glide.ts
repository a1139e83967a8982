/** For test files that use Valkey GLIDE. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";

import { Logger } from "@valkey/valkey-glide";
import { afterAll } from "vitest";

import { removeWhenWeDie } from "../../lab/chaos/machine/scratch.ts";

/** GLIDE logs every lost connection on stderr, and leaves its socket in /tmp, whatever the temporary folder of the process is. */
export function tidyGlide(): void {
  Logger.init("off");
  afterAll(() => {
    const own = readdirSync("/tmp").filter((name) => name.startsWith(`glide-socket-${process.pid}-`));
    // Not now: GLIDE makes one socket for the process, which goes on to run other test files.
    for (const name of own) removeWhenWeDie(join("/tmp", name));
  });
}
