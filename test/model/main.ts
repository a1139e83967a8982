#!/usr/bin/env node
/** `npm run model`: explores the full scope, and prints state counts and counterexamples. Exits with 1 if a claim fails. */
import process from "node:process";

import { at } from "./bit-fields.ts";
import { type Exploration, explore } from "./explore.ts";
import { proposalOrders, readerScenarios } from "./orders.ts";
import { refuted } from "./refuted.ts";
import { exploreAll } from "./scenarios.ts";

/** Four attempts on three nodes, and three on five. */
const SCOPES = [
  { nodes: 3, attempts: 4 },
  { nodes: 5, attempts: 3 },
] as const;

const held: boolean[] = [];
for (const { nodes, attempts } of SCOPES) held.push(await checkScope(nodes, attempts));
held.push(await checkReaders(3, 3));
const found = refuted.map(({ name, property, model }) => refute(name, property, explore(model, property)));
process.exitCode = [...held, ...found].every(Boolean) ? 0 : 1;

async function checkScope(nodes: number, attempts: number): Promise<boolean> {
  console.log(`\nThe fence rule over the scripts: ${nodes} nodes, ${attempts} attempts in any overlap`);
  const orders = proposalOrders(attempts);
  const results = await exploreAll(orders.map((proposals) => ({ nodes, proposals })));
  for (const [index, result] of results.entries()) report(`proposals ${at(orders, index).join(" ")}`, result);
  return reportTotal(results);
}

/** J1–J4, J6 */
async function checkReaders(nodes: number, attempts: number): Promise<boolean> {
  console.log(`\nThe same where some attempts read: ${nodes} nodes, ${attempts} attempts in any overlap`);
  return reportTotal(await exploreAll(readerScenarios(attempts).map((scenario) => ({ nodes, ...scenario }))));
}

function reportTotal(results: readonly Exploration[]): boolean {
  const total = {
    states: sum(results.map(({ states }) => states)),
    transitions: sum(results.map(({ transitions }) => transitions)),
    counterexample: results.find(({ counterexample }) => counterexample !== undefined)?.counterexample,
  };
  report("total", total);
  if (total.counterexample !== undefined) console.log(total.counterexample.trace.join("\n"));
  return total.counterexample === undefined;
}

function report(what: string, { states, transitions, counterexample }: Exploration): void {
  const verdict = counterexample ? `VIOLATES ${counterexample.property}` : "S2, S3 and S9 hold";
  console.log(
    `  ${what.padEnd(18)} ${formatCount(states)} states ${formatCount(transitions)} transitions  ${verdict}`,
  );
}

function refute(name: string, property: string, { states, counterexample }: Exploration): boolean {
  if (counterexample === undefined) {
    console.log(`\n${name}: NOT refuted in ${states} states, although it breaks ${property}`);
    return false;
  }
  console.log(`\n${name}: breaks ${property}, found after ${states} states`);
  for (const line of counterexample.trace) console.log(`  ${line}`);
  return true;
}

function formatCount(number: number): string {
  return number.toLocaleString("en").padStart(13);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
