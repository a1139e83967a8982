/** `holdfast lead`: one of several processes runs the command, and another one when the first has ended. */
import { expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { createLocker } from "../../src/index.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { runCli, startCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { PATIENT, PATIENT_ENV } from "../harness/patient.ts";

const cleanUp = afterEachTest();

test("holdfast lead runs the command on one candidate, and another takes over when the leader stops", async () => {
  const cluster = await startFleet(3);
  cleanUp(() => cluster.stop());
  const env = { ...PATIENT_ENV, HOLDFAST_NODES: cluster.urls.join(",") };
  const program = `echo "$HOLDFAST_TERM"; exec sleep 600`;
  const all = ["a", "b", "c"].map((name) =>
    startCli(cleanUp, ["lead", "--key", "job", "--value", `at-${name}`, "--", "sh", "-c", program], env),
  );
  const leading = () => all.filter(({ out }) => out !== "");
  await waitFor(() => leading().length === 1, { what: "one leads" });
  const [first] = leading();
  await using locker = createLocker({ mode: "quorum", nodes: cluster.urls, ...PATIENT, readOnly: true });
  const name = "abc"[all.findIndex((each) => each === first)] ?? "";
  expect(await locker.leader("job")).toMatchObject({ value: `at-${name}`, term: Number(first?.out) });

  // The command ends with its leader's group, so it never runs on a machine that does not lead.
  first?.child.kill("SIGTERM");
  expect((await first?.end())?.code).toBe(128 + 15);
  await waitFor(() => leading().length === 2, { what: "the next one leads" });
  const second = leading().find((each) => each !== first);
  expect(Number(second?.out)).toBeGreaterThan(Number(first?.out));

  const third = all.find((each) => each !== first && each !== second);
  await waitFor(() => third?.err.includes("is a candidate") === true, { what: "the third one waits" });
  third?.child.kill("SIGINT");
  expect(await third?.end()).toMatchObject({ code: 128 + 2, out: "" });
  second?.child.kill("SIGTERM");
  await second?.end();
});

test("holdfast lead returns the command's exit code, and explains invalid arguments", async () => {
  const cluster = await startFleet(1);
  cleanUp(() => cluster.stop());
  const env = { HOLDFAST_NODES: cluster.urls.join(",") };
  expect(await runCli(["lead", "--key", "k", "--quiet", "--", "sh", "-c", "exit 7"], env)).toMatchObject({
    code: 7,
    err: "",
  });
  expect((await runCli(["lead", "--", "true"], env)).err).toContain("no key: give --key KEY");
  expect((await runCli(["lead", "--key", "k"], env)).err).toContain("no command: give it after --");
  expect(await runCli(["lead", "--key", "k", "--", ""], env)).toMatchObject({ code: 2 });
  const twice = await runCli(["lead", "--key", "k", "--key", "l", "--", "true"], env);
  expect([twice.code, twice.err]).toEqual([2, expect.stringContaining("give --key once")]);
  const odd = await runCli(["lead", "--key", "k", "--", "/no/such\u001b[31m"], env);
  expect([odd.code, odd.err]).toEqual([127, expect.not.stringContaining("\u001b")]);
});
