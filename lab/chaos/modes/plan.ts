/** Which locks `chaos --modes` compares under which faults, and with which of the user's options. It never dials the user's servers. */
import { dataInFile, didYouMean, shownName, variable, withDefaults } from "../../../src/for-lab.ts";
import { loadConfig } from "../../../src/index.ts";
import { orUsage, UsageError } from "../../usage.ts";
import { nodesOf, ownOptions, validOptions } from "../application/topology.ts";
import { installed, type LibraryName } from "../compare/libraries.ts";
import { ANY_NODE } from "../definition/locker-options.ts";
import type { HoldfastSettings } from "../operations/holdfast.ts";
import { duration } from "../report/words.ts";
import { MODE_FAULTS, type ModeFault } from "./faults.ts";

export interface ComparedLock {
  /** Its name in `--only`, which the two rows of another library share. */
  readonly name: string;
  readonly label: string;
  readonly library: LibraryName;
  readonly servers: number;
  /** Undefined for another library. */
  readonly restartGuard?: HoldfastSettings["restartGuard"];
}

export interface ModesPlan {
  readonly locks: readonly ComparedLock[];
  readonly faults: readonly ModeFault[];
  /** The times that the user has set. */
  readonly given: HoldfastSettings;
  /** The same, completed with the defaults of `single` mode. */
  readonly times: Readonly<Record<"ttlMs" | "quarantineTtlMs" | "waitMs", number>>;
  /** The options that decide the result, as a clause. */
  readonly settings: string;
  /** What else a reader must know about the set-up. */
  readonly notes: readonly string[];
}

export const MODES = ["single", "trust", "quorum"] as const;
/** Each with its versions, of which the first installed one takes part. */
const PEERS: Readonly<Record<string, readonly LibraryName[]>> = {
  redlock: ["redlock 5", "redlock 4"],
  "redis-semaphore": ["redis-semaphore"],
};
const QUORUM_SIZE = 3;
/** Stands in for a longer wait, which no fault here outlasts: JSON and timers take no Infinity. */
const WAIT_MAX_MS = 86_400_000;

/** `only` names faults, locks or both. */
export function planOfModes(env: NodeJS.ProcessEnv, only: readonly string[] = []): ModesPlan {
  const { given, restartGuard, row, servers } = configIn(env);
  const times = orUsage(() => withDefaults({ ...given, mode: "single", nodes: [ANY_NODE] }));
  const modes = MODES.map((name): ComparedLock => {
    const usual = name === "trust" ? "trust" : "strict";
    const guard = name === row ? (restartGuard ?? usual) : usual;
    const label = guard === "strict" ? name : `${name === "quorum" ? name : "single"}, ${guard}`;
    return {
      name,
      label,
      library: "holdfast",
      servers: name === "quorum" ? servers : 1,
      restartGuard: guard,
    };
  });
  const peers = Object.entries(PEERS).flatMap(([name, versions]) => {
    const library = versions.find((each) => installed(each) !== undefined);
    return library
      ? [1, servers].map((count) => ({ name, label: `${name} on ${count}`, library, servers: count }))
      : [];
  });
  const absent = Object.keys(PEERS).filter((name) => !peers.some((peer) => peer.name === name));
  refuseUnknown(only, absent);
  const yours = modes.find(({ name }) => name === row);
  const notes = [
    peers.length > 0 && `"On ${servers}" means on ${servers} servers.`,
    yours !== undefined && `Your config corresponds to the row "${yours.label}".`,
    absent.length > 0 && `Not installed, so not compared: ${absent.join(", ")}.`,
  ].filter((note) => note !== false);
  const chosen = <T extends { readonly name: string }>(all: readonly T[]) =>
    all.some(({ name }) => only.includes(name)) ? all.filter(({ name }) => only.includes(name)) : all;
  return {
    locks: chosen([...modes, ...peers]),
    faults: chosen(MODE_FAULTS),
    given,
    times,
    settings: settingsOf(given, times, servers),
    notes,
  };
}

/** The default of `maxTtlMs` changes nothing, so only the user's is named. */
function settingsOf(given: HoldfastSettings, times: ModesPlan["times"], servers: number): string {
  const values = { ...times, maxTtlMs: given.maxTtlMs };
  const named = (["ttlMs", "maxTtlMs", "quarantineTtlMs", "waitMs"] as const).flatMap((name) => {
    const ms = values[name];
    return ms === undefined ? [] : `${name} ${duration(ms)}${given[name] === undefined ? "" : " (yours)"}`;
  });
  return `${named.join(", ")}, a quorum of ${servers}, and restartGuard strict unless a row names another`;
}

/** A user who has yet to choose may have set no mode and no servers. */
function optionsIn(env: NodeJS.ProcessEnv) {
  const anywhere = { ...env, HOLDFAST_NODES: ANY_NODE, HOLDFAST_SHARDS: "" };
  const own = ownOptions(env) ?? validOptions(anywhere);
  if (own !== undefined) return { options: own, hasMode: true };
  const options = loadConfig({ env: { ...anywhere, HOLDFAST_MODE: "single" } });
  const file = variable("HOLDFAST_CONFIG", env);
  const mode = variable("HOLDFAST_MODE", env) ?? (file && (dataInFile(file) as { mode?: unknown }).mode);
  // If there is a mode, it is what was wrong, and this throws.
  return { options: mode === undefined ? options : loadConfig({ env: anywhere }), hasMode: false };
}

function configIn(env: NodeJS.ProcessEnv) {
  const { options, hasMode } = orUsage(() => optionsIn(env));
  const { ttlMs, maxTtlMs, quarantineTtlMs, waitMs, restartGuard } = options as HoldfastSettings;
  const given = { ttlMs, maxTtlMs, quarantineTtlMs, waitMs: waitMs && Math.min(waitMs, WAIT_MAX_MS) };
  if (options.mode === "quorum")
    return { given, restartGuard, row: "quorum", servers: Math.max(QUORUM_SIZE, nodesOf(options).length) };
  const hasRow = options.mode !== "memory" && (hasMode || restartGuard !== undefined);
  const row = restartGuard === "trust" ? "trust" : "single";
  return { given, restartGuard, row: hasRow ? row : undefined, servers: QUORUM_SIZE };
}

function refuseUnknown(only: readonly string[], absent: readonly string[]): void {
  const known = [...MODE_FAULTS.map(({ name }) => name), ...MODES, ...Object.keys(PEERS)];
  const unknown = only.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new UsageError(
      `--only: there is no fault or lock ${shownName(unknown)}; these are: ${known.join(", ")}${didYouMean(unknown, known)}`,
    );
  const missing = absent.find((name) => only.includes(name));
  if (missing !== undefined) throw new UsageError(`--only: ${missing} is not installed in this project`);
}
