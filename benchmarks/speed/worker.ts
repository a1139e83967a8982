#!/usr/bin/env node
/** The process of one contestant. */
import { serve } from "../workers.ts";
import { loadContestant, type Name } from "./contestants.ts";
import { contend, extensions, load, lockTimes } from "./work.ts";

const [name, , ...urls] = process.argv.slice(2);
const { using, locker } = (await loadContestant(name as Name))(urls);

export const methods = serve({
  times: (count: number) => lockTimes(using, count),
  contend: (atOnce: number, ms: number) => contend(using, atOnce, ms),
  load: (atOnce: number, ms: number) => load(using, atOnce, ms),
  extensions: (atOnce: number, ms: number) => extensions(locker!, atOnce, ms),
});
