/** A dead server does not make a quiet locker talk to the others (G13). */
import { expect, onTestFinished, test, vi } from "vitest";

import { Activity } from "../../src/fleet/schedule/activity.ts";
import { Registration } from "../../src/fleet/lists/registration.ts";
import { createLocker } from "../../src/index.ts";
import { startCluster, waitFor } from "../harness/index.ts";

/** No request times out on a busy machine, and the markers record this TTL until the test ends. */
const PATIENT = { nodeTimeoutMs: 20_000, connectTimeoutMs: 20_000, ttlMs: 600_000 };

test("a quiet locker does not renew its list of nodes when a server dies", async () => {
  const cluster = await startCluster(3);
  onTestFinished(() => cluster.stop());
  onTestFinished(() => void vi.restoreAllMocks());
  const activities = vi.spyOn(Activity.prototype, "stayAwakeWhile").mock.contexts as Activity[];
  const renewals = vi.spyOn(Registration.prototype, "renew");
  const states: string[] = [];
  const locker = createLocker({
    ...PATIENT,
    mode: "quorum",
    nodes: cluster.urls,
    observer: (event) => {
      if (event.type === "node") states.push(event.state);
    },
  });
  onTestFinished(() => locker.close({ withinMs: 0 }));
  await locker.init();
  await locker.using("k", () => {});
  await waitFor(() => (activities[0]?.phase === "quiet") === true, {
    what: "the locker is quiet",
    pollMs: 100,
  });
  expect(renewals).toHaveBeenCalled();

  renewals.mockClear();
  await cluster.nodes[2]?.kill();
  await waitFor(() => states.includes("unreachable"), { what: "the server is reported" });
  expect(renewals).not.toHaveBeenCalled();
});
