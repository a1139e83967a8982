/** Runs every snippet of the manual as printed, with its addresses replaced by those of real test servers. */
import { execFile } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";

import { makeScratch } from "../../lab/chaos/machine/scratch.ts";
import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { type RedisCluster, startRedisCluster } from "../../lab/chaos/servers/redis-cluster.ts";
import { runCli } from "../harness/cli.ts";
import { startFleet } from "../harness/fleet.ts";
import { runModules, runProgram, runScript } from "../harness/program.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const docs = ["docs", "docs/guides"].flatMap((folder) =>
  readdirSync(join(root, folder)).map((name) => join(folder, name)),
);
const pages = ["README.md", ...docs.filter((name) => name.endsWith(".md"))];
const snippetsIn = (language: "js" | "ts"): { readonly name: string; readonly code: string }[] =>
  pages.flatMap((page) =>
    [
      ...readFileSync(join(root, page), "utf8").matchAll(new RegExp(`\`\`\`${language}\n(.*?)\`\`\``, "gs")),
    ].map(([, code = ""], index) => ({ name: `${page}, ${language} ${index + 1}`, code })),
  );
/** Ends TypeScript snippets that leave their locker open. JavaScript snippets must end by themselves. */
const END = "\nsetTimeout(() => process.exit(), 0);\n";

describe("the README and docs", () => {
  let cluster: Cluster;
  let redisCluster: RedisCluster;

  beforeAll(async () => {
    [cluster, redisCluster] = await Promise.all([startFleet(3), startRedisCluster({ replicas: 0 })]);
  });
  afterAll(() => Promise.all([cluster.stop(), redisCluster.stop()]));

  /** The pages give the servers of a Redis Cluster other addresses. */
  const onServers = (code: string): string =>
    [
      ["redis://localhost:6379", cluster.urls[0] ?? ""] as const,
      ['host: "localhost", port: 6379', `host: "127.0.0.1", port: ${cluster.nodes[0]?.port}`] as const,
      ...cluster.urls.map((url, index) => [`redis://10.0.0.${index + 1}:6379`, url] as const),
      ...redisCluster.urls.map((url, index) => [`redis://10.1.0.${index + 1}:6379`, url] as const),
    ].reduce((text, [address, url]) => text.replaceAll(address, url), code);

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
    // Exits before the snippets run: the tests below run each in its own process.
    await runModules({ exit: "process.exit();", ...snippets });
  });

  test.each(snippetsIn("ts"))("the docs snippet $name runs", async ({ code }) => {
    // node:test keeps running after the module has been evaluated.
    await runProgram(onServers(code + (code.includes('"node:test"') ? "" : END)));
  });

  test.each(snippetsIn("js"))("the docs snippet $name runs unchanged and exits", async ({ code }) => {
    await runScript(onServers(code));
  });
});
