/** Times as people type them, and as the commands print them. */
import { expect, test } from "vitest";

import { parseDuration } from "../../../cli/flags.ts";
import { formatDuration } from "../../../src/for-cli.ts";

test.each([0.4, 30, 2_700, 90_000, 5_400_000])(
  "a duration of %d ms survives formatting and parsing",
  (ms) => {
    expect(parseDuration("--for", formatDuration(ms))).toBeCloseTo(Math.round(ms), 0);
  },
);

test.each(["30", "soon", "-1s", "1 d", ""])("rejects the duration %j and shows an example", (text) => {
  expect(() => parseDuration("--for", text)).toThrow("--for must be a duration such as 500ms, 30s or 5m");
});
