#!/usr/bin/env node
/** `npm run model`: explores the full scope, and prints state counts and counterexamples. Exits with 1 if a claim fails. */
import process from "node:process";

import { type Exploration, explore } from "./explore.ts";
import { FenceProtocol } from "./fence-protocol.ts";
import { proposalOrders, readerScenarios } from "./orders.ts";
import { readersNode } from "./readers-node.ts";
import { refuted } from "./refuted.ts";
import { productionNode } from "./specimen-nodes.ts";

/** Four attempts on three nodes, and as many on five as a minute allows. */
const SCOPES = [
  { nodes: 3, attempts: 4 },
  { nodes: 5, attempts: 3 },
] as const;

const held = [...SCOPES.map(({ nodes, attempts }) => checkScope(nodes, attempts)), checkReaders(3, 3)];
const found = refuted.map(({ name, property, model }) => refute(name, property, explore(model, property)));
process.exitCode = [...held, ...found].every(Boolean) ? 0 : 1;

function checkScope(nodes: number, attempts: number): boolean {
  console.log(`\nThe fence rule over NodeState: ${nodes} nodes, ${attempts} attempts in any overlap`);
  return reportTotal(
    proposalOrders(attempts).map((proposals) => {
      const started = performance.now();
      const result = explore(new FenceProtocol({ nodes, proposals, node: productionNode }));
      report(`proposals ${proposals.join(" ")}`, result, performance.now() - started);
      return result;
    }),
  );
}

/** J1–J4, J6 */
function checkReaders(nodes: number, attempts: number): boolean {
  console.log(`\nThe same where some attempts read: ${nodes} nodes, ${attempts} attempts in any overlap`);
  return reportTotal(
    readerScenarios(attempts).map(({ proposals, manners }) =>
      explore(new FenceProtocol({ nodes, proposals, manners, node: readersNode(manners) })),
    ),
  );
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

function report(what: string, { states, transitions, counterexample }: Exploration, ms?: number): void {
  const verdict = counterexample ? `VIOLATES ${counterexample.property}` : "S2, S3 and S9 hold";
  const time = ms === undefined ? "" : `, ${(ms / 1_000).toFixed(1)} s`;
  console.log(
    `  ${what.padEnd(18)} ${formatCount(states)} states ${formatCount(transitions)} transitions  ${verdict}${time}`,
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
