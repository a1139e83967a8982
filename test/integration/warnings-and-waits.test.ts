/** A warning's advice works where it is shown, --quiet is quiet, and no command waits in silence for what won't come. */
import { setImmediate } from "node:timers/promises";

import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { Redlock } from "../../src/integrations/redlock/index.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { fleetsFor } from "../harness/fleet.ts";
import { runCli, startCli } from "../harness/cli.ts";
import { collectWarnings } from "../harness/warnings.ts";
import { endLockOn } from "../harness/end-lock.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);
const fleets = fleetsFor(cleanUp);

async function primaryWithReplica() {
  const primary = (await fleets(1, { args: ["--repl-diskless-sync-delay", "0"] })).nodes[0]!;
  const replica = (await servers(1)).nodes[0]!;
  await replica.cli("REPLICAOF", "127.0.0.1", primary.port);
  await waitFor(async () => String(await primary.cli("INFO", "replication")).includes("state=online"), {
    what: "the replica is online",
  });
  return { primary, replica };
}

const JOB = ["--key", "job", "--", "echo", "ran"];

test("a warning of the command line names a variable that ends it, and --quiet prints none", async () => {
  const onNewServer = async () => ({
    HOLDFAST_NODES: (await servers(1)).urls.join(),
    HOLDFAST_TTL_MS: "5000",
  });
  const { err } = await runCli(["run", ...JOB], await onNewServer());
  const [, name = "", value = ""] = /skip the wait with (\w+)=(\w+)/.exec(err) ?? [];
  expect(err).toContain("HOLDFAST_QUARANTINE");
  const advised = await runCli(["run", ...JOB], { ...(await onNewServer()), [name]: value });
  expect(advised).toMatchObject({ code: 0, err: expect.not.stringContaining("Warning") });

  const env = await onNewServer();
  const misspelt = { ...env, HOLDFAST_OWNR: "billing" };
  for (const [command = "", ...args] of [
    ["run", ...JOB],
    ["lead", ...JOB],
    ["hold", "job", "--max", "1ms"],
  ]) {
    const cli = startCli(cleanUp, [command, "--quiet", ...args], misspelt);
    expect(await cli.end()).toMatchObject({ code: 0, err: "" });
  }
});

test("a warning of holdfast/redlock names the setting that Redlock reads", async () => {
  const warnings = collectWarnings(cleanUp);
  const warningsWith = async (settings: ConstructorParameters<typeof Redlock>[1]) => {
    const redlock = new Redlock([new Redis((await servers(1)).urls.join())], settings);
    await redlock.using(["k"], 5_000, () => setImmediate());
    await redlock.quit();
    return warnings.splice(0).map(({ message }) => message);
  };
  // First, since a process gives each warning once.
  expect(await warningsWith({ holdfast: { restartGuard: "trust" } })).toEqual([]);
  expect((await warningsWith({}))[0]).toContain('skip the wait with holdfast: { restartGuard: "trust" }');
});

test("commands that wait at a replica or for a key without a ttl say so, also with --quiet, and go on", async () => {
  const { primary, replica } = await primaryWithReplica();
  await primary.cli("HSET", "taken", "field", "value");
  const start = (url: string, ...args: string[]) => startCli(cleanUp, args, { HOLDFAST_NODES: url });
  const job = (key: string) => ["--key", key, "--", "echo", "ran"];
  const atReplica = [
    start(replica.url, "lead", ...job("a")),
    start(replica.url, "lead", "--quiet", ...job("b")),
    start(replica.url, "run", "--quiet", "--wait", "1h", ...job("c")),
  ];
  const forEver = start(primary.url, "lead", ...job("taken"));
  const all = [...atReplica, forEver];
  const warnings = collectWarnings(cleanUp);
  await using locker = createLocker({ mode: "single", nodes: [replica.url] });
  const led = locker.lead("d", () => "led");
  await waitFor(() => warnings.length > 0, { what: "the library warns" });
  expect(warnings[0]).toEqual({
    code: "HOLDFAST_UNREACHABLE",
    message: expect.stringContaining("a replica"),
  });
  await waitFor(() => all.every(({ err }) => /cannot be locked.*\n/.test(err)), {
    what: "each names its obstacle",
  });
  for (const { err } of atReplica) expect(err).toMatch(/cannot be locked: .* a replica/);
  expect(forEver.err).toMatch(/taken cannot be locked: held by .* never expires/);

  await replica.cli("REPLICAOF", "NO", "ONE");
  await endLockOn(primary, "taken");
  for (const cli of all) expect(await cli.end()).toMatchObject({ code: 0, out: "ran\n" });
  expect(await led).toBe("led");
});
