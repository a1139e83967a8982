/** Runs every snippet of the manual as printed, with its addresses replaced by those of real test servers. */
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { runCli } from "../harness/cli.ts";
import { type ManualServers, snippetsOf, startManualServers, typeCheck } from "../harness/manual.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const snippetsIn = (language: "js" | "ts") => snippetsOf(root, language);

describe("the README and docs", () => {
  let manual: ManualServers;

  beforeAll(async () => {
    manual = await startManualServers();
  });
  afterAll(() => manual.stop());

  test("the start page's config file and commands move its first program to a quorum", async () => {
    const page = readFileSync(join(root, "docs/start.md"), "utf8");
    const [json = "", program = ""] = ["json", "js"].map(
      (kind) => page.split(`\`\`\`${kind}\n`)[1]?.split("```")[0],
    );
    await using servers = await startCluster(3);
    const { folder, remove } = makeScratch("readme");
    onTestFinished(remove);
    const env = { HOLDFAST_CONFIG: join(folder, "holdfast.json") };
    writeFileSync(
      env.HOLDFAST_CONFIG,
      json.replaceAll(/redis:[^"]+710(\d)/g, (_, n: number) => servers.urls[n - 1] ?? ""),
    );
    const [section = ""] = /^## Lock on a quorum$.*?^## /ms.exec(page) ?? [];
    const commands = [...section.matchAll(/^npx holdfast (\w+(?: --\w+)?)/gm)].map(
      ([, command = ""]) => command,
    );
    expect(commands).toEqual(["init --yes", "doctor"]);
    for (const command of commands) expect(await runCli(command.split(" "), env)).toMatchObject({ code: 0 });
    const changed = program
      .replace("createLocker }", "createLocker, loadConfig }")
      .replace(/createLocker\(\{.*\}\)/, "createLocker(loadConfig())");
    const file = join(folder, "lock.mjs");
    writeFileSync(file, changed.replace('"holdfast"', JSON.stringify(join(root, "build/src/index.js"))));
    const { stdout } = await promisify(execFile)(process.execPath, [file], {
      env: { ...process.env, ...env },
    });
    expect(stdout).toContain("invoice:42 is locked");
  });

  test("the docs contain both TypeScript and JavaScript snippets", () => {
    expect(snippetsIn("ts").length).toBeGreaterThanOrEqual(4);
    expect(snippetsIn("js").length).toBeGreaterThanOrEqual(4);
  });

  test("the TypeScript snippets in the docs type-check", async () => {
    const snippets = Object.fromEntries(snippetsIn("ts").map(({ code }, index) => [`snippet${index}`, code]));
    await typeCheck(snippets);
  });

  test.each([...snippetsIn("ts"), ...snippetsIn("js")])("the docs snippet $name runs", async (snippet) => {
    await manual.run(snippet);
  });
});
