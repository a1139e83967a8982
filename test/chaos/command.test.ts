/** The `chaos` command: usage errors, output files and clean-up after Ctrl-C. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, describe, expect, test } from "vitest";

import { figuresOf } from "../../lab/chaos/results/figures.ts";
import { onPath } from "../../lab/chaos/machine/on-path.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { SEED } from "../harness/seed.ts";
import { childrenOf, isRunning } from "./processes.ts";
import { notRun, withoutLinux } from "../harness/system.ts";

const script = fileURLToPath(new URL("../../build/test/chaos/main.js", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "holdfast-command-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** The command as it is typed. */
function command(...args: string[]) {
  return spawnSync(process.execPath, [script, ...args], { cwd: folder, encoding: "utf8" });
}

const RUN = ["--out", folder, "--seed", String(SEED)];

function chaos(...args: string[]) {
  return command(...RUN, ...args);
}

/** A scenario that ends only with its run. */
const ENDLESS = {
  name: "endless",
  title: "Endless.",
  work: { kind: "mutex" },
  steps: [],
  afterMs: 600_000,
  expect: {},
};

test("reports a lock as not judged, rather than broken, if redis-server is missing", () => {
  const env = { ...process.env, HOLDFAST_REDIS_SERVER: join(folder, "nothing") };
  const args = [script, ...RUN, "--compare", "--only", "holdfast"];
  const { status, stdout } = spawnSync(process.execPath, args, { encoding: "utf8", env });
  expect([status, stdout]).toEqual([1, expect.stringMatching(/\? holdfast: not judged: [^]*no such file/)]);
});

test("reports a scenario as not judged if redis-server exits at once", () => {
  const env = { ...process.env, HOLDFAST_REDIS_SERVER: onPath("true") };
  const args = [script, ...RUN, "--only", "restart-empty"];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: "utf8", env });
  expect([status, stderr]).toEqual([1, expect.stringContaining("no scenario could be judged")]);
  expect(stdout).toMatch(/not judged +restart-empty/);
});

test("exits with 2 for an unwritable output folder, and with 1 for an unwritable report file", () => {
  const file = join(folder, "file");
  writeFileSync(file, "");
  const args = ["--simulated", "--seed", String(SEED), "--only", "restart-empty", "--out"];
  expect(command(...args, join(file, "runs"))).toMatchObject({
    status: 2,
    stderr: expect.stringContaining("ENOTDIR"),
  });
  const taken = join(folder, "taken");
  mkdirSync(join(taken, "report.html"), { recursive: true });
  const { status, stdout, stderr } = command(...args, taken);
  expect([status, stderr]).toEqual([1, expect.stringContaining("the report is incomplete")]);
  expect(stdout).toContain("1 passed");
});

test.each([
  [["--seed", ""], "--seed is empty"],
  [["--only", "nothing"], '--only: there is no scenario "nothing"'],
  [["--minutes", "soon"], '--minutes must be a number above 0, got "soon"'],
  [["--concurrency", "0"], '--concurrency must be a whole number above 0, got "0"'],
  [["--frobnicate"], "--frobnicate"],
])("chaos rejects %j with an explanation and exit code 2", (args, words) => {
  const { status, stderr } = command(...args);
  expect(status).toBe(2);
  expect(stderr).toContain(words);
});

test("doesn't print the password of an invalid node address", () => {
  expect(chaos("--nodes", "not a url:secret").stderr).not.toContain("secret");
});

test("--list prints the scenarios and --help the options, within 80 columns", () => {
  const runs = [command("--list"), command("--help")];
  for (const { status, signal, stderr } of runs) expect([status, signal], stderr).toEqual([0, null]);
  const [list = "", help = ""] = runs.map(({ stdout }) => stdout);
  expect(list).toContain("restart-empty");
  expect(help).toContain("--minutes M");
  for (const line of `${list}\n${help}`.split("\n")) expect(line.length, line).toBeLessThanOrEqual(80);
});

