/** O1, O2: the servers remember a finished job and its schedule, in every mode. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { LeaseLostError } from "../../src/index.ts";
import { scheduleKey } from "../../src/node/key-names.ts";
import { inEachMode, MODES } from "../harness/modes.ts";

const DAY_MS = 86_400_000;

inEachMode(MODES, (test, mode) => {
  test.for([{}, { maxTtlMs: 600_000 }])(
    "a daily job outlives its locker, with %j",
    async (options, { client, key }) => {
      const [first, second] = [await client(options), await client(options)];
      expect(await first.oncePer("day", key, () => 1)).toEqual({ ran: true, value: 1 });
      await first.close();
      expect(await second.oncePer("day", key, () => 2)).toEqual({ ran: false });
      expect((await second.inspect(key)).remainingMs).toBeCloseTo(0.9 * DAY_MS, -6);
      expect((await second.list({ prefix: key })).map((lock) => lock.key)).toEqual([key]);
    },
  );

  if (mode.mode === "memory") return;
  test("each server gets the schedule, and the next period's run updates it", async ({
    client,
    key,
    nodes,
  }) => {
    const locker = await client();
    // In a cluster, the other servers reply with a redirection.
    const copies = () => Promise.all(nodes.map((node) => node.cli("GET", scheduleKey(key)).catch(() => "")));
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
});
