/** `holdfast/testing` always runs on the real clock. */
import { expect, test } from "vitest";

import { sleep } from "../../lab/chaos/machine/wait-for.ts";
import { createTestLocker } from "../../src/integrations/testing/index.ts";

test("lose() also works on an older lease with waiters", async () => {
  await using locker = createTestLocker();
  const lease = await locker.acquire("k", { autoExtend: true });
  const next = locker.acquire("k");
  // Old enough that `refresh` extends it instead of only verifying it.
  await sleep(1_100);
  await locker.lose("k");
  expect(lease.signal.reason).toMatchObject({ lossCause: "gone" });
  await using second = await next;
  expect(second.fence).toBeGreaterThan(lease.fence);
});
