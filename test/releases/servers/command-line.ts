/** What scripts use of the command line: its commands and flags, the exit codes, and the fields of `--json`. */
import { execFile } from "node:child_process";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { startCluster } from "../../../lab/chaos/servers/cluster.ts";
import { createLocker } from "../../../src/index.ts";
import { CLI_MAIN } from "../../harness/cli.ts";
import type { Said } from "../program/differences.ts";

const DRIVER = fileURLToPath(new URL("drive-cli.mjs", import.meta.url));

const NODE = [process.execPath, "-e"];
/** The lock's variables are in the environment of the command. */
const TELLS_VARIABLES = `process.exit(["KEY", "FENCE", "HOLDER"].every((name) => process.env["HOLDFAST_" + name]) ? 3 : 4)`;
/** Deletes the key on the server, and waits to be stopped. */
const LOSES_LOCK = `const { hostname, port } = new URL(process.env.HOLDFAST_NODES);
require("node:net").connect(port, hostname).write("DEL lost\\r\\n"); setInterval(() => {}, 1_000)`;

/** A long ttl, since extensions are late on a busy machine. */
const LONG = ["--ttl", "60s"];

/** Command lines by test name. Another client holds the key `held`. */
const CALLS: Readonly<Record<string, readonly string[]>> = {
  "--version": ["--version"],
  "help run": ["help", "run"],
  "no command": [],
  "an unknown command": ["no-such-command"],
  "an unknown flag": ["list", "--no-such-flag"],
  "a wrong value": ["hold", "k", "--wait", "5"],
  "init --yes --json": ["init", "--yes", "--json"],
  "init --dry-run --json": ["init", "--dry-run", "--json"],
  "doctor --json": ["doctor", "--json"],
  "list --json": ["list", "--json"],
  "inspect of a held key --json": ["inspect", "held", "--json"],
  "inspect of a free key --json": ["inspect", "free", "--json"],
  "inspect --permits --json": ["inspect", "free", "--permits", "1", "--json"],
  "hold --json": ["hold", "k", "--max", "1ms", "--json"],
  "hold of a held key": ["hold", "held"],
  "bench --json": ["bench", "--for", "10ms", "--at", "1", "--json"],
  "run with a command that ends with 3": ["run", "--key", "k", ...LONG, "--", ...NODE, TELLS_VARIABLES],
  "run of a held key": ["run", "--key", "held", "--", "true"],
  "run without a command": ["run", "--key", "k"],
  "run of a command that is not there": ["run", "--key", "k", ...LONG, "--", "/no/such/command"],
  "run of a command that a signal ends": ["run", "--key", "k", ...LONG, "--", "sh", "-c", "kill -TERM $$"],
  "run whose lock is lost": ["run", "--key", "lost", "--ttl", "5s", "--quiet", "--", ...NODE, LOSES_LOCK],
  "run without servers": ["run", "--key", "k", "--nodes", "redis://127.0.0.1:1", "--", "true"],
  "release --dry-run --json": ["release", "held", "--dry-run", "--json"],
  "release --force --json": ["release", "held", "--force", "--yes", "--json"],
};

/** Busy machines answer late. */
const PATIENCE_MS = "4000";
const COMMANDS = "run lead hold list top serve inspect watch release init doctor bench demo chaos sim".split(
  " ",
);

/** `main` is the command's entry module. On the server at `url`, another client holds the key `held`. */
async function commandLineOf(main: string, url: string): Promise<Said> {
  const [flags, answers] = await Promise.all([
    driven(
      main,
      COMMANDS.map((name) => [name]),
      url,
      "--flags",
    ),
    driven(main, Object.values(CALLS), url),
  ]);
  const commands = COMMANDS.map((name, index) => [`holdfast ${name}`, flags[index] ?? "no such command"]);
  const calls = Object.keys(CALLS).map((name, index) => {
    const { code, out } = answers[index] as { readonly code: number; readonly out: string };
    const json = name.endsWith("--json") ? { fields: documentsIn(out).map(fieldsOf) } : {};
    return [`holdfast: ${name}`, { "exit code": code, ...json }];
  });
  return Object.fromEntries([...commands, ...calls]) as Said;
}

/** Records today's command line on a new server. */
export async function commandLineNow(cleanUp: (end: () => Promise<void>) => void): Promise<Said> {
  const servers = await startCluster(1);
  cleanUp(() => servers.stop());
  const holder = createLocker({ mode: "single", nodes: servers.urls, nodeTimeoutMs: 5_000 });
  cleanUp(() => holder.close({ withinMs: 0 }));
  await holder.acquire("held", { autoExtend: true, owner: "stranger" });
  return commandLineOf(CLI_MAIN, servers.urls[0] ?? "");
}

async function driven(main: string, calls: readonly (readonly string[])[], url: string, ...more: string[]) {
  const args = [DRIVER, main, JSON.stringify(calls), ...more];
  const env = { PATH: process.env["PATH"], HOLDFAST_NODES: url, HOLDFAST_NODE_TIMEOUT_MS: PATIENCE_MS };
  const { stdout } = await promisify(execFile)(process.execPath, args, { env, maxBuffer: 2 ** 26 });
  return JSON.parse(stdout) as readonly unknown[];
}

/** Parses one multi-line JSON document, or one per line. */
function documentsIn(out: string): readonly unknown[] {
  const isSpread = /^[[{]\n/.test(out);
  return (isSpread ? [out] : out.trim().split("\n")).map((text) => JSON.parse(text) as unknown);
}

/** The names and types of the fields. The first element represents an array. */
function fieldsOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.slice(0, 1).map(fieldsOf);
  if (typeof value !== "object" || value === null) return value === null ? "null" : typeof value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, fieldsOf(part)]));
}
