/** Runs a scheduled job on only one machine. This uses croner, but any timer works. */
import { Cron } from "croner";

import { createLocker, loadConfig } from "holdfast";

const locker = createLocker(loadConfig());
const options = { catch: (error: unknown) => console.error(error) }; // A long outage skips the run.
const job = new Cron("*/2 * * * * *", options, async () => {
  await locker.oncePer(2_000, "report", makeReport);
});

// From here on: three machines, of which one dies after its first report.
import cluster from "node:cluster";
import { fileURLToPath } from "node:url";

/** The fence of each report, which is a time in µs. */
const reports: number[] = [];
function makeReport({ fence }: { readonly fence: number }): void {
  if (cluster.isPrimary) reports.push(fence);
  else process.send?.(fence);
}

if (cluster.isPrimary) {
  cluster.setupPrimary({ exec: fileURLToPath(import.meta.url) });
  const machines = [cluster.fork(), cluster.fork()];
  for (const machine of machines)
    machine.on("message", (fence: number) => {
      reports.push(fence);
      if (machine === machines[0]) machine.process.kill("SIGKILL");
    });
  while (reports.length < 5) await new Promise((resolve) => setTimeout(resolve, 50));
  job.stop();
  for (const machine of machines) machine.process.kill("SIGKILL");
  await locker.close();
  reports.sort((one, other) => one - other);
  const early = reports.filter((fence, index) => fence - (reports[index - 1] ?? 0) < 1_000_000);
  console.log(`${reports.length} reports, ${early.length} of them too early`);
}
