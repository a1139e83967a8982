/** The servers remember a finished job, in every mode. */
import { expect } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { LeaseLostError } from "../../src/index.ts";
import { inEachMode, MODES } from "../harness/modes.ts";

const DAY_MS = 86_400_000;

inEachMode(MODES, (test) => {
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

  test("a job runs again in its next period", async ({ client, key }) => {
    const locker = await client();
    let runs = 0;
    const hasRunTwice = async () => {
      await locker
        .oncePer(1_000, key, () => runs++)
        .catch((error: unknown) => {
          // A stall of the machine may outlast the job's short lease.
          if (!(error instanceof LeaseLostError)) throw error;
        });
      return runs >= 2;
    };
    await waitFor(hasRunTwice, { what: "the job has run in two periods" });
    expect(runs).toBe(2);
  });
});
