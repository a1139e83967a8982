/** Features of development builds that 0.1.0 dropped, and that have been restored. */
import { expect, test } from "vitest";

import { type AcquireOptions, AcquireTimeoutError, createLocker, type NodeReport } from "../../src/index.ts";

test("user code can construct an AcquireTimeoutError", () => {
  const node: NodeReport = {
    node: "a",
    verdict: "refused",
    reason: "held",
    detail: "held by b",
    latencyMs: 1,
  };
  const error = new AcquireTimeoutError(["job"], [node], 2, 30);
  expect(error).toMatchObject({ keys: ["job"], nodes: [node], attempts: 2, waitedMs: 30, ahead: 0 });
  expect(error).toMatchObject({ code: "ACQUIRE_TIMEOUT", isHeldAround: false });
  expect(error.message).toContain('"job" could not be acquired within 30 ms (2 attempts):\n  a  held by b');
  expect(new AcquireTimeoutError(["job"], [], 0, 30, 4).ahead).toBe(4);
});

test("inspect() also exposes a node's largestFence under its old name, fence", async () => {
  await using locker = createLocker({ mode: "memory" });
  const { fence } = await locker.acquire("restored:inspect");
  const { nodes } = await locker.inspect("restored:inspect");
  expect(nodes.map((node) => [node.fence, node.largestFence])).toEqual([[fence, fence]]);
  await locker.close({ withinMs: 0 });
});

test("acquire() accepts the reentrant option, but doesn't re-enter", async () => {
  await using locker = createLocker({ mode: "memory" });
  const options: AcquireOptions = { reentrant: true, waitMs: 0 };
  const lease = await locker.acquire("restored:reentrant", options);
  expect(await locker.tryAcquire("restored:reentrant", options)).toBeUndefined();
  await lease.release();
});
