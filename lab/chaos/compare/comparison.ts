/** Plans a comparison of locks, and gives each lock one verdict. */
import { counted, printable } from "../../../src/for-lab.ts";
import { repairOf } from "../definition/faults.ts";
import type { ScenarioRecord } from "../results/record.ts";
import type { Fault, OwnScenario } from "../definition/scenario.ts";
import type { Contestant } from "./contestant.ts";
import { FAILOVERS } from "./failovers.ts";
import { MEASUREMENTS } from "./measurements.ts";
import { MISTAKES } from "./mistakes.ts";
import type { Script } from "./site.ts";
import { trialOf } from "./trial.ts";
import { subjectOf } from "../subject/subject.ts";
import { TURNS } from "./turns.ts";
import { groupedBy } from "../../history/history.ts";

export const SCRIPTS: readonly Script[] = [...MISTAKES, ...MEASUREMENTS, ...FAILOVERS, ...TURNS];

export interface Entry {
  readonly contestant: Contestant;
  /** The contestant's name, with its client setting if that is not the default. */
  readonly row: string;
  readonly script: Omit<Script, "play">;
  readonly seed: string;
  readonly scenario: OwnScenario;
}

export type Played = Entry & { readonly record: ScenarioRecord };

export function entriesOf(
  given: readonly Contestant[],
  scripts: readonly Script[],
  seed: string,
  nodes?: readonly string[],
): Entry[] {
  // Two adapters may report the same name.
  const contestants = given.map((each, index) =>
    given.findIndex(({ name }) => name === each.name) < index
      ? { ...each, name: `${each.name} #${index + 1}` }
      : each,
  );
  const locks = contestants.filter(({ work }) => work === undefined);
  const trials = scripts.flatMap((script) =>
    locks.flatMap((contestant) =>
      variantsOf(contestant, script).map((variant) => {
        const scenario = trialOf(script, variant, seed, nodes);
        return { contestant, row: variant.name, script, seed, scenario };
      }),
    ),
  );
  return [...trials, ...contestants.flatMap((contestant) => workerEntries(contestant, seed))];
}

function variantsOf(contestant: Contestant, { disconnects = false }: Script): Contestant[] {
  const { name, failFast: command } = contestant;
  if (command === undefined || !disconnects) return [contestant];
  return [contestant, { ...contestant, name: `${name} (enableOfflineQueue: false)`, command }];
}

const WORKER_TTL_MS = 5_000;

/** A worker sets its own pace, so it gets scenarios of steps in place of scripts. */
function workerEntries(contestant: Contestant, seed: string): Entry[] {
  const { name: row, work, servers } = contestant;
  if (work === undefined) return [];
  const [nodes, clients] = [Array.from({ length: Number(servers) }, (_, index) => index + 1), [1]];
  const faults: Readonly<Record<string, Fault>> = {
    "holder-sleeps": { do: "stop", clients },
    "node-restarts": { do: "kill", nodes: [1] },
    "network-late": { do: "hold requests", nodes, clients },
    "far-nodes": { do: "delay", nodes: nodes.slice(-1), clients, ms: 40 },
    "cut-off": { do: "refuse connections", nodes, clients },
    "holder-killed": { do: "kill a client", clients },
    "clock-ahead": { do: "step a client's clock", clients: [2], ms: 2 * WORKER_TTL_MS },
  };
  return Object.entries(faults).map(([name, fault]) => {
    const title = `The fault "${fault.do}" comes while the worker holds its lock.`;
    const repair = repairOf(fault) && { forMs: 1.5 * WORKER_TTL_MS };
    const scenario: OwnScenario = {
      name: `${row} under ${name}`,
      title,
      cluster: { nodes: nodes.length, aof: true },
      locker: { ttlMs: WORKER_TTL_MS, clockWindowMs: 100 },
      work: { ...work, clients: 2 },
      steps: [{ once: { client: 1, has: "acquired" }, fault, ...repair }],
      expect: { outcomes: [{ is: "leases", client: 2, atLeast: 1, afterStep: 1 }] },
    };
    return { contestant, row, script: { name, title }, seed, scenario };
  });
}

/** Rough lengths, with the start of servers and clients. */
const [SCRIPT_MS, FAILOVER_MS] = [11_000, 20_000];

