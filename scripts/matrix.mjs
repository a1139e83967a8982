// `npm run matrix`: runs the quick unit tests on each Node version, the contract suite on each combination of Node, ioredis and server,
// and the client adapter tests on each Node and server. Node comes from `npx node@22`; nothing is installed permanently.
// Of the default servers one may be missing. It exits with 2 if a server that you name is missing, or if there is none.
//
//   --node 20,22,24     --ioredis 5,6     --server redis-server,valkey-server (names on PATH, paths, or folders of servers)
//   --all               every test on every combination instead

import { spawnSync } from "node:child_process";
import { readdirSync, statSync } from "node:fs";
import { join, resolve } from "node:path";
import process from "node:process";
import { parseArgs } from "node:util";

import { onPath } from "./find-server.mjs";
import { npm } from "./npm.mjs";

const { values } = parseArgs({
  options: {
    node: { type: "string", default: "20,22,24" },
    ioredis: { type: "string", default: "5,6" },
    server: { type: "string" },
    all: { type: "boolean", default: false },
  },
});

const WIDTHS = [6, 9, 24, 12];
const DEFAULT_SERVERS = "redis-server,valkey-server";

main();

function main() {
  const servers = (values.server ?? DEFAULT_SERVERS)
    .split(",")
    .flatMap(binariesIn)
    .map((name) => ({ name, version: versionOf(name) }));
  const objection = objectionTo(servers);
  if (objection !== undefined) {
    console.error(`matrix: not run: ${objection}`);
    process.exitCode = 2;
    return;
  }
  const outcomes = [];
  print(["node", "ioredis", "server", "tests", "outcome"]);
  for (const node of values.node.split(",")) {
    if (!values.all)
      outcomes.push(
        print([node, "6", "none", "unit", outcomeOf(node, ["unit"], {}, ["--tags-filter=!slow"])]),
      );
    for (const ioredis of values.ioredis.split(","))
      for (const { name, version } of servers) {
        const env = { HOLDFAST_REDIS_SERVER: pathOf(name), HOLDFAST_TEST_IOREDIS: ioredis };
        const outcome =
          version === undefined
            ? "not run: no such server here"
            : outcomeOf(node, [values.all ? "*" : "contract"], env);
        outcomes.push(print([node, ioredis, version ?? name, values.all ? "all" : "contract", outcome]));
      }
    // One run covers all versions of the other client libraries.
    for (const { name, version } of values.all ? [] : servers) {
      const outcome =
        version === undefined
          ? "not run: no such server here"
          : outcomeOf(node, ["integration"], { HOLDFAST_REDIS_SERVER: pathOf(name) }, [
              "test/integration/clients.test.ts",
            ]);
      outcomes.push(print([node, "none", version ?? name, "clients", outcome]));
    }
  }
  if (outcomes.some((outcome) => outcome.startsWith("FAILED"))) process.exitCode = 1;
}

/** @param {readonly { name: string, version: string | undefined }[]} servers */
function objectionTo(servers) {
  if (!/^\d[\d.]*(?:,\d[\d.]*)*$/.test(values.node))
    return `--node needs versions, such as 20,22; got "${values.node}"`;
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

/**
 * @param {string[]} cells
 * @returns {string} the last of them
 */
function print(cells) {
  console.log(cells.map((cell, index) => cell.padEnd(WIDTHS[index] ?? 0)).join(""));
  return cells.at(-1) ?? "";
}

/**
 * @param {string} node
 * @param {string[]} projects
 * @param {Record<string, string>} env
 * @param {string[]} filters files, or other arguments of vitest
 */
function outcomeOf(node, projects, env, filters = []) {
  const vitest = [
    "node_modules/vitest/vitest.mjs",
    "run",
    ...projects.flatMap((project) => ["--project", project]),
    ...filters,
  ];
  const isOwn = process.versions.node.split(".")[0] === node;
  const options = { env: { ...process.env, ...env }, maxBuffer: 1 << 26 };
  const { status, stdout, stderr, error } = isOwn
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
