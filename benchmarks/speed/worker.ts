/** One contestant in its own process, so that it shares no heap or compiled code. */
import { serveClient } from "../../src/lab/chaos/machine/processes.ts";
import { type Name, open } from "./contestants.ts";
import { contend, load, pairTimes } from "./work.ts";

const [name = "holdfast", urls = "[]"] = process.argv.slice(2);
const contestant = await open(name as Name, JSON.parse(urls) as string[]);
// What a library rejects without being asked must not end a measurement.
process.on("unhandledRejection", () => {});

serveClient({
  prepare: () => contestant.prepare(),
  times: (keys: unknown, pairs: unknown) => pairTimes(contestant, String(keys), Number(pairs)),
  contend: (contenders: unknown, ms: unknown) => contend(contestant, Number(contenders), Number(ms)),
  load: (atOnce: unknown, ms: unknown) => load(contestant, Number(atOnce), Number(ms)),
});
