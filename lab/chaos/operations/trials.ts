/** `chaos --operations`: a trial for each library in each operation. */
import { counted, didYouMean, shown } from "../../../src/for-lab.ts";
import { groupedBy } from "../../history/history.ts";
import { checkProgress } from "../../history/progress.ts";
import type { Contestant } from "../compare/contestant.ts";
import { libraryContestant } from "../compare/contestants.ts";
import type { LoadSettings } from "../compare/for-operations.ts";
import { installed, type LibraryName } from "../compare/libraries.ts";
import type { Script, Site, Trial } from "../compare/site.ts";
import { trialOf } from "../compare/trial.ts";
import type { Measurements } from "../results/result.ts";
import { costOf, measurementsOf, type Operation, type Pace, processesFor, type Promised } from "./load.ts";
import { OPERATIONS } from "./operations.ts";
import { SETTLE_MS, TTL_MS, WAIT_MS } from "./times.ts";

/** Trials mostly wait. More at once would delay the Sentinels on two cores. */
export const CONCURRENCY = 8;

const PACE: Pace = {
  // A holdfast locker is idle 10 s after its last call.
  beforeMs: 11_000,
  // Longer than a TTL, so that a lease that can't be extended ends.
  afterMs: 12_000,
  workMs: 40,
  restMs: 60,
  waitMs: WAIT_MS,
  patienceMs: WAIT_MS + 5_000,
  isContended: true,
};

/** What docs/servers.md#failover adds to the TTL, as the pause after a failover. */
const FAILOVER_PAUSE_MS = { sentinel: 2_000, address: 7_000 } as const;

/** By their names in `--only`. Only `strict` promises one holder through a failover. */
export const LOCKS: Readonly<Record<string, LibraryName>> = {
  strict: "holdfast",
  trust: "holdfast single",
  redlock: "redlock 5",
  "redis-semaphore": "redis-semaphore",
};

/** A quorum has no use for `trust`. */
function locksIn({ isQuorum }: Operation): string[] {
  return Object.keys(LOCKS).filter((lock) => isQuorum !== true || lock !== "trust");
}

/** `only` names operations, locks, or trials such as `restart/strict`. By default, a library that is not installed is left out. */
export function operationTrials(only: readonly string[] | undefined, seed: string): Trial[] {
  const names = only ?? [];
  const [operations, locks] = [OPERATIONS.map(({ name }) => name), Object.keys(LOCKS)];
  const all = OPERATIONS.flatMap((operation) =>
    locksIn(operation).map((lock) => trialFor(operation, lock, seed)),
  );
  const known = [...operations, ...locks, ...all.map(({ name }) => name)];
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new RangeError(`there is no operation or lock ${shown(unknown)}${didYouMean(unknown, known)}`);
  const isAny = (kind: readonly string[]) => !names.some((name) => kind.includes(name));
  const areAllTrials = names.length > 0 && isAny([...operations, ...locks]);
  const isChosen = ({ script, contestant }: Trial) =>
    (isAny(operations) || names.includes(script.name)) &&
    (isAny(locks) ? contestant.missing === undefined : names.includes(contestant.name));
  return all.filter((trial) => names.includes(trial.name) || (!areAllTrials && isChosen(trial)));
}

export function contestantFor(
  lock: string,
  library: LibraryName,
  servers: number,
  settings: LoadSettings = {},
): Contestant {
  const contestant = libraryContestant(library);
  const command = [...contestant.command, "operations", JSON.stringify(settings)];
  const isThere = library.startsWith("holdfast") || installed(library) !== undefined;
  const missing = isThere ? undefined : `${library} is not installed in this project`;
  return { ...contestant, name: lock, command, forFailover: command, servers, missing };
}

function trialFor(operation: Operation, lock: string, seed: string): Trial {
  const { name, title, failover, start, isQuorum = false } = operation;
  const script: Script = {
    name,
    title,
    start,
    ...(failover === undefined ? { aof: true } : { failover }),
    clients: processesFor(PACE),
    ttlMs: TTL_MS,
    play: (site) => measure(operation, site),
  };
  const trial = trialOf(script, contestantFor(lock, LOCKS[lock] ?? "holdfast", isQuorum ? 3 : 1), seed);
  const breaks = isQuorum ? "its servers keep their data" : "its server is neither replaced nor restarted";
  const locker = { ...trial.locker, mode: isQuorum ? "quorum" : "single" } as const;
  return { ...trial, name: `${name}/${lock}`, locker, expect: lock === "strict" ? {} : { breaks } };
}

function promisedIn(operation: Operation, lock: string): Promised | undefined {
  const { failover, replacesServer = false, outlastsLease = false } = operation;
  if (lock === "trust")
    return { returnMs: SETTLE_MS + (replacesServer ? 1.01 * TTL_MS : 0), keepsLease: false };
  if (lock !== "strict") return undefined;
  if (operation.isQuorum === true && !replacesServer) return { returnMs: SETTLE_MS, keepsLease: true };
  const pauseMs = failover === undefined ? 0 : FAILOVER_PAUSE_MS[failover];
  return { returnMs: SETTLE_MS + 1.01 * TTL_MS + pauseMs, keepsLease: !outlastsLease };
}

async function measure(operation: Operation, site: Site): Promise<Measurements> {
  const { world, trial } = site;
  const promised = promisedIn(operation, trial.contestant.name);
  const cost = await costOf(operation, site, PACE, promised);
  const { failures } = cost;
  const [first] = failures;
  if (promised !== undefined) {
    if (first !== undefined)
      world.troubles.push(`${counted(failures.length, "call")} failed; the first was the ${first}`);
    // A busy machine can cause these too, so they are no violations that a stall could not explain.
    for (const [property, found] of groupedBy(
      checkProgress(world.journal.history()),
      (each) => each.property,
    ))
      world.troubles.push(`${property} violated ${counted(found.length, "time")}: ${found[0]?.detail}`);
  }
  return measurementsOf(cost);
}
