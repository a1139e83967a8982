/** Closed output pipes, and the help of the repository's own commands, with real processes. */
import { spawnSync } from "node:child_process";
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { startCli } from "../harness/cli.ts";
import { untilExtended } from "../harness/extensions.ts";
import { startFleet } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();

async function oneNode() {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const locker = createLocker({ mode: "single", nodes: cluster.urls, ...PATIENT });
  cleanUp(() => locker.close());
  return { locker, node: cluster.nodes[0], env: { HOLDFAST_NODES: cluster.urls.join(",") } };
}

test("watch exits silently when its stdout pipe is closed", async () => {
  const { locker, env } = await oneNode();
  const cli = startCli(cleanUp, ["watch", "k", "--every", "20ms"], env);
  await waitFor(() => cli.out.includes("free"), { what: "it shows the key" });
  cli.child.stdout?.destroy();
  let isOver = false;
  const ended = cli.end().finally(() => (isOver = true));
  // Each change writes a line to the closed pipe.
  while (!isOver) await locker.using("k", () => new Promise((resolve) => setTimeout(resolve, 50)));
  expect((await ended).err).toBe("");
});

test("run keeps the lock and its command running if stderr is closed", async () => {
  const { locker, env } = await oneNode();
  const cli = startCli(
    cleanUp,
    ["run", "--key", "k", "--ttl", "8s", "--grace", "1s", "--", "sh", "-c", "echo on; cat; echo still on"],
    { ...env, HOLDFAST_DEBUG: "1" },
    "pipe",
  );
  await waitFor(() => cli.out.includes("on"), { what: "the command runs" });
  cli.child.stderr?.destroy();
  // Each extension is logged.
  await untilExtended(locker, "k");
  expect((await locker.inspect("k")).state).toBe("held");
  cli.child.stdin?.end();
  expect(await cli.end()).toMatchObject({ code: 0, out: "on\nstill on\n" });
});

test.each([
  "benchmarks/speed",
  "benchmarks/growth",
  "benchmarks/hand-over",
  "benchmarks/profile",
  "benchmarks/soak",
  "test/chaos",
  "test/sim",
  "test/mutants",
])("%s prints its help, and rejects unknown options", (folder) => {
  const run = (option: string) =>
    spawnSync(process.execPath, [`build/${folder}/main.js`, option], { encoding: "utf8" });
  expect(run("--help")).toMatchObject({ status: 0, stderr: "", stdout: expect.stringContaining("--") });
  const refused = run("--halp");
  expect(refused).toMatchObject({ status: 2, stdout: "" });
  expect(refused.stderr).toContain("--halp");
  expect(refused.stderr).not.toContain("    at ");
});
