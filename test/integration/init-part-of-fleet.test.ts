/** Commands that are given only part of a fleet, whose servers know the full size. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli } from "../harness/cli.ts";
import { admissions } from "../harness/findings.ts";
import { startFleet } from "../harness/fleet.ts";

const cleanUp = afterEachTest();

test("init, init --dry-run and doctor warn if given one node of a fleet of three that is in use", async () => {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  const [node] = cluster.nodes;
  const alone = ["--nodes", cluster.urls[0] ?? ""];
  const terms = {
    mode: "quorum",
    nodes: cluster.urls,
    quarantineTtlMs: 600_000,
    nodeTimeoutMs: 5_000,
  } as const;
  await using holder = createLocker(terms);
  await holder.acquire("job");
  await node?.restartEmpty();
  await waitFor(() => holder.nodes()[0]?.state === "quarantined", { what: "a program has met it" });
  const admission = async () => (await admissions(["--nodes", cluster.urls.join()]))[0]?.detail;

  const rehearsal = await runCli(["init", "--dry-run", ...alone]);
  expect(rehearsal.out).toContain("was used in a fleet of 3 nodes");
  const doctor = await runCli(["doctor", ...alone]);
  expect(doctor.out).toMatch(/fleet +other clients use .* may not overlap/);
  const whole = await runCli(["init", "--dry-run", "--nodes", cluster.urls.join(",")]);
  expect(whole.out).not.toContain("was used in a fleet");
  expect(await admission()).not.toContain("declared new");

  const init = await runCli(["init", "--yes", "--force", ...alone]);
  expect([init.code, init.err]).toEqual([0, expect.stringContaining("was used in a fleet of 3 nodes")]);
  expect(await admission()).toContain("declared new (init)");
});

test("init accepts a fleet that shrank from four nodes to three", async () => {
  const cluster = await startFleet(4);
  cleanUp(() => cluster.stop());
  const terms = { mode: "quorum", restartGuard: "trust" } as const;
  await using former = createLocker({ ...terms, nodes: cluster.urls });
  await former.using("job", () => {});
  const three = ["--nodes", cluster.urls.slice(0, 3).join(",")];
  expect(await runCli(["init", "--dry-run", ...three])).toMatchObject({ code: 0 });
  expect(await runCli(["init", "--yes", "--these-are-all", ...three])).toMatchObject({ code: 0, err: "" });
  expect(await runCli(["init", "--yes", ...three])).toMatchObject({ code: 0 });
});
