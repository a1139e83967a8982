/** Sound and broken locks of a project, through `holdfast chaos --compare`. */
import { execFile } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { afterAll, beforeAll, expect, test } from "vitest";

import { isWhole } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";
import { LOCKS } from "./locks.ts";
import { MISSING_MS, Verdicts } from "./verdicts.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const project = mkdtempSync(join(tmpdir(), "holdfast-installed-"));
afterAll(() => rmSync(project, { recursive: true, force: true }));

/** Redlock with a release that deletes whatever is there. */
const BROKEN = `exports.default = class {
  constructor(clients) { this.clients = clients; }
  on() {}
  async acquire([key], ttlMs) {
    for (let tries = 0; tries < 30; tries++) {
      const votes = await Promise.all(this.clients.map((client) => client.set(key, "taken", "PX", ttlMs, "NX")));
      const release = () => Promise.all(this.clients.map((client) => client.del(key)));
      if (votes.every((vote) => vote === "OK")) return { expiration: Date.now() + ttlMs - 50, release };
      await Promise.all(this.clients.map((client, index) => votes[index] === "OK" && client.del(key)));
      await new Promise((resolve) => setTimeout(resolve, 100));
    }
    throw new Error("taken");
  }
};`;

beforeAll(() => {
  const modules = join(project, "node_modules");
  mkdirSync(join(modules, "redlock"), { recursive: true });
  writeFileSync(join(project, "package.json"), "{}");
  symlinkSync(join(root, "node_modules", "ioredis"), join(modules, "ioredis"));
  writeFileSync(join(modules, "redlock", "package.json"), '{ "name": "redlock", "version": "9.0.0" }');
  writeFileSync(join(modules, "redlock", "index.js"), BROKEN);
});

const BUSY = "not judged: this machine stalled";
const verdicts = new Verdicts();

type Run = Awaited<ReturnType<typeof run>>;

/** Resolves to whether the machine was too busy for a verdict on this scenario. */
async function isUnjudged(scenario: string, runs: () => Promise<Run[]>, check: (run: Run) => void) {
  const reason = await verdicts.play([scenario], async () => {
    const all = await runs();
    const judged = all.filter(({ text }) => !text.includes(BUSY));
    judged.forEach(check);
    return judged.length === 0 ? BUSY : undefined;
  });
  return reason !== undefined;
}

test("--compare detects an installed library that deletes another client's lock", async ({ skip }) => {
  const runs = async () => [await run("--compare", "--only", "redlock,late-release")];
  const isBusy = await isUnjudged("late-release", runs, ({ code, text }) => {
    expect(text).toMatch(
      /✗ redlock 9\.0\.0: deleted another client's lock: two holders for .* after a late release/,
    );
    expect(code).toBe(1);
  });
  skip(isBusy, BUSY);
});

test("--compare detects that the example lock in fault-injection.md deletes another client's lock", async ({
  skip,
}) => {
  const page = readFileSync(join(root, "docs", "fault-injection.md"), "utf8");
  writeFileSync(join(project, "lock.mjs"), /```mjs \[lock\.mjs\]\n(.*?)```/s.exec(page)?.[1] ?? "");
  const runs = async () => [await run("--compare", "--only", "./lock.mjs,late-release")];
  const isBusy = await isUnjudged("late-release", runs, ({ code, text }) =>
    expect([code, text]).toEqual([1, expect.stringContaining("./lock.mjs: deleted another client's lock")]),
  );
  skip(isBusy, BUSY);
});

for (const [name, scenario, sentence, source] of LOCKS.filter(([each]) => isWhole || each === "get-del"))
  test.concurrent(`--compare reports '${sentence}' for ${name}`, async ({ skip }) => {
    const file = `./${name}.mjs`;
    writeFileSync(join(project, file), source);
    const runs = async () => [await run("--compare", "--only", `${file},${scenario}`, "--out", name)];
    const isBusy = await isUnjudged(scenario, runs, ({ code, text }) => {
      expect(text).toContain(`${file}: ${sentence}`);
      expect(code).toBe(sentence.startsWith("one holder") ? 0 : 1);
    });
    skip(isBusy, BUSY);
  });

test("each scenario of these comparisons was judged", { timeout: MISSING_MS }, async () => {
  expect(await verdicts.missing()).toEqual({});
});

function run(...args: string[]): Promise<{ code: unknown; text: string }> {
  const script = join(root, "build", "test", "chaos", "main.js");
  return new Promise((resolve) => {
    execFile(
      process.execPath,
      [script, "--seed", String(SEED), ...args],
      { cwd: project },
      (error, stdout, stderr) =>
        resolve({ code: error?.code ?? 0, text: (stdout + stderr).replaceAll(/\s+/g, " ") }),
    );
  });
}
