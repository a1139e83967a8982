/** npm delivers one Ctrl-C twice. The commands must treat it as one. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

test("bench, run, hold and watch treat a SIGINT that npm delivers twice as one Ctrl-C", async () => {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const env = {
    HOLDFAST_NODES: cluster.urls.join(","),
    HOLDFAST_NODE_TIMEOUT_MS: "5000",
    HOLDFAST_TTL_MS: "60000",
  };
  const start = (...args: string[]) => startCli(cleanUp, args, env);
  const job = `trap 'echo told' INT; trap 'exit 7' TERM; echo up; while :; do sleep 0.05; done`;
  const [bench, watch, hold, run] = [
    start("bench", "--at", "3", "--for", "10m"),
    start("watch", "k"),
    start("hold", "held", "--wait", "60s"),
    start("run", "--key", "job", "--wait", "60s", "--", "sh", "-c", job),
  ];
  await waitFor(() => bench.err.includes("measuring 3"), { what: "bench measures" });
  await waitFor(() => [watch, hold].every(({ out }) => out !== "") && run.out.includes("up"), {
    what: "the others work",
  });
  for (const { child } of [bench, watch, hold, run]) {
    child.kill("SIGINT");
    // Lets the first signal be delivered, so that the kernel does not merge the two.
    await new Promise((resolve) => setTimeout(resolve, 10));
    child.kill("SIGINT");
  }
  // The second signal may arrive while Node exits, after the handlers are gone.
  for (const ended of [bench, watch]) expect([130, null]).toContain((await ended.end()).code);
  expect([0, null]).toContain((await hold.end()).code);
  await waitFor(() => run.out.includes("told"), { what: "the command was told" });
  run.child.kill("SIGTERM");
  const { code, out } = await run.end();
  expect([code, out.match(/told/g)]).toEqual([7, ["told"]]);
  await using looker = createLocker({ mode: "single", nodes: cluster.urls, readOnly: true });
  for (const key of ["held", "job"]) expect((await looker.inspect(key)).holder).toBeUndefined();
});
