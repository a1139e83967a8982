/** The release check in a repository whose checks only note that they ran. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";

import { expect, onTestFinished, test } from "vitest";

import { CHECKS } from "../../scripts/release-checks.mjs";

function repository(commands: Record<string, string>) {
  const cwd = mkdtempSync(join(tmpdir(), "holdfast-release-"));
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  const noted = Object.entries(commands).map(([name, command]) => [
    name,
    `echo ${name} $HOLDFAST_SEED >>ran; ${command}`,
  ]);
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
  const check = async (flags: string[] = [], stopsAt?: string) => {
    writeFileSync(join(cwd, "ran"), "");
    const args = [resolve("scripts/release-check.mjs"), ...flags, ...Object.keys(commands)];
    const child = spawn(process.execPath, args, { cwd, env: { ...process.env, HOLDFAST_SEED: "" } });
    let out = "";
    child.stdout.on("data", (data: Buffer) => {
      out += String(data);
      if (stopsAt !== undefined && String(data).includes(stopsAt)) child.kill("SIGINT");
    });
    const [status] = (await once(child, "close")) as [number];
    const lines = readFileSync(join(cwd, "ran"), "utf8").split("\n").filter(Boolean);
    const [ran, seeds] = [0, 1].map((place) => lines.map((line) => line.split(" ")[place]));
    return { status, out, ran, seeds };
  };
  return { check, write: (name: string) => writeFileSync(join(cwd, name), "") };
}

test("after Ctrl-C, it says what is left, and continues there with the same seed", async () => {
  const { check, write } = repository({
    proofs: "true",
    model: "test -e mended || exec node -e 'console.log(`waits`); setInterval(() => {}, 1e3)'",
    spec: "true",
  });
  const first = await check([], "waits");
  expect(first).toMatchObject({ status: 3, ran: ["proofs", "model"] });
  expect(await check(["--status"])).toMatchObject({
    status: 3,
    ran: [],
    out: expect.stringMatching(/proofs .* passed\nmodel +left\nspec +left/) as string,
  });
  write("mended");
  expect(await check()).toMatchObject({ status: 0, ran: ["model", "spec"], seeds: first.seeds });
});

test("neither a failed nor an incomplete check has passed, and a changed file starts all over", async () => {
  const { check, write } = repository({
    proofs: "true",
    model: "test -e mended",
    spec: "echo not run: no Spin",
  });
  expect(await check()).toMatchObject({ status: 1 });
  write("mended");
  expect(await check()).toMatchObject({ status: 3, ran: ["model", "spec"] });
  write("new.ts");
  expect(await check()).toMatchObject({ ran: ["proofs", "model", "spec"] });
});

test("a run of other checks in the same clone shares the seed, and keeps its results", async () => {
  const other = `HOLDFAST_SEED= node ${JSON.stringify(resolve("scripts/release-check.mjs"))} spec`;
  const { check } = repository({ proofs: other, model: "true", spec: "true" });
  const { seeds, ...first } = await check();
  expect(first).toMatchObject({ status: 0, ran: ["proofs", "spec", "model"] });
  expect(new Set(seeds).size).toBe(1);
  expect(await check(["--again"])).toMatchObject({ status: 0, ran: first.ran });
});

test("it runs every long check of the manual, and only scripts that exist", () => {
  const { scripts } = JSON.parse(readFileSync("package.json", "utf8")) as { scripts: object };
  const run = Object.values(CHECKS).map((check) => check("1")[0]);
  const [, table = ""] = readFileSync("test/README.md", "utf8").split("## Long checks");
  expect(run).toEqual(
    expect.arrayContaining([...table.matchAll(/^\| `([a-z:]+)` /gm)].map(([, name]) => name)),
  );
  expect(Object.keys(scripts)).toEqual(expect.arrayContaining(run));
});
