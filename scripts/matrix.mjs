// `npm run matrix`: runs the quick unit tests on each Node version, the contract suite on each combination of Node, ioredis and server,
// and the other tests on real servers on each Node and server. Node comes from `npx node@26`; nothing is installed permanently.
// Of the default servers, which .ci/release-tools installs, some may be missing. It exits with 2 if a server that you name is missing, or if there is none.
//
//   --node 26,27     --ioredis 5,6     --server redis-server,valkey-server (names on PATH, paths, or folders of servers)
//   --all               every test on every combination instead
//   --others            leave out what `npm run test:all` covers: this Node, with ioredis 6 and the server that it finds

import { spawnSync } from "node:child_process";
import { readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";

import { findServer, onPath } from "./find-server.mjs";
import { npm } from "./npm.mjs";

const { values } = parseArgs({
  options: {
    node: { type: "string", default: "26" },
    ioredis: { type: "string", default: "5,6" },
    server: { type: "string" },
    all: { type: "boolean", default: false },
    others: { type: "boolean", default: false },
  },
});

const WIDTHS = [6, 9, 24, 19];
const DEFAULT_SERVERS = "redis-server,newest-redis-server,valkey-server";
/** The integration tests of packaging, pages, frameworks and processes. They ask nothing of a server that the others don't. */
const SAME_ON_ANY_SERVER = [
  "package,from-git,readme,docstrings,examples,other-languages,compare,bench-load,contender,scratch,no-redis,config-pipes",
  "serve-page,screen,console,output,log,prometheus,frameworks,plugins,node-cron,cron-children,test-locker",
  "run-*,lead-is-stopped,one-ctrl-c,close-on-signals,process,unref,async-context,fake-timers,dropped-leases,growth",
].join();
/** As arguments of vitest. */
const SUITES = {
  unit: ["--project", "unit", "--project", "scripted", "--tags-filter=!slow"],
  contract: ["--project", "contract"],
  servers: [
    "--project",
    "integration",
    "--project",
    "internals",
    "--project",
    "chaos",
    "--exclude=test/chaos/!(scenarios).test.ts",
    `--exclude=test/integration/{${SAME_ON_ANY_SERVER}}.test.ts`,
    "--exclude=test/integration/guides/**",
  ],
  all: ["--project", "*"],
};

/** @typedef {{ name: string, version: string | undefined }} Server */
/** @typedef {{ node: string, ioredis: string, server?: Server, suites: (keyof typeof SUITES)[] }} Run */

main();

function main() {
  const servers = (values.server ?? DEFAULT_SERVERS)
    .split(",")
    .flatMap(binariesIn)
    .map((name) => ({ name, version: versionOf(name) }));
  const runs = values.node
    .split(",")
    .flatMap((node) => runsOn(node, servers))
    .filter((run) => !values.others || !isUsual(run));
  const objection = objectionTo(servers) ?? (runs.every(lacksServer) ? "--others leaves nothing" : undefined);
  if (objection !== undefined) {
    console.error(`matrix: not run: ${objection}`);
    process.exitCode = 2;
    return;
  }
  print(["node", "ioredis", "server", "tests", "outcome"]);
  for (const run of runs) {
    const { node, ioredis, server, suites } = run;
    const outcome = lacksServer(run) ? "not run: no such server here" : outcomeOf(run);
    print([node, ioredis, server?.version ?? server?.name ?? "none", suites.join(", "), outcome]);
    if (outcome.startsWith("FAILED")) process.exitCode = 1;
  }
}

/**
 * @param {string} node
 * @param {readonly Server[]} servers
 * @returns {Run[]}
 */
function runsOn(node, servers) {
  const asked = values.ioredis.split(",");
  /** @type {(ioredis: string, suites: Run["suites"]) => Run[]} */
  const onServers = (ioredis, suites) => servers.map((server) => ({ node, ioredis, server, suites }));
  if (values.all) return asked.flatMap((ioredis) => onServers(ioredis, ["all"]));
  return [
    { node, ioredis: "6", suites: ["unit"] },
    ...(asked.includes("5") ? onServers("5", ["contract"]) : []),
    // The tests of the client libraries cover all their versions.
    ...onServers("6", asked.includes("6") ? ["contract", "servers"] : ["servers"]),
  ];
}

/**
 * Whether `npm run test:all` has this combination.
 *
 * @param {Run} run
 */
function isUsual({ node, ioredis, server }) {
  return isOwn(node) && ioredis === "6" && (server === undefined || pathOf(server.name) === findServer());
}

/** @param {Run} run */
function lacksServer({ server }) {
  return server !== undefined && server.version === undefined;
}

/** @param {string} node */
function isOwn(node) {
  return process.versions.node.split(".")[0] === node;
}

/** @param {readonly Server[]} servers */
function objectionTo(servers) {
  if (!/^\d[\d.]*(?:,\d[\d.]*)*$/.test(values.node))
    return `--node needs versions, such as 26,27; got "${values.node}"`;
  // Any other version would silently test ioredis 6.
  if (!/^[56](?:,[56])?$/.test(values.ioredis)) return `--ioredis needs 5, 6 or 5,6; got "${values.ioredis}"`;
  const missing = servers.filter(({ version }) => version === undefined).map(({ name }) => `"${name}"`);
  const mayGoOn = values.server === undefined ? missing.length < servers.length : missing.length === 0;
  return mayGoOn ? undefined : `found no server at ${missing.join(", ")}`;
}

/**
 * Expands a folder to the server binaries below it. Any other name, and a folder without servers, is taken as a binary.
 *
 * @param {string} name
 * @returns {string[]}
 */
function binariesIn(name) {
  const isFolder = statSync(name, { throwIfNoEntry: false })?.isDirectory() === true;
  if (!isFolder) return [name];
  const files = readdirSync(name, { recursive: true, encoding: "utf8" });
  const binaries = files.filter((file) => /-server[^/]*$/.test(file)).map((file) => join(name, file));
  return binaries.length > 0 ? binaries : [name];
}

/** @param {string[]} cells */
function print(cells) {
  console.log(cells.map((cell, index) => cell.padEnd(WIDTHS[index] ?? 0)).join(""));
}

/** @param {Run} run */
function outcomeOf({ node, ioredis, server, suites }) {
  const vitest = ["node_modules/vitest/vitest.mjs", "run", ...suites.flatMap((suite) => SUITES[suite])];
  const env = {
    HOLDFAST_TEST_IOREDIS: ioredis,
    ...(server && { HOLDFAST_REDIS_SERVER: pathOf(server.name) }),
  };
  const options = { env: { ...process.env, ...env }, maxBuffer: 1 << 26 };
  const { status, stdout, stderr, error } = isOwn(node)
    ? spawnSync(process.execPath, vitest, { ...options, encoding: "utf8" })
    : npm(["exec", "--yes", "--", `node@${node}`, ...vitest], options);
  if (error !== undefined) return `FAILED: ${error.message}`;
  const tests = /^tests: (.*)/m.exec(stdout)?.[1] ?? "no tests ran";
  if (status === 0 && /^[1-9]\d* passed/.test(tests)) return `passed: ${tests}`;
  // A rare failure may not come again.
  console.error(stdout + stderr);
  return `FAILED: ${tests}`;
}

/**
 * "Valkey 8.1.1"; undefined where there is no such server.
 *
 * @param {string} server
 */
function versionOf(server) {
  const { status, stdout } = spawnSync(pathOf(server), ["--version"], { encoding: "utf8" });
  const [, product, version] = /^(\w+) server v=(\S+)/i.exec(stdout ?? "") ?? [];
  return status === 0 && version !== undefined ? `${product} ${version}` : undefined;
}

/** @param {string} server */
function pathOf(server) {
  return onPath(server) ?? resolve(server);
}
