// Walks the ways in as a new user would, each in a new clone that has no node_modules: the README's demo, its install commands,
// a git URL, and `npm ci && npm run build`. The commands and the program come from README.md itself. `npm test` is left to
// .ci/run, which calls it in its own checkout.

import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";

import { findServer, isExecutable } from "./find-server.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));
const readme = readFileSync(join(root, "README.md"), "utf8");
/** The server that the README's program expects. A private one takes its place. */
const ADDRESS = "localhost:6379";

const scratch = mkdtempSync(join(tmpdir(), "holdfast-ways-in-"));
const origin = join(scratch, "origin.git");
try {
  await walk();
} finally {
  rmSync(scratch, { recursive: true, force: true });
}

async function walk() {
  commitWorkTree();
  const first = blockAfter("# holdfast", "sh").replaceAll(/ *#.*/g, "").trim().split("\n");
  if (!first.includes("npm test"))
    throw new Error("the README no longer starts with `npm test`: change .ci/run too");
  let binary = findServer();
  for (const command of first.filter((each) => each !== "npm test")) {
    const clone = newClone();
    shell(command, clone);
    // The demo fetches a Redis server if the machine has none.
    binary ??= [join(clone, "node_modules", ".bin", "redis-server")].find(isExecutable);
  }
  shell("npm ci && npm run build", newClone());

  if (binary === undefined)
    throw new Error("the README's program needs a Redis server, and setup found none");
  const port = await freePort();
  const server = spawn(binary, ["--port", `${port}`, "--bind", "127.0.0.1", "--save", ""], {
    cwd: scratch,
    stdio: "ignore",
  });
  try {
    await once(server, "spawn");
    const program = blockAfter("# holdfast", "js");
    if (!program.includes(ADDRESS)) throw new Error(`the README's program no longer uses ${ADDRESS}`);
    const file = join(scratch, "lock.mjs");
    writeFileSync(file, program.replaceAll(ADDRESS, `127.0.0.1:${port}`));
    // The README's commands end in the application's folder.
    const lock = `cp "${file}" .\nnode lock.mjs >lock.out\ngrep "is locked" lock.out`;
    shell(`${blockAfter("## Install", "sh")}${lock}`, newClone());
    mkdirSync(join(scratch, "app"));
    shell(`npm init -y\nnpm install "git+${pathToFileURL(origin).href}"\n${lock}`, join(scratch, "app"));
  } finally {
    server.kill("SIGKILL");
  }
}

/**
 * @param {string} heading
 * @param {string} language
 */
function blockAfter(heading, language) {
  const [, code] = new RegExp(`^${heading}$.*?^\`\`\`${language}\n(.*?)^\`\`\``, "ms").exec(readme) ?? [];
  if (code === undefined) throw new Error(`README.md has no ${language} block after "${heading}"`);
  return code;
}

/** Clones then have the uncommitted changes too, and nothing that git ignores. */
function commitWorkTree() {
  execFileSync("git", ["init", "--quiet", "--bare", origin]);
  const settings = ["user.name=ci", "user.email=ci@example.invalid", "commit.gpgsign=false"];
  const git = [`--git-dir=${origin}`, `--work-tree=${root}`, ...settings.flatMap((each) => ["-c", each])];
  execFileSync("git", [...git, "add", "--all"], { cwd: root });
  execFileSync("git", [...git, "commit", "--quiet", "--no-verify", "--message", "The work tree"], {
    cwd: root,
  });
}

/** Each clone has a parent folder of its own, where the README creates the application. */
function newClone() {
  const clone = join(mkdtempSync(join(scratch, "user-")), "holdfast");
  execFileSync("git", ["clone", "--quiet", origin, clone]);
  return clone;
}

/**
 * Stops at the first command that fails, also inside `a && b`.
 *
 * @param {string} commands one on each line
 * @param {string} cwd
 */
function shell(commands, cwd) {
  console.log(`\n${commands.replaceAll(/^/gm, "$ ")}\n`);
  const script = commands
    .split("\n")
    .filter((line) => line.trim() !== "")
    .map((line) => `{ ${line}\n}`)
    .join(" && ");
  execFileSync("bash", ["-c", script], { cwd, stdio: ["ignore", "inherit", "inherit"] });
}

async function freePort() {
  const probe = createServer().listen(0, "127.0.0.1");
  await once(probe, "listening");
  const { port } = /** @type {import("node:net").AddressInfo} */ (probe.address());
  await once(probe.close(), "close");
  return port;
}
