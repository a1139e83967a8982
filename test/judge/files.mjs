/** Finds and reads history files. The errors leave it to their caller to name the file. */
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import process from "node:process";
import { buffer } from "node:stream/consumers";

import { faultOf } from "./events.mjs";

/** @typedef {import("./leases.mjs").Fact} Fact */

/**
 * @param {string} path a file, a folder, or - for standard input
 * @returns {string[]} at least one
 */
export function historyFiles(path) {
  if (path === "-") return [path];
  const entry = statSync(path, { throwIfNoEntry: false });
  if (entry === undefined) throw new Error("there is no such file");
  if (!entry.isDirectory()) return [path];
  const names = readdirSync(path).filter((name) => name.toLowerCase().endsWith(".jsonl"));
  if (names.length === 0) throw new Error("the folder has no .jsonl file");
  return names.sort().map((name) => join(path, name));
}

/**
 * @param {string} file
 * @returns {Promise<Fact[]>} at least one, in the order of time
 */
export async function readFacts(file) {
  // A synchronous read fails on a pipe that is still empty.
  const bytes = file === "-" ? await buffer(process.stdin) : readFileSync(file);
  const facts = new TextDecoder("utf-8", { fatal: true })
    .decode(bytes)
    .split("\n")
    .flatMap((line, index) => (line.trim() === "" ? [] : [factIn(line, index + 1)]));
  if (facts.length === 0) throw new Error("it is empty");
  return facts.sort((a, b) => a.at - b.at);
}

/**
 * @param {string} line
 * @param {number} number
 * @returns {Fact}
 */
function factIn(line, number) {
  let fact;
  try {
    fact = JSON.parse(line);
  } catch {
    throw new Error(`line ${number} is cut off, or is not JSON`);
  }
  if (typeof fact?.at !== "number" || typeof fact.type !== "string")
    throw new Error(`line ${number} is not an event of a history, which has "at" and "type"`);
  const fault = faultOf(fact);
  if (fault !== undefined) throw new Error(`line ${number} ${fault}`);
  return fact;
}
