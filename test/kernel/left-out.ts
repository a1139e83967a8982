/** A vitest setup for `HOLDFAST_CORE=next`. It skips the tests of what that core lacks, or gives up (spec/next). */
import { beforeEach } from "vitest";

/** By reason: the files under test/ without their ending, each with a pattern for the names of its tests. */
const LEFT_OUT: Record<string, Record<string, RegExp>> = {
  "no request comes too late, so distance and pauses exclude no server": {
    "scripted/busy-holder": /ADMIT as late|1500 ms and \{\}|admits the server for it/,
  },
};

beforeEach(({ task, skip }) => {
  const file = task.file.name.replace(/^test\/|\.test\.ts$/g, "");
  for (const [reason, files] of Object.entries(LEFT_OUT))
    if (files[file]?.test(task.fullTestName) === true) skip(reason);
});
