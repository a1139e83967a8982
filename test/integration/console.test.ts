/** The manual's terminal sessions match real output, apart from fences, IDs, times and column widths. */
import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { expect, test } from "vitest";

import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../src/index.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));
const HOLDFAST = `holdfast() { "${process.execPath}" "${join(root, "build/cli/main.js")}" "$@"; }`;

/** A command says this if a busy machine delays its first lock by half a second. */
const SLOW_START =
  /^holdfast: waits for \S+ \(.*\): (the key looks free.*|too few servers have said.*|\d of \d nodes may vote(; \S+ not connected yet)+)\n/m;

/** What is typed, and what is shown after it. */
function sessionsOf(page: string): { readonly typed: string; readonly shown: string }[] {
  const blocks = [...readFileSync(join(root, page), "utf8").matchAll(/```console\n(.*?)```/gs)];
  return blocks.flatMap(([, block = ""]) =>
    block
      .split(/^\$ /m)
      .filter((part) => part !== "")
      .map((part) => {
        const [typed = "", ...shown] = part.split("\n");
        return { typed, shown: shown.join("\n") };
      }),
  );
}

function inGeneral(text: string): string {
  return text
    .replaceAll(/\b\d{16}\b/g, "FENCE")
    .replaceAll(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\.\w+/g, "ID")
    .replaceAll(/\d+(\.\d+)? m?s\b/g, "TIME")
    .replaceAll(/ {2,}/g, " ")
    .trim();
}

test("only docs/cli.md contains terminal sessions", () => {
  const pages = ["docs"].flatMap((folder) =>
    readdirSync(join(root, folder)).map((name) => join(folder, name)),
  );
  const withSessions = [...pages.filter((page) => page.endsWith(".md")), "README.md"].filter(
    (page) => sessionsOf(page).length > 0,
  );
  expect(withSessions).toEqual(["docs/cli.md"]);
});

test("the terminal sessions in docs/cli.md match the real output", async () => {
  await using cluster = await startCluster(3);
  const folder = mkdtempSync(join(tmpdir(), "holdfast-console-"));
  try {
    for (const program of ["make-report", "scheduler"])
      writeFileSync(join(folder, program), "#!/bin/sh\nexit 0\n", { mode: 0o755 });
    await using holder = createLocker({
      mode: "quorum",
      nodes: cluster.urls,
      owner: "web-3:812",
      ttlMs: 50_000,
    });
    await holder.init();
    const places = cluster.nodes.map(({ port }, index) => [`10.0.0.${index + 1}:6379`, `127.0.0.1:${port}`]);
    const exports: string[] = [];
    for (const { typed, shown } of sessionsOf("docs/cli.md")) {
      if (typed.startsWith("holdfast inspect")) {
        const lease = await holder.acquire("report:nightly");
        // The servers learn the fence with the lease's next request.
        await lease.extend();
        await cluster.nodes[2]?.kill();
      }
      const command = places.reduce(
        (text, [printed = "", real = ""]) => text.replaceAll(printed, real),
        typed,
      );
      if (command.startsWith("export ")) exports.push(command);
      const script = [HOLDFAST, ...exports, `${command} 2>&1`].join("\n");
      const env = { PATH: process.env["PATH"] }; // The test run's HOLDFAST_ variables would cause warnings.
      const { stdout } = spawnSync("bash", ["-c", script], { cwd: folder, env, encoding: "utf8" });
      const seen = places.reduce((text, [printed = "", real = ""]) => text.replaceAll(real, printed), stdout);
      expect(inGeneral(seen.replace(SLOW_START, "")), typed).toBe(inGeneral(shown));
    }
    await holder.close({ withinMs: 0 });
  } finally {
    rmSync(folder, { recursive: true });
  }
});
