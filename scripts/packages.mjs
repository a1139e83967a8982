// Installs missing dependencies. package.json has those of the build and the demo, test/package.json the rest. They share one
// lockfile and one node_modules, and .npmrc makes npm skip the second part by default.
//
//   node scripts/packages.mjs [--build]     --build: the first part only

import { existsSync, readFileSync, realpathSync, rmSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { npm } from "./npm.mjs";

const root = fileURLToPath(new URL("..", import.meta.url));

/** npm's record of what is installed. */
const RECORD = "node_modules/.package-lock.json";

/** Workspace folders, as named in package-lock.json. */
const PARTS = { build: [""], all: ["", "test"] };

/** Detects an unreachable registry in seconds rather than minutes. */
const PATIENCE = ["--fetch-retry-mintimeout=1000", "--fetch-retry-maxtimeout=5000", "--fetch-timeout=60000"];
/** Flags of the calling npm command, such as `npm pack --dry-run --json`, must not affect the install. */
const NOT_PASSED_ON =
  /^npm_config_(?:dry_run|force|global|ignore_scripts|include|install_links|json|location|omit|only|pack_destination|package_lock_only|production|save.*|workspaces?)$/i;

const NO_ANSWER =
  /\b(?:ECONNREFUSED|ECONNRESET|ENOTFOUND|EAI_AGAIN|ETIMEDOUT|EHOSTUNREACH|ENETUNREACH|ERR_SOCKET_TIMEOUT|FETCH_ERROR)\b/;
/** npm and apt print the reason for a failure last. */
const REASON_LINES = 8;

/** Its message says the one thing that is missing. */
export class Stop extends Error {}

if (realpathSync(process.argv[1] ?? "") === fileURLToPath(import.meta.url)) {
  orSay(() => withPackages(process.argv.includes("--build") ? "build" : "all"));
}

/**
 * @param {() => void} work
 * @returns {boolean} whether it is done; where something is missing, one sentence said so
 */
export function orSay(work) {
  try {
    work();
    return true;
  } catch (error) {
    if (!(error instanceof Stop)) throw error;
    console.error(`setup: ${error.message}`);
    process.exitCode = 1;
    return false;
  }
}

/** @param {"all" | "build"} extent */
export function withPackages(extent) {
  checkNode();
  if (!areInstalled(PARTS[extent])) install(extent);
}

export function checkNode() {
  const major = Number(read("package.json").engines.node.replace(">=", ""));
  if (parseInt(process.versions.node) >= major) return;
  throw new Stop(`Node ${major} or newer is needed, and this is ${process.versions.node}.`);
}

/**
 * npm writes its record last, so an interrupted install counts as missing. So does a package that was removed since.
 *
 * @param {readonly string[]} parts
 */
function areInstalled(parts) {
  const { packages: wanted } = read("package-lock.json");
  if (wanted[""] === undefined)
    throw new Stop("package-lock.json is missing or damaged: restore it from git.");
  const { packages: there } = read(RECORD);
  const names = parts.flatMap((part) =>
    Object.keys({ ...wanted[part].dependencies, ...wanted[part].devDependencies }),
  );
  return names
    .map((name) => `node_modules/${name}`)
    .every((path) => there[path]?.version === wanted[path]?.version && existsSync(join(root, path)));
}

/** @param {"all" | "build"} extent */
function install(extent) {
  console.error("setup: npm install brings the packages of this repository (this can take a minute) ...");
  // No package needs its install scripts; some would look for a C++ compiler.
  const flags = [
    "--include=dev",
    "--no-save",
    "--ignore-scripts",
    "--no-audit",
    "--no-fund",
    "--prefer-offline",
    // `npm run --silent` would hide the reason for a failure.
    "--loglevel=error",
    ...PATIENCE,
  ];
  const parts = extent === "all" ? ["--workspaces", "--include-workspace-root"] : [];
  // npm would trust an outdated record.
  rmSync(join(root, RECORD), { force: true });
  const { status, signal, error, stderr } = npm(["install", ...flags, ...parts], {
    cwd: root,
    env: Object.fromEntries(Object.entries(process.env).filter(([name]) => !NOT_PASSED_ON.test(name))),
    stdio: ["ignore", "ignore", "pipe"],
  });
  // npm 10 can exit with 0 after its downloads have failed.
  if (status === 0 && existsSync(join(root, RECORD))) return;
  if (error !== undefined) throw new Stop(`npm cannot be started: ${error.message}`);
  if (signal !== null) throw new Stop(`ended by ${signal}; run it again when you are ready.`);
  const [code] = NO_ANSWER.exec(stderr) ?? [];
  if (code === undefined) throw new Stop(`npm could not install the packages:\n${lastLines(stderr)}`);
  const [registry = ""] = /https?:\/\/[^/@\s]+(?=[/\s])/.exec(stderr) ?? [];
  throw new Stop(
    `the npm registry ${registry} does not answer (${code}): connect this machine, or choose another one with "npm config set registry URL".`,
  );
}

/** @param {string} text */
export function lastLines(text) {
  return text.trimEnd().split("\n").slice(-REASON_LINES).join("\n");
}

/** @param {string} file */
function read(file) {
  try {
    return JSON.parse(readFileSync(join(root, file), "utf8"));
  } catch {
    return { packages: {} };
  }
}
