/** U7 between the builds: each reads the list of nodes that the other has recorded. */
import { expect, test } from "vitest";

import { initialize, startFleet } from "../../harness/fleet.ts";
import { PATIENT } from "../../harness/patient.ts";
import type { Build } from "../release.ts";
import { BUILDS, ORDERS } from "./fleet.ts";

test.concurrent.each(ORDERS)(
  "a list of the %s build refuses a rival list of the %s build",
  async (first, second) => {
    await using fleet = await startFleet(3);
    const start = (build: Build, size: number) =>
      BUILDS[build].createLocker({
        mode: size === 1 ? "single" : "quorum",
        nodes: fleet.urls.slice(0, size),
        ...PATIENT,
      });
    await using operator = start("released", 3);
    await initialize(operator, { force: true });
    // So every lock needs the shared server, which grants none to a list that it hasn't recorded.
    await fleet.nodes[2]?.kill();
    await using holder = start(first, 3);
    await using _lease = await holder.acquire("job");
    await using rival = start(second, 1);
    await expect(rival.acquire("other", { waitMs: 0 })).rejects.toThrow("may not overlap");
    await using peer = start(second, 3);
    for (const locker of [peer, holder]) await locker.using("other", () => {});
  },
);
