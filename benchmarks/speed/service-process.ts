#!/usr/bin/env node
/** A service from its start to its exit. It loads nothing but its library, takes a first lock, and then one every 20 ms. */
import type * as Holdfast from "../../src/index.ts";
import type { Program, Timed } from "./service.ts";
import { holdfastOf, loadPeer } from "./using.ts";

const PERIOD_MS = 20;

const { program, urls, options, loadMs } = JSON.parse(process.argv[2] ?? "") as {
  program: Program;
  urls: string[];
  options?: object;
  loadMs: number;
};
const { using, close } =
  "peer" in program
    ? (await loadPeer(program.peer))(urls)
    : holdfastOf((await import(program.entry)) as typeof Holdfast)(urls, options);

let firstLockMs = NaN;
await using(`first:${process.pid}`, () => Promise.resolve((firstLockMs = performance.now())));
const times: number[] = [];
for (const end = performance.now() + loadMs; performance.now() < end;) {
  const began = performance.now();
  await using(`order:${process.pid}:${times.length}`, async () => {});
  times.push(performance.now() - began);
  await new Promise((resolve) => setTimeout(resolve, Math.max(0, began + PERIOD_MS - performance.now())));
}
await close();
process.on("exit", () => {
  const { user, system } = process.cpuUsage();
  console.log(JSON.stringify({ firstLockMs, times, cpuMs: (user + system) / 1_000 } satisfies Timed));
});
