/** The stored schedule of a job. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { LeaseLostError } from "../../src/index.ts";
import { scheduleKey } from "../../src/table/names.ts";
import { inEachMode, MODES } from "../harness/modes.ts";

inEachMode(
  MODES.filter(({ mode }) => mode !== "memory"),
  (test, mode) => {
    test("each server gets the schedule, and the next period's run updates it", async ({
      client,
      key,
      nodes,
    }) => {
      const locker = await client();
      // In a cluster, the other servers reply with a redirection.
      const copies = () =>
        Promise.all(nodes.map((node) => node.cli("GET", scheduleKey(key)).catch(() => "")));
      const updated = async () =>
        (await copies()).filter((text) => / period=1000 due=\d+ late=\d+,\d+/.test(String(text)));
      const isUpdated = () =>
        locker
          .oncePer(1_000, key, () => {})
          .then(
            async () => (await updated()).length > 0,
            // A stall of the machine may outlast the job's short lease.
            (error: unknown) => (error instanceof LeaseLostError ? false : Promise.reject(error)),
          );
      await waitFor(isUpdated, { what: "the job has run in two periods" });
      expect(await updated()).toHaveLength(mode.mode === "quorum" ? 3 : 1);
    });
  },
);
