// `npm run release:pin -- TAG`: makes that commit the last release of these tests, and records the data that it stores.

import { execFileSync } from "node:child_process";
import { copyFileSync, readFileSync, writeFileSync } from "node:fs";
import process from "node:process";

import { builtCheckout } from "./checkout.mjs";

const PIN = "test/releases/release.json";

const [, , tag] = process.argv;
if (tag === undefined) {
  console.error("usage: npm run release:pin -- TAG");
  process.exit(2);
}
/** @type {(program: string, ...args: string[]) => string} */
const run = (program, ...args) => execFileSync(program, args, { encoding: "utf8" }).trim();

const before = JSON.parse(readFileSync(PIN, "utf8"));
const commit = run("git", "rev-parse", "--verify", `${tag}^{commit}`);
const { version } = JSON.parse(run("git", "show", `${commit}:package.json`));
const samples = `test/stored/${version}`;

run(process.execPath, "build/test/stored/record.js", builtCheckout(commit), version);
copyFileSync(`test/stored/${before.version}/config.json`, `${samples}/config.json`);
const differences = { names: {}, programs: {}, commands: {} };
writeFileSync(PIN, JSON.stringify({ version, commit, differences }, undefined, 2));
run(process.execPath, "node_modules/prettier/bin/prettier.cjs", "--write", PIN, samples);
console.log(`The last release is ${version}. Add its new options to ${samples}/config.json, and commit.`);
