// Downloads a Redis server into node_modules, with the system's apt or from conda-forge. It needs no root, and installs nothing
// on the system. npm puts node_modules/.bin on the PATH of its scripts, so tests, demo and benchmarks find this server like any other.

import { spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { fileURLToPath } from "node:url";

import { onPath } from "./find-server.mjs";
import { lastLines, Stop } from "./packages.mjs";

const MODULES = fileURLToPath(new URL("../node_modules", import.meta.url));
/** npm leaves folders with a leading dot alone. */
const NAME = ".redis";
const FOLDER = join(MODULES, NAME);

export const FETCHED_SERVER = join(MODULES, ".bin", "redis-server");

/** @typedef {{ programs: string, libraries: readonly string[] }} Layout folders within FOLDER */
/** @typedef {{ name: string, unpack: () => Layout }} Source */

/** A tool has failed, and the message has its last lines. */
class Failure extends Error {}

/** @returns {Source[]} where this machine can get a server, best first */
export function sources() {
  if (process.platform === "win32") return [];
  const hasApt = onPath("apt-get") !== undefined && onPath("dpkg-deb") !== undefined;
  const conda = ["micromamba", "mamba", "conda"].find((name) => onPath(name) !== undefined);
  return [
    ...(hasApt ? [{ name: "apt-get", unpack: fromApt }] : []),
    ...(conda === undefined ? [] : [{ name: conda, unpack: () => fromCondaForge(conda) }]),
  ];
}

/**
 * @param {Source} source
 * @returns {string | undefined} why it failed
 */
export function fetchServer(source) {
  rmSync(FOLDER, { recursive: true, force: true });
  mkdirSync(join(MODULES, ".bin"), { recursive: true });
  const launchers = ["redis-cli", "redis-server"];
  try {
    const layout = source.unpack();
    for (const name of launchers) writeLauncher(name, layout);
    run(FETCHED_SERVER, "--version");
    return undefined;
  } catch (error) {
    for (const name of launchers) rmSync(join(MODULES, ".bin", name), { force: true });
    rmSync(FOLDER, { recursive: true, force: true });
    if (error instanceof Failure) return error.message;
    throw error;
  }
}

/** @returns {Layout} */
function fromApt() {
  const work = mkdtempSync(join(tmpdir(), "holdfast-apt-"));
  try {
    // Under root, apt downloads as a user of its own.
    chmodSync(work, 0o755);
    for (const file of downloadPackages(work)) run("dpkg-deb", "--extract", file, FOLDER);
  } finally {
    rmSync(work, { recursive: true, force: true });
  }
  const paths = readdirSync(FOLDER, { recursive: true, encoding: "utf8" });
  // Such as usr/lib/x86_64-linux-gnu.
  return {
    programs: "usr/bin",
    libraries: paths.filter((path) => /^(?:usr\/)?lib\/\w+-linux-\w+$/.test(path)),
  };
}

/**
 * apt adds the libraries that the system lacks, and checks signatures as it does for an install.
 *
 * @param {string} work
 * @returns {string[]} the .deb files
 */
function downloadPackages(work) {
  const archives = join(work, "archives");
  const lists = join(work, "lists");
  for (const folder of [archives, lists]) mkdirSync(join(folder, "partial"), { recursive: true });
  const settings = [
    `Dir::Cache "${work}";`,
    `Dir::Cache::Archives "${archives}";`,
    // The locks guard the system's folders, which are only read.
    'Debug::NoLocking "true";',
    // These hooks would update the system's own caches.
    "#clear APT::Update;",
    'Acquire::Languages "none";',
    // Without a network, every run comes here, and should give up soon.
    'Acquire::Retries "1";',
    'Acquire::http::Timeout "15";',
  ];
  writeFileSync(join(work, "apt.conf"), `${settings.join("\n")}\n`);
  const apt = ["--config-file", join(work, "apt.conf")];
  const download = ["install", "--download-only", "--reinstall", "--no-install-recommends", "--yes"];
  const packages = ["redis-server", "redis-tools"];

  if (failureOf("apt-get", [...apt, ...download, ...packages]) !== undefined) {
    // The system's lists may be missing or outdated, and only root can update them.
    const withOwnLists = [...apt, "--option", `Dir::State::Lists=${lists}`];
    // One unreachable source fails the update, although another may have the package.
    const ofUpdate = failureOf("apt-get", [...withOwnLists, "update"]);
    const ofDownload = failureOf("apt-get", [...withOwnLists, ...download, ...packages]);
    if (ofDownload !== undefined) throw new Failure(ofUpdate ?? ofDownload);
  }
  return readdirSync(archives)
    .filter((file) => file.endsWith(".deb"))
    .map((file) => join(archives, file));
}

/**
 * @param {string} conda
 * @returns {Layout}
 */
function fromCondaForge(conda) {
  const channel = ["--override-channels", "--channel", "conda-forge"];
  run(conda, "create", "--yes", "--prefix", FOLDER, ...channel, "redis-server");
  return { programs: "bin", libraries: [] };
}

/**
 * `exec` keeps the process id, to which tests send their signals. The paths are relative, so the clone may move.
 *
 * @param {string} name
 * @param {Layout} layout
 */
function writeLauncher(name, { programs, libraries }) {
  const lines = [
    "#!/bin/sh",
    `folder="\${0%/*}/../${NAME}"`,
    ...libraries.map(
      (each) => `export LD_LIBRARY_PATH="$folder/${each}\${LD_LIBRARY_PATH:+:$LD_LIBRARY_PATH}"`,
    ),
    `exec "$folder/${programs}/${name}" "$@"`,
  ];
  writeFileSync(join(MODULES, ".bin", name), `${lines.join("\n")}\n`, { mode: 0o755 });
}

/**
 * @param {string} command
 * @param {string[]} args
 */
function run(command, ...args) {
  const failure = failureOf(command, args);
  if (failure !== undefined) throw new Failure(failure);
}

/**
 * @param {string} command
 * @param {readonly string[]} args
 * @returns {string | undefined} its last lines, if it failed
 */
function failureOf(command, args) {
  const { status, signal, error, stdout, stderr } = spawnSync(command, args, {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
  });
  if (status === 0) return undefined;
  if (signal === "SIGINT" || signal === "SIGTERM")
    throw new Stop(`ended by ${signal}; run it again when you are ready.`);
  return error?.message ?? lastLines(stderr || stdout || `${command} ended with ${signal ?? status}`);
}
