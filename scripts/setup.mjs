// Prepares this machine for the demo and the tests, or names what is missing: Node, npm packages or a Redis binary. On
// Debian-based systems with root rights it installs Redis. It never starts, stops or configures a service.
//
//   node scripts/setup.mjs [--quiet] [--demo]     --quiet: silent if a server is found; --demo: without the packages of the tests

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import process from "node:process";

import { findServer, isExecutable, onPath } from "./find-server.mjs";
import { checkNode, orSay, Stop, withPackages } from "./packages.mjs";

const PACKAGE = "redis-server";
/** Debian asks this file before it starts a service; exit code 101 means "do not". */
const POLICY = "/usr/sbin/policy-rc.d";
/** A fresh machine may still be running its own upgrades: wait for them rather than fail. */
const APT = ["apt-get", "-o", "DPkg::Lock::Timeout=120"];
/** apt prints the reason for a failure last. */
const REASON_LINES = 8;

const ADVICE =
  "install one (Debian, Ubuntu: sudo apt-get install redis-server; macOS: brew install redis), " +
  "or set HOLDFAST_REDIS_SERVER to the path of one, or run everything in a container " +
  `(docker run --rm -v "$PWD":/src node:20 sh -c "cp -r /src /app && cd /app && npm ci && npm test").`;

// With an empty handler, Ctrl-C ends apt while this script survives to remove the policy file.
process.on("SIGINT", () => {});
process.on("SIGTERM", () => {});

orSay(() => {
  checkNode();
  // Before the packages, which take longer.
  withServer();
  withPackages(process.argv.includes("--demo") ? "build" : "all");
});

function withServer() {
  const named = process.env["HOLDFAST_REDIS_SERVER"];
  if (named !== undefined && named !== "" && !isExecutable(named))
    throw new Stop(
      `HOLDFAST_REDIS_SERVER is "${named}", which is not an executable file: correct or unset it.`,
    );

  const found = findServer();
  if (found !== undefined) {
    if (!process.argv.includes("--quiet")) say(`using ${found}`);
    return;
  }

  const asRoot = onPath("apt-get") === undefined ? undefined : waysToBeRoot();
  if (asRoot === undefined) throw new Stop(`found neither redis-server nor valkey-server: ${ADVICE}`);

  say(`found no Redis server; installing Debian's package "${PACKAGE}" ...`);
  const failure = withoutServiceStarts(asRoot, () => install(asRoot));
  const installed = findServer();
  if (installed === undefined) {
    if (failure !== undefined) console.error(failure);
    throw new Stop(`could not install the package "${PACKAGE}": ${ADVICE}`);
  }
  say(`installed ${installed}`);
}

/** @returns {string[] | undefined} what to put before a command, or undefined where we cannot be root */
function waysToBeRoot() {
  if (process.getuid?.() === 0) return [];
  // -n: a test run must never stop to ask for a password.
  const sudo = ["sudo", "-n"];
  return onPath("sudo") !== undefined && run([...sudo, "true"]).ok ? sudo : undefined;
}

/**
 * @param {string[]} asRoot
 * @returns {string | undefined} what apt said when it failed
 */
function install(asRoot) {
  const apt = [...asRoot, "env", "DEBIAN_FRONTEND=noninteractive", ...APT];
  const attempt = () => run([...apt, "install", "--yes", "--no-install-recommends", PACKAGE]);

  // Missing or outdated lists show as a failed install: refresh them only then.
  const first = attempt();
  if (first.ok) return undefined;
  const update = run([...apt, "update"]);
  const second = attempt();
  if (second.ok) return undefined;
  return [update.ok ? "" : update.lastWords, second.lastWords].filter((words) => words !== "").join("\n");
}

/**
 * Runs `work` with Debian's service starts disabled. An existing policy file belongs to the administrator, and is left alone.
 *
 * @template T
 * @param {string[]} asRoot
 * @param {() => T} work
 * @returns {T}
 */
function withoutServiceStarts(asRoot, work) {
  if (existsSync(POLICY)) return work();
  // set -C: never overwrite, or later remove, a file that another process has just created.
  const script = `set -eC; printf '#!/bin/sh\\nexit 101\\n' > ${POLICY}; chmod 755 ${POLICY}`;
  const ours = run([...asRoot, "sh", "-c", script]).ok;
  if (!ours && !existsSync(POLICY))
    throw new Stop(`cannot write ${POLICY}, without which the package would start a service: ${ADVICE}`);
  try {
    return work();
  } finally {
    if (ours) run([...asRoot, "rm", "-f", POLICY]);
  }
}

/**
 * @param {string[]} command
 * @returns {{ ok: boolean, lastWords: string }}
 */
function run([command = "", ...args]) {
  const { status, signal, error, stdout, stderr } = spawnSync(command, args, {
    encoding: "utf8",
    stdio: ["ignore", "pipe", "pipe"],
  });
  if (signal !== null) throw new Stop(`ended by ${signal}; run it again when you are ready.`);
  const words = error === undefined ? `${stdout}${stderr}` : error.message;
  return { ok: status === 0, lastWords: words.trimEnd().split("\n").slice(-REASON_LINES).join("\n") };
}

/** @param {string} message */
function say(message) {
  console.log(`setup: ${message}`);
}
