/** Tests the adapter templates in each installed language, the documented messages and the adapter checker. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, describe, expect, test } from "vitest";

import { checkAdapter, type Finding } from "../../lab/chaos/adapters/check.ts";
import { messageIn, problemsOfAnswer, problemsOfHello } from "../../lab/chaos/adapters/messages.ts";
import { onPath } from "../../lab/chaos/machine/on-path.ts";

const docs = fileURLToPath(new URL("../../docs", import.meta.url));
const script = fileURLToPath(new URL("../../build/test/chaos/main.js", import.meta.url));
const folder = mkdtempSync(join(tmpdir(), "holdfast-adapters-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

const template = (name: string): string => join(docs, "adapters", name);

/** The Go template is compiled first. */
const STARTS: readonly [name: string, program: string, start: () => string[]][] = [
  ["adapter.mjs", "node", () => ["node", template("adapter.mjs")]],
  ["adapter.py", "python3", () => ["python3", template("adapter.py")]],
  ["adapter.php", "php", () => ["php", template("adapter.php")]],
  ["adapter.go", "go", builtGo],
  ["Adapter.java", "java", () => ["java", template("Adapter.java")]],
];

function builtGo(): string[] {
  const program = join(folder, "go-adapter");
  const { status, stderr } = spawnSync("go", ["build", "-o", program, template("adapter.go")], {
    encoding: "utf8",
    env: { ...process.env, GOPROXY: "off" },
  });
  expect(status, stderr).toBe(0);
  return [program];
}

async function problemsOf(command: readonly string[]): Promise<string[]> {
  const findings: Finding[] = [];
  const isFine = await checkAdapter(command, (finding) => findings.push(finding));
  const problems = findings.flatMap((finding) => finding.problems);
  expect(isFine).toBe(problems.length === 0);
  return problems;
}

describe("adapter templates", () => {
  test("every adapter template in docs/adapters is covered by these tests", () => {
    const names = readdirSync(join(docs, "adapters"));
    expect(STARTS.map(([name]) => name).toSorted()).toEqual(names.toSorted());
  });

  for (const [name, program, start] of STARTS)
    test(`the template ${name} passes the adapter check`, async ({ skip }) => {
      skip(onPath(program) === undefined, `not run: there is no ${program} on PATH`);
      expect(await problemsOf(start())).toEqual([]);
    });
});

test("every adapter message shown in fault-injection.md is valid", () => {
  const page = readFileSync(join(docs, "fault-injection.md"), "utf8");
  const lines = [...page.matchAll(/```json\n(.*?)```/gs)].flatMap(([, code = ""]) => code.trim().split("\n"));
  const said = lines.filter((line) => !line.includes('"do":')).map(messageIn);
  expect(said.length).toBeGreaterThan(5);
  for (const message of said) {
    expect(message).not.toHaveProperty("problem");
    if (!("reply" in message)) continue;
    expect(problemsOfAnswer(message.reply)).toEqual([]);
    if ("name" in message.reply) expect(problemsOfHello(message.reply)).toEqual([]);
  }
});

/** A bug to insert into the template, and the expected message. */
const MISTAKES: readonly [mistake: string, from: string, to: string, words: string][] = [
  ["a clock in seconds", "=> performance.now()", "=> performance.now() / 1000", "it must be milliseconds"],
  [
    "logs on standard output",
    "let server",
    'console.log("ready");\nlet server',
    'not a JSON object: "ready"',
  ],
  ["a lock that doesn't exclude", " NX PX", " PX", "a second process was given the lock"],
  [
    "an expiry taken from the wall clock",
    "until: asked + ttlMs",
    "until: Date.now() + ttlMs",
    "times of the same clock",
  ],
  ["a release that does nothing", "endIn(0)", "({})", "the lock had been released"],
  ["an unknown capability", '["extend"]', '["renew"]', '"renew", which is not an ability'],
  ["a missing fence", '["extend"]', '["fence"]', 'has no "fence"'],
  ["a quorum lock on only one server", '["extend"]', '["quorum"]', "only 1 of 3 servers have the lock"],
  ["missing auto-extension", '["extend"]', '["keep"]', "another process got the lock after"],
  ["a lock on the wrong key", "const mine = `", "const mine = `my:", 'no server has the key "checked"'],
  ["a failure reply without a reason", "why: error.message", "", 'needs "why"'],
  ["a missing library version", ', version: "1"', "", '"version" must be the version of the library'],
  ["an adapter that never exits", "process.exit();", "setInterval(() => {}, 1000);", "it still ran after"],
  ["a crash", "const asked = now();", "process.exit(3);", "ended (exit code 3)"],
];

describe("the adapter checker", () => {
  test.each(MISTAKES)("check-adapter detects %s", async (mistake, from, to, words) => {
    const code = readFileSync(template("adapter.mjs"), "utf8");
    expect(code).toContain(from);
    const file = join(folder, `${mistake.replaceAll(" ", "-")}.mjs`);
    writeFileSync(file, code.replace(from, to));
    expect((await problemsOf(["node", file])).join("\n")).toContain(words);
  });

  test("check-adapter reports a nonexistent program or a missing command", async () => {
    expect((await problemsOf([join(folder, "nothing")])).join()).toMatch(/could not be started|ended/);
    const { status, stderr } = spawnSync(process.execPath, [script, "check-adapter"], { encoding: "utf8" });
    expect(status).toBe(2);
    expect(stderr).toContain("needs the command of the adapter");
  });
});
