/** The worst moment of a run in one sentence: the lock's mistake, its effect, and the fault before it. */
import { eventsOf, type History } from "../../history/history.ts";
import { longestFree, overlapsOf, STARVED_MS } from "../../history/overlaps.ts";
import { lengthOf, longestFirst } from "../../history/spans.ts";
import { FACTS, REPAIRS } from "../definition/faults.ts";
import { isLateClaim } from "./interference.ts";
import type { Stall } from "../machine/stalls.ts";
import { duration } from "../report/words.ts";
import type { Moment, PlayedScenario } from "../results/result.ts";

type Run = Pick<PlayedScenario, "history" | "endedAt" | "violations" | "failures">;

/** Two holders are the worst, then a lock that is never free again, then a fence that does not grow. */
export function worstMomentOf(run: Run, stalls: readonly Stall[] = [], mistake?: string): Moment | undefined {
  const overlaps = longestFirst(overlapsOf(run.history));
  const certain = overlaps.find((each) => !isLateClaim(each, stalls));
  const other = starvation(run) ?? wrongFence(run);
  const overlap = certain ?? (other === undefined ? overlaps[0] : undefined);
  if (overlap === undefined) return other;
  const { from, to } = overlap;
  const fault = faultsIn(run.history).findLast(({ at }) => at <= from);
  const cause = (fault && mistake) ?? "granted a lock that another client still held";
  return { from, to, words: `${cause}: two holders for ${duration(to - from)} ${after(fault)}` };
}

function starvation({ history, failures, violations, endedAt }: Run): Moment | undefined {
  const free = longestFree(history, endedAt);
  const hasWaited = failures.length > 0 || violations.some(({ property }) => property === "L1");
  if (!hasWaited || free === undefined) return undefined;
  // The nearest fault may come after the last known lease: a client can die with a grant that it never read.
  const [fault] = faultsIn(history).sort((a, b) => Math.abs(a.at - free.from) - Math.abs(b.at - free.from));
  const span = { from: Math.max(free.from, fault?.at ?? 0), to: free.to };
  const isStuck = fault?.fault === "kill a client" && free.to >= endedAt;
  const cause = isStuck ? "left a lock that does not expire: " : "";
  const words = `${cause}no client got the lock for ${duration(lengthOf(span))} ${after(fault)}`;
  return lengthOf(span) < STARVED_MS ? undefined : { ...span, words };
}

function wrongFence({ violations }: Run): Moment | undefined {
  const at = violations.findLast(({ property }) => property === "S2" || property === "S3")?.at;
  return at === undefined
    ? undefined
    : { from: at, to: at, words: "gave a later holder no larger fence than an earlier one" };
}

function faultsIn(history: History) {
  return eventsOf(history, "fault").filter(({ fault }) => !REPAIRS.has(fault));
}

function after(event: { readonly fault: string; readonly target: string } | undefined): string {
  if (event === undefined) return "without any fault";
  const { fault, target } = event;
  const phrase = PHRASES[fault.replace(/ -?\d.*/, "")];
  if (phrase !== undefined) return `after ${phrase.replace("%", target.replace(/^n\d+$/, "a node"))}`;
  // A script words its own marks.
  return Object.keys(FACTS).some((name) => fault.startsWith(name))
    ? `after "${fault}" of ${target}`
    : `after ${fault}`;
}

/** `%` stands for the target. */
const PHRASES: Readonly<Record<string, string>> = {
  kill: "% was killed",
  restart: "% restarted",
  "restart empty": "% restarted empty",
  pause: "% hung",
  "become the primary": "a failover",
  isolate: "the primary was isolated",
  stop: "% was stopped",
  "kill a client": "% was killed",
  cut: "a client was cut off",
  "drop replies": "replies were lost",
  "hold requests": "requests arrived late",
  "hold replies": "replies arrived late",
  delay: "the network became slow",
  "refuse connections": "connections were refused",
  "reset connections": "connections were reset",
  "fill memory": "the nodes ran out of memory",
  "step a client's clock": "the clock of % jumped",
};
