/** The demo, on real servers and without any. */
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { describe, expect, test } from "vitest";

import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { TTL_MS } from "../../lab/demo/stage.ts";
import { childrenOf, isRunning } from "./processes.ts";
import { skipFor, withoutLinux } from "../harness/system.ts";

const DEMO = fileURLToPath(new URL("../../build/demo/main.js", import.meta.url));
const CLUSTER_DEMO = fileURLToPath(new URL("../../build/demo/cluster.js", import.meta.url));
const CLI = fileURLToPath(new URL("../../build/cli/main.js", import.meta.url));

const withoutFigures = (text: string): string => text.replaceAll(/ *\d+(?:\.\d+)?/g, " 0");
const PAGE = readFileSync(new URL("../../docs/fault-injection.md", import.meta.url), "utf8");
/** The output quoted in the manual. */
const shown = [...PAGE.matchAll(/^```text\n([^]*?)\n```$/gm)].flatMap(([, lines = ""]) =>
  withoutFigures(lines).split("\n"),
);

test.concurrent.each([
  ["npm run demo", [DEMO]],
  ["holdfast demo", [CLI, "demo"]],
])("%s passes all its checks and prints the output shown in the manual", async (_, args) => {
  // If the demo fails, its output says which claim broke.
  const { stdout } = await promisify(execFile)(process.execPath, args).catch((error: { stdout: string }) => {
    throw new Error(error.stdout, { cause: error });
  });
  expect(stdout).toContain("8 claims, every one held.");
  expect(stdout).not.toContain("BROKEN");
  expect(shown).not.toEqual([]);
  for (const line of shown) expect(withoutFigures(stdout)).toContain(line);
});

describe("without a server", () => {
  const env = { ...process.env, PATH: "/nowhere", HOLDFAST_REDIS_SERVER: "" };

  test.each([
    ["npm run demo", [DEMO]],
    ["holdfast demo --simulated", [CLI, "demo", "--simulated"]],
  ])("%s shows the same quorum on simulated servers, and says so", async (_, args) => {
    const { stdout } = await promisify(execFile)(process.execPath, args, { env });
    const lines = stdout.trimEnd().split("\n");
    expect(lines[0]).toContain("are simulated");
    // The guard is 5% of the TTL. The clock rounds its alarms up to a whole ms.
    const leadMs = Number(/aborts \(expired\), (\d+) ms before/.exec(stdout)?.[1]);
    expect(TTL_MS / 20 - leadMs).toBeOneOf([0, 1]);
    expect(lines.slice(-2)).toEqual([
      "7 claims, every one held.",
      "This ran on simulated servers, without the failover, which needs real ones.",
    ]);
    for (const line of shown) expect(withoutFigures(stdout)).toContain(line);
  });

  test.each([
    ["holdfast demo", [CLI, "demo"], 69, "holdfast demo --simulated"],
    ["npm run demo:cluster", [CLUSTER_DEMO], 1, "apt install redis-server"],
  ])("%s stops with advice", async (_, args, code, advice) => {
    await expect(promisify(execFile)(process.execPath, args, { env })).rejects.toMatchObject({
      code,
      stdout: "",
      stderr: expect.stringContaining(advice) as string,
    });
  });
});

test("npm run demo:cluster passes all its checks", async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [CLUSTER_DEMO]).catch(
    (error: Error & { stdout: string }) => expect.fail(`${error.message}\n${error.stdout}`),
  );
  expect(stdout).toContain("4 claims, every one held.");
});

test("Ctrl-C during the demo leaves no process behind", async () => {
  skipFor(withoutLinux);
  const demo = spawn(process.execPath, [DEMO]);
  let said = "";
  demo.stdout.on("data", (chunk) => (said += String(chunk)));
  await waitFor(() => said.includes("kills nodes 1 and 2"), { what: "the demo is at work" });
  const children = childrenOf(demo.pid);
  // Three of its servers and two clients at least.
  expect(children.length).toBeGreaterThan(4);
  const gone = once(demo, "exit");
  demo.kill("SIGINT");
  expect(await gone).toEqual([130, null]);
  await waitFor(() => !children.some(isRunning), { what: "its servers and clients are gone" });
});
