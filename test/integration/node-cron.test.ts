/** The run coordinator, driven by node-cron itself on the real clock. */
import cron from "node-cron";
import { expect, test } from "vitest";

import { runCoordinator } from "../../src/integrations/plugins/node-cron.ts";
import { createTestLocker } from "../../src/integrations/testing/index.ts";

test("node-cron skips a run and reports why if the servers are unreachable or the key is held", async () => {
  await using locker = createTestLocker();
  locker.refuseNext("unreachable");
  locker.refuseNext("held");
  const events: unknown[] = [];
  const ran = new Promise<void>((resolve) => {
    const options = {
      name: "report",
      distributed: true,
      runCoordinator: runCoordinator(locker),
      logger: { info() {}, warn() {}, error() {}, debug() {} },
    };
    const task = cron.schedule("* * * * * *", () => void events.push("ran"), options);
    task.on("execution:skipped", ({ reason }) => void events.push(reason));
    task.on("execution:finished", async () => {
      await task.destroy();
      resolve();
    });
  });
  await ran;
  expect(events.slice(0, 3)).toEqual(["coordinator-error", "not-elected", "ran"]);
});
