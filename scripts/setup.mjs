// Prepares a clone for the demo and the tests, or names what is missing: Node, npm packages or a Redis server. It needs no root.
//
//   node scripts/setup.mjs [--quiet] [--optional] [--demo]
//
//   --quiet      silent if a server is found
//   --optional   goes on without a server, if none can be had
//   --demo       like --optional, and without the packages of the tests

import process from "node:process";
import { parseArgs } from "node:util";

import { FETCHED_SERVER, fetchServer, sources } from "./fetch-server.mjs";
import { findServer, isExecutable } from "./find-server.mjs";
import { checkNode, orSay, Stop, withPackages } from "./packages.mjs";

const ADVICE =
  process.platform === "win32"
    ? "Redis does not run on Windows: use WSL for the real servers."
    : "Install one (Debian, Ubuntu: sudo apt-get install redis-server; macOS: brew install redis), " +
      "or set HOLDFAST_REDIS_SERVER to the path of one, or run everything in a container " +
      `(docker run --rm -v "$PWD":/src node:26 sh -c "cp -r /src /app && cd /app && npm ci && npm test").`;

const flag = /** @type {const} */ ({ type: "boolean", default: false });
const { values: flags } = parseArgs({ options: { quiet: flag, optional: flag, demo: flag } });

// With an empty handler, Ctrl-C ends the download while this script survives to remove its files.
process.on("SIGINT", () => {});
process.on("SIGTERM", () => {});

orSay(() => {
  checkNode();
  // Before the packages, which take longer.
  if (!isServerThere() && !isServerFetched()) {
    const missing = "found neither redis-server nor valkey-server";
    if (!flags.optional && !flags.demo) throw new Stop(`${missing}. ${ADVICE}`);
    say(`${missing}, and goes on without them. ${ADVICE}`);
  }
  withPackages(flags.demo ? "build" : "all");
});

function isServerThere() {
  const named = process.env["HOLDFAST_REDIS_SERVER"];
  if (named !== undefined && named !== "" && !isExecutable(named))
    throw new Stop(
      `HOLDFAST_REDIS_SERVER is "${named}", which is not an executable file: correct or unset it.`,
    );
  // A fetched server is on the PATH only under npm.
  const found = findServer() ?? [FETCHED_SERVER].find(isExecutable);
  if (found !== undefined && !flags.quiet) say(`using ${found}`);
  return found !== undefined;
}

function isServerFetched() {
  for (const source of sources()) {
    say(`found no Redis server; downloading one into node_modules with ${source.name} ...`);
    const failure = fetchServer(source);
    if (failure === undefined) {
      say(`using ${FETCHED_SERVER}`);
      return true;
    }
    say(`${source.name} brought no working server:\n${failure}`);
  }
  return false;
}

/** @param {string} message */
function say(message) {
  console.log(`setup: ${message}`);
}