/** How many scenarios can run, and how long they take. */
export function estimateOf(entries: readonly Entry[], concurrency: number): { count: number; ms: number } {
  const lengths = entries
    .filter(({ scenario }) => subjectOf(scenario).obstacle?.() === undefined)
    .map(({ script }) => (script.failover === undefined ? SCRIPT_MS : FAILOVER_MS));
  const total = lengths.reduce((sum, ms) => sum + ms, 0);
  return { count: lengths.length, ms: Math.max(total / concurrency, ...lengths) };
}

export interface LockVerdict {
  readonly lock: string;
  readonly verdict: "holds" | "broken" | "not judged";
  readonly sentence: string;
  /** Where the mistake was found, and the other scenarios that failed. */
  readonly scenario?: string;
  readonly seed?: string;
  readonly alsoFailed?: readonly string[];
  /** How many failovers it ran through, and how many of them gave two holders or ended a lease. */
  readonly failovers?: Readonly<Record<"runs" | "overlaps" | "lostLeases", number>>;
}

export function verdictsOn(played: readonly Played[]): LockVerdict[] {
  const byLock = groupedBy(played, ({ contestant }) => contestant.name);
  return [...byLock].map(([lock, runs]) => ({ lock, ...verdictOn(runs), ...failoversIn(runs) }));
}

function failoversIn(runs: readonly Played[]): Pick<LockVerdict, "failovers"> {
  const all = runs.flatMap(({ script, record: { verdict, figures } }) =>
    script.failover !== undefined && figures !== undefined && verdict !== "not judged" ? [figures] : [],
  );
  const count = (field: "overlapMs" | "losses") => all.filter((figures) => figures[field] > 0).length;
  return all.length === 0
    ? {}
    : { failovers: { runs: all.length, overlaps: count("overlapMs"), lostLeases: count("losses") } };
}

function verdictOn(runs: readonly Played[]): Omit<LockVerdict, "lock"> {
  const withVerdict = (verdict: ScenarioRecord["verdict"]) =>
    runs.filter(({ record }) => record.verdict === verdict);
  const namesOf = (some: readonly Played[]) => [...new Set(some.map(({ script }) => script.name))];
  const [failed] = withVerdict("failed");
  if (failed !== undefined) {
    const { record, row, contestant, script, seed } = failed;
    const sentence = `${record.reasons[0]}${row.slice(contestant.name.length)}`;
    return {
      verdict: "broken",
      sentence,
      scenario: script.name,
      seed,
      alsoFailed: namesOf(withVerdict("failed")).slice(1),
    };
  }
  const passed = namesOf(withVerdict("passed").filter(({ record }) => record.breaks === undefined));
  // The one scenario without a verdict may be the one that would have exposed the lock.
  const open = runs.filter(
    ({ record, script }) =>
      (record.verdict === "not judged" || record.isCut === true) &&
      record.breaks === undefined &&
      !passed.includes(script.name),
  );
  const loss = runs
    .find(({ record }) => record.breaks !== undefined && record.worst !== undefined)
    ?.record.worst?.replace(/^.*: /, "");
  if (open.length === 0 && passed.length > 0) {
    const limit = loss === undefined ? "" : `, while its server keeps its data (else ${loss})`;
    return {
      verdict: "holds",
      sentence: `one holder at a time, in ${counted(passed.length, "scenario")}${limit}`,
    };
  }
  const [reason] = [...open, ...runs].flatMap(({ record }) => record.reasons);
  const why =
    reason ?? "it ran only where its one server loses its data, which it does not promise to survive";
  const names = namesOf(open);
  const again =
    names.length > NAMED_MAX ? `${names.length} have no verdict` : `run again: ${names.join(", ")}`;
  const rest = passed.length === 0 ? "" : ` (${passed.length} passed; ${again})`;
  return { verdict: "not judged", sentence: `not judged: ${why}${rest}` };
}

const NAMED_MAX = 8;
const SIGNS = { holds: "✓", broken: "✗", "not judged": "?" } as const;

export function describeVerdict({
  lock,
  verdict,
  sentence,
  scenario,
  alsoFailed = [],
  failovers,
}: LockVerdict): string {
  const counts =
    failovers &&
    `; of ${counted(failovers.runs, "failover")}, ${failovers.overlaps} gave two holders and ${failovers.lostLeases} ended a lease`;
  const also = alsoFailed.length === 0 ? "" : `; also fails ${alsoFailed.join(", ")}`;
  return printable(
    `${SIGNS[verdict]} ${lock}: ${sentence}${scenario === undefined ? "" : ` (${scenario}${also})`}${counts ?? ""}`,
  );
}
