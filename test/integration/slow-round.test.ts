/** The speed benchmark measures on the real clock. */
import { expect, test } from "vitest";

import { load } from "../../benchmarks/speed/work.ts";
import { sleep } from "../../lab/chaos/machine/wait-for.ts";

test("a slow round reports a positive rate", async () => {
  expect((await load({ pair: () => sleep(100) }, 1, 500)).bestPerSecond).toBeGreaterThan(0);
});
