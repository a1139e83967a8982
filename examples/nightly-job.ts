/** A nightly job on every machine: one of them runs it, and another takes over if that one fails or dies. */
import { Cron } from "croner";

import { closeOnSignals, createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
closeOnSignals(locker);

// Every ten minutes from 03:00 to 04:50. The calls after a finished run do nothing.
const options = { catch: (error: unknown) => console.error(error) };
const job = new Cron("*/10 3-4 * * *", options, async () => {
  await locker.oncePer("day", "report", async (lease) => {
    try {
      await makeReport(lease.signal);
    } catch (error) {
      await lease.release({ done: false }); // The next call tries again.
      throw error;
    }
  });
});

// From here on: three calls of one night, without the wait.
let reports = 0;
async function makeReport(signal: AbortSignal): Promise<void> {
  signal.throwIfAborted();
  reports++;
}

for (let call = 0; call < 3; call++) await job.trigger();
job.stop();
await locker.close();
console.log(`3 calls, ${reports} report`);
