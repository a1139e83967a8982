/** The release check in a repository whose checks only note that they ran. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { checksWith } from "../../scripts/release-checks.mjs";
import config from "../../vitest.config.ts";

function repository(commands: Record<string, string>) {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-release-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const noted = Object.entries(commands).map(([name, command]) => [name, `echo ${name} >>ran; ${command} #`]);
  writeFileSync(join(cwd, "package.json"), JSON.stringify({ scripts: Object.fromEntries(noted) as object }));
  writeFileSync(join(cwd, ".gitignore"), "reports\nran\nmended\n");
  const git = (...args: string[]) =>
    execFileSync(
      "git",
      ["-c", "user.name=t", "-c", "user.email=t@t", "-c", "commit.gpgsign=false", ...args],
      { cwd },
    );
  git("init", "--quiet");
  git("add", ".");
  git("commit", "--quiet", "-m", "first");
  const check = async (
    flags: string[] = [],
    { stopsAt, seed = "" }: { stopsAt?: string; seed?: string } = {},
  ) => {
    writeFileSync(join(cwd, "ran"), "");
    const args = [resolve("scripts/release-check.mjs"), ...flags, ...Object.keys(commands)];
    const child = spawn(process.execPath, args, { cwd, env: { ...process.env, HOLDFAST_SEED: seed } });
    let out = "";
    child.stdout.on("data", (data: Buffer) => {
      out += String(data);
      if (stopsAt !== undefined && String(data).includes(stopsAt)) child.kill("SIGINT");
    });
    const [status] = (await once(child, "close")) as [number];
    return { status, out, ran: readFileSync(join(cwd, "ran"), "utf8").split("\n").filter(Boolean) };
  };
  const write = (path: string, text = "") => {
    mkdirSync(dirname(join(cwd, path)), { recursive: true });
    writeFileSync(join(cwd, path), text);
  };
  return { check, write, git };
}

test("after Ctrl-C, it says what is left, and continues there", async () => {
  const { check, write } = repository({
    docs: "true",
    proofs: "test -e mended || exec node -e 'console.log(`waits`); setInterval(() => {}, 1e3)'",
    soak: "true",
  });
  expect(await check([], { stopsAt: "waits" })).toMatchObject({ status: 3, ran: ["docs", "proofs"] });
  expect(await check(["--status"])).toMatchObject({
    status: 3,
    ran: [],
    out: expect.stringMatching(
      /docs +\d+\.\d min  passed\nproofs +left\nsoak +left\ntogether +\d+\.\d min/,
    ) as string,
  });
  write("mended");
  expect(await check()).toMatchObject({ status: 0, ran: ["proofs", "soak"] });
});

test("neither a failed nor an incomplete check has passed", async () => {
  const { check, write } = repository({
    docs: "echo not run: no tool; exit 2",
    proofs: "echo not run: no browser",
    soak: "test -e mended",
  });
  expect(await check()).toMatchObject({ status: 1 });
  write("mended");
  expect(await check()).toMatchObject({ status: 3, ran: ["docs", "proofs", "soak"] });
});

test("a result stands until a file that the check depends on changes, committed or not", async () => {
  const { check, write, git } = repository({ check: "true", soak: "true", sim: "true" });
  write("test/sim/main.ts", 'import "../harness/rule.ts";');
  write("test/harness/rule.ts", 'import "./helper.ts";');
  write("test/harness/helper.ts");
  expect(await check()).toMatchObject({ status: 0, ran: ["check", "soak", "sim"] });
  git("add", ".");
  git("commit", "--quiet", "-m", "second");
  expect(await check()).toMatchObject({ status: 0, ran: [] });
  write("docs/page.md");
  expect(await check()).toMatchObject({ ran: ["check"] });
  write("benchmarks/soak/other.ts");
  expect(await check()).toMatchObject({ ran: ["check", "soak"] });
  write("test/harness/helper.ts", "export {};");
  expect(await check()).toMatchObject({ ran: ["check", "sim"] });
  git("rm", "--quiet", "--force", "test/harness/helper.ts");
  expect(await check(["--status"])).toMatchObject({ out: expect.stringMatching(/sim +left/) as string });
});

test("another seed repeats only the random checks, and --again all", async () => {
  const { check } = repository({ soak: "true", mutants: "echo seed $HOLDFAST_SEED", sim: "true" });
  expect(await check()).toMatchObject({ ran: ["soak", "mutants", "sim"] });
  expect(await check([], { seed: "7" })).toMatchObject({
    ran: ["mutants", "sim"],
    out: expect.stringContaining("seed 7") as string,
  });
  expect(await check(["--again"], { seed: "7" })).toMatchObject({ ran: ["soak", "mutants", "sim"] });
});

test("a check whose inputs change while it runs has no result", async () => {
  const { check } = repository({ check: "echo >>edited" });
  expect(await check()).toMatchObject({ status: 3, ran: ["check"] });
});

test("a run of other checks in the same clone keeps its results", async () => {
  const other = `node ${JSON.stringify(resolve("scripts/release-check.mjs"))} soak`;
  const { check } = repository({ docs: other, proofs: "true", soak: "true" });
  expect(await check()).toMatchObject({ status: 0, ran: ["docs", "soak", "proofs"] });
});

test("it runs every project of the tests and every check of their page, and only scripts and inputs that exist", () => {
  const { scripts } = JSON.parse(readFileSync("package.json", "utf8")) as { scripts: object };
  const checks = Object.values(checksWith("1"));
  const words = checks.flatMap(({ run }) => run);
  const [table = ""] = /^## Long checks$.*?^## /ms.exec(readFileSync("test/README.md", "utf8")) ?? [];
  const documented = [...table.matchAll(/^\| `([a-z:]+)` /gm)].map(([, name]) => name);
  expect(documented).toContain("soak");
  const projects = config({ mode: "all", command: "serve" }).test?.projects as { test: { name: string } }[];
  expect(words).toEqual(expect.arrayContaining([...documented, ...projects.map((each) => each.test.name)]));
  expect(Object.keys(scripts)).toEqual(expect.arrayContaining(checks.map(({ run }) => run[0])));
  for (const path of new Set(checks.flatMap(({ inputs }) => inputs)))
    expect(execFileSync("git", ["ls-files", "--", path], { encoding: "utf8" }), path).not.toBe("");
});
