#!/usr/bin/env node
/** The process of one contestant. */
import { serve } from "../workers.ts";
import { type Name, open } from "./contestants.ts";
import { contend, extensions, load, loadOfNewKeys, pairTimes } from "./work.ts";

const [name, , ...urls] = process.argv.slice(2);
const contestant = await open(name as Name, urls);

export const methods = serve({
  prepare: () => contestant.prepare(),
  times: (keys: string, pairs: number) => pairTimes(contestant, keys, pairs),
  contend: (contenders: number, ms: number) => contend(contestant, contenders, ms),
  load: (atOnce: number, ms: number) => load(contestant, atOnce, ms),
  newKeys: (atOnce: number, ms: number) => loadOfNewKeys(contestant, atOnce, ms),
  extensions: (atOnce: number, ms: number) => extensions(contestant, atOnce, ms),
});
