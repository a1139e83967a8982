/** Scripts that call the last release's command line keep working: they get the same exit codes and `--json` fields. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { expect, test } from "vitest";

import { initialize, startFleet } from "../harness/fleet.ts";
import { type Build, CHECKOUTS, RELEASE } from "./release.ts";
import { BUILDS } from "./servers/fleet.ts";

/** Extensions are late on a busy machine. */
const RUN = ["run", "--key", "k", "--ttl", "10s", "--"];
const NODE = [process.execPath, "-e"];
const HAS_VARIABLES = `process.exit(["KEY", "FENCE", "HOLDER"].every((name) => process.env["HOLDFAST_" + name]) ? 3 : 4)`;
/** Overwrites the key on the server, and waits to be stopped. */
const LOSES_LOCK = `const { hostname, port } = new URL(process.env.HOLDFAST_NODES);
require("node:net").connect(port, hostname).write("SET lost other\\r\\n"); setInterval(() => {}, 1_000)`;

/** Another client holds the key `held`, until the last call. */
const CALLS: Readonly<Record<string, readonly string[]>> = {
  ...Object.fromEntries(
    [
      "--version",
      "no-such-command",
      "list --no-such-flag",
      "hold k --wait 5",
      "init --dry-run --json",
      "init --yes --json",
      "doctor --json",
      "list --json",
      "inspect held --json",
      "inspect free --json",
      "inspect free --permits 1 --json",
      "hold k --max 1ms --json",
      "hold held",
      "bench --for 10ms --at 1 --json",
      "run --key held -- true",
      "run --key k",
    ].map((line) => [line, line.split(" ")]),
  ),
  "run of a command that reads its variables": [...RUN, ...NODE, HAS_VARIABLES],
  "run of a missing command": [...RUN, "/no/such/command"],
  "run of a command that a signal ends": [...RUN, "sh", "-c", "kill -TERM $$"],
  "run that loses its lock": ["run", "--key", "lost", "--ttl", "5s", "--", ...NODE, LOSES_LOCK],
  "release --dry-run": ["release", "held", "--dry-run", "--json"],
  "release --force": ["release", "held", "--force", "--yes", "--json"],
};

/** A line for each exit code and JSON field. */
async function observed(build: Build): Promise<string[]> {
  await using servers = await startFleet(1);
  await using holder = BUILDS[build].createLocker({
    mode: "single",
    nodes: servers.urls,
    nodeTimeoutMs: 5_000,
    maxTtlMs: 600_000,
  });
  await initialize(holder, { force: true });
  await (await holder.acquire("held", { ttlMs: 600_000 })).detach();
  const env = {
    PATH: process.env["PATH"],
    HOLDFAST_NODES: servers.urls[0],
    HOLDFAST_NODE_TIMEOUT_MS: "4000",
  };
  const lines: string[] = [];
  for (const [name, args] of Object.entries(CALLS)) {
    const main = join(CHECKOUTS[build], "dist/cli/main.js");
    const child = spawn(process.execPath, [main, ...args], { env, stdio: ["ignore", "pipe", "ignore"] });
    const [out, [code]] = await Promise.all([text(child.stdout), once(child, "close")]);
    const fields = args.includes("--json") ? documentsIn(out).flatMap((each) => fieldsOf(each, "")) : [];
    lines.push(`${name}: exits with ${code}`, ...fields.map((field) => `${name}: has ${field}`));
  }
  return [...new Set(lines)];
}

/** One JSON document over several lines, or one on each line. */
function documentsIn(out: string): unknown[] {
  return (/^[[{]\n/.test(out) ? [out] : out.trim().split("\n")).map((each): unknown => JSON.parse(each));
}

function fieldsOf(value: unknown, path: string): string[] {
  if (Array.isArray(value)) return value.flatMap((each) => fieldsOf(each, `${path}[]`));
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([name, part]) => [
    `${path}.${name}`,
    ...fieldsOf(part, `${path}.${name}`),
  ]);
}

test("today's command line has the exit codes and JSON fields of the last release", async () => {
  const [released, today] = await Promise.all([observed("released"), observed("today")]);
  expect(released).toEqual(
    expect.arrayContaining(["hold held: exits with 75", "list --json: has .locks[].key"]),
  );
  const changed = released.filter((line) => !today.includes(line));
  expect(changed.toSorted()).toEqual(Object.keys(RELEASE.differences.commands).toSorted());
});