describe("a chaos run", () => {
  test("a chaos run writes a report, a summary and histories, and shows how to reproduce it", () => {
    const { status, stdout } = chaos("--simulated", "--only", "restart-empty,evicting");
    expect(status).toBe(0);
    expect(stdout).toContain("1 passed, 0 failed, 1 not run");
    const page = readFileSync(join(folder, "report.html"), "utf8");
    expect(page).toContain(`--seed ${SEED} --only restart-empty,evicting --simulated`);
    const summary = JSON.parse(readFileSync(join(folder, "summary.json"), "utf8")) as object;
    expect(summary).toMatchObject({ passed: 1, failed: 0, notRun: 1, overlapMs: 0 });
    const [line = ""] = readFileSync(join(folder, "histories", "restart-empty.jsonl"), "utf8").split("\n");
    expect(JSON.parse(line)).toHaveProperty("at");
  });

  test.each([
    [["--fail-if", "leases > 0"], "beyond the limit"],
    [["--baseline", join(folder, "earlier.json")], "worse than the earlier run"],
    [["--time-limit", "1s", "--scenarios", join(folder, "long.json")], "the time limit"],
  ])(
    "a run that fails %j exits with 1 and is marked failed in the JUnit, HTML and JSON reports",
    (args, words) => {
      writeFileSync(join(folder, "long.json"), JSON.stringify([ENDLESS]));
      writeFileSync(
        join(folder, "earlier.json"),
        JSON.stringify({
          scenarios: [{ name: "evicting", verdict: "passed", reasons: [], figures: figuresOf([]) }],
        }),
      );
      const what = args.includes("--scenarios") ? [] : ["--simulated", "--only", "counter,evicting"];
      expect(chaos(...what, ...args).status).toBe(1);
      const read = (name: string) => readFileSync(join(folder, name), "utf8");
      expect(read("junit.xml")).toMatch(new RegExp(`<failure message="[^>]*${words}`));
      expect(read("report.html")).toMatch(new RegExp(`<h1[^>]*>FAILED: [^<]*${words}`));
      expect(JSON.parse(read("summary.json"))).toMatchObject({
        verdict: "failed",
        headline: expect.stringContaining(words) as string,
      });
    },
  );

  test("loads custom scenarios from a file, and rejects invalid ones", () => {
    const scenario = {
      name: "mine",
      title: "A node dies.",
      work: { module: join(folder, "pay.mjs") },
      steps: [{ afterMs: 100, fault: { do: "kill", nodes: [1] } }],
      expect: {},
    };
    writeFileSync(
      join(folder, "pay.mjs"),
      "export default ({ locker, key }) => locker.using(key, async () => {});",
    );
    const file = join(folder, "mine.json");
    writeFileSync(file, JSON.stringify([scenario]));
    const good = chaos("--simulated", "--scenarios", file, "--only", "mine", "--fail-if", "leases < 1");
    expect([good.status, good.stdout]).toEqual([0, expect.stringContaining("✓ passed     mine")]);
    expect(readFileSync(join(folder, "junit.xml"), "utf8")).toContain('name="mine"');
    writeFileSync(file, JSON.stringify([{ ...scenario, stepps: [] }]));
    const wrong = chaos("--simulated", "--scenarios", file);
    expect([wrong.status, wrong.stderr]).toEqual([2, expect.stringContaining("did you mean steps?")]);
    writeFileSync(file, JSON.stringify([scenario, scenario]));
    expect(chaos("--scenarios", file).stderr).toContain('two scenarios have the name "mine"');
  });

  test("enforces --time-limit while a client process is stopped", () => {
    const file = join(folder, "sleeps.json");
    const stop = { once: { client: 1, has: "acquired" }, fault: { do: "stop", clients: [1] } };
    writeFileSync(file, JSON.stringify([{ ...ENDLESS, steps: [stop] }]));
    const { status, stderr } = chaos("--scenarios", file, "--time-limit", "5s");
    expect([status, stderr]).toEqual([1, expect.stringContaining("the time limit of the run was over")]);
  });

  test("a run against unreachable nodes fails with an explanation", async () => {
    const silent = [1, 2, 3].map(() => createServer((socket) => socket.destroy()).listen(0, "127.0.0.1"));
    await Promise.all(silent.map((server) => once(server, "listening")));
    const urls = silent.map((server) => `redis://127.0.0.1:${(server.address() as AddressInfo).port}`);
    const { status, stdout } = chaos("--nodes", urls.join(","), "--only", "cut-from-a-minority");
    for (const server of silent) server.close();
    expect(status).toBe(1);
    expect(stdout).toMatch(/(FAILED|not judged) +cut-from-a-minority/);
    expect(stdout).toContain("the locker was not ready within");
  });

  test.skipIf(withoutLinux)(
    `Ctrl-C stops the run and all its child processes, and finished scenarios are still reported${notRun(withoutLinux)}`,
    async () => {
      const file = join(folder, "interrupted.json");
      writeFileSync(file, JSON.stringify([{ ...ENDLESS, name: "short", afterMs: 100 }, ENDLESS]));
      const args = [...RUN, "--scenarios", file];
      const child = spawn(process.execPath, [script, ...args, "--concurrency", "1"], {
        stdio: ["ignore", "pipe", "ignore"],
      });
      let said = "";
      child.stdout.on("data", (text) => (said += String(text)));
      await waitFor(() => / short /.test(said), {
        what: "the first scenario has ended",
        timeoutMs: Infinity,
      });
      await waitFor(() => childrenOf(child.pid).length >= 5, {
        what: "three servers and clients are running",
      });
      const started = childrenOf(child.pid);
      child.kill("SIGINT");
      const [code] = (await once(child, "exit")) as [number];
      expect(code).toBe(130);
      await waitFor(() => started.every((pid) => !isRunning(pid)), { what: "all of them have ended" });
      const summary = JSON.parse(readFileSync(join(folder, "summary.json"), "utf8")) as object;
      expect(summary).toMatchObject({
        notRun: 1,
        scenarios: [{ name: "short" }, { verdict: "not run", reasons: ["SIGINT ended the run"] }],
      });
    },
  );
});
