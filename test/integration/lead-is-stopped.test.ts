/** `holdfast lead` exits on a stop signal, whenever the signal arrives. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { afterAllTests } from "../harness/concurrent.ts";

const cleanUp = afterAllTests();

test.concurrent.each(["SIGTERM", "SIGINT", "SIGHUP", "SIGUSR2"] as const)(
  "lead exits instead of running again if %s arrives while it stops its command after losing the lock",
  async (signal) => {
    const cluster = await startFleet(1);
    cleanUp(() => cluster.stop());
    const script = `trap 'echo told; sleep 1; exit' TERM; echo begins; while :; do sleep 0.05; done`;
    const args = ["lead", "--key", "job", "--ttl", "2s", "--", "sh", "-c", script];
    const leader = startCli(cleanUp, args, {
      HOLDFAST_NODES: cluster.urls.join(","),
      HOLDFAST_NODE_TIMEOUT_MS: "1500",
    });
    await waitFor(() => leader.out.includes("begins"), { what: "it leads" });
    await cluster.nodes[0]?.kill();
    await waitFor(() => leader.out.includes("told"), { what: "its command is told" });
    leader.child.kill(signal);
    // With its servers back, a candidate would lead again, and never end.
    await cluster.nodes[0]?.restart();
    const { code, out } = await leader.end();
    expect(code).toBe({ SIGTERM: 143, SIGINT: 130, SIGHUP: 129, SIGUSR2: 140 }[signal]);
    expect(out.match(/begins/g)).toHaveLength(1);
  },
);

test.concurrent("lead restarts its command when the servers return after a lost lock", async () => {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const args = ["lead", "--key", "job", "--ttl", "2s", "--", "sh", "-c", "echo begins; exec sleep 600"];
  const leader = startCli(cleanUp, args, {
    HOLDFAST_NODES: cluster.urls.join(","),
    HOLDFAST_NODE_TIMEOUT_MS: "1500",
  });
  await waitFor(() => leader.out.includes("begins"), { what: "it leads" });
  await cluster.nodes[0]?.kill();
  await waitFor(() => leader.err.includes("stopping sh"), { what: "its command is told" });
  await cluster.nodes[0]?.restart();
  await waitFor(() => leader.out.match(/begins/g)?.length === 2, { what: "it leads again" });
  leader.child.kill("SIGTERM");
  expect((await leader.end()).code).toBe(143);
});
