#!/usr/bin/env node
/** A process that makes the calls of one case, at one size. */
import { cpuUs } from "../../counters.ts";
import { serve } from "../../workers.ts";
import { memory } from "../memory.ts";
import { SIZES, type Using } from "./cases.ts";

const [library, , ...urls] = process.argv.slice(2);
let using: Using;
let next = 0;

export const methods = serve({
  async open(title: string, size: number): Promise<void> {
    const { holdfast, peer } = SIZES.find((each) => each.title === title) ?? {};
    const open = library === "holdfast" ? holdfast : peer?.[1];
    if (open === undefined) throw new Error(`${library} has no case "${title}"`);
    using = await open(size, urls);
    await using(next++, async () => {});
  },

  /** The KB of memory for each of `atOnce` calls, while `holders` of them have their locks. */
  async weigh(atOnce: number, holders: number): Promise<number> {
    const before = memory();
    let [kb, left, go] = [NaN, holders, (): void => {}];
    const weighed = new Promise<void>((resolve) => (go = resolve));
    const arrive = (): void => {
      if (--left !== 0) return;
      kb = (memory() - before) / 1_024 / atOnce;
      go();
    };
    const call = () => using(next++, () => (arrive(), weighed)).catch(arrive);
    await Promise.all(Array.from({ length: atOnce }, call));
    return kb;
  },

  /** Each call holds its lock for one turn of the event loop. */
  async run(calls: number, atOnce: number): Promise<{ usedUs: number; failed: number }> {
    const [before, end] = [cpuUs(), next + calls];
    let failed = 0;
    const work = () => new Promise<void>((resolve) => setImmediate(resolve));
    const lane = async (): Promise<void> => {
      while (next < end) await using(next++, work).catch(() => failed++);
    };
    await Promise.all(Array.from({ length: atOnce }, lane));
    return { usedUs: cpuUs() - before, failed };
  },
});
