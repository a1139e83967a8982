/** A trial is one lock in one scripted scenario: the subject of a comparison. */
import type { Ability } from "../definition/faults.ts";
import type { Scenario } from "../definition/scenario.ts";
import type { RealWorld, StartServers } from "../real/real-world.ts";
import type { Measurements } from "../results/result.ts";
import { clockShimUnavailable } from "../servers/node-clock.ts";
import { ADAPTER, SUBJECT, type Subject } from "../subject/subject.ts";
import type { Contestant } from "./contestants.ts";
import { ScriptCourse } from "./script-course.ts";
import { Site } from "./site.ts";

export interface Script {
  readonly name: string;
  readonly title: string;
  /** What a lock did wrong if it has two holders after the fault. */
  readonly mistake?: string;
  /** The meaning of each figure that `play` returns. */
  readonly figures?: Readonly<Record<string, string>>;
  /** For a lock that works on any number of servers; default 3. */
  readonly nodes?: number;
  /** Default 2. */
  readonly clients?: number;
  /** Default 2,000. A module has its own. */
  readonly ttlMs?: number;
  readonly aof?: boolean;
  readonly needs?: readonly (keyof typeof LACKS)[];
  readonly uses?: readonly Ability[];
  /** A server loses its data, which no lock on one server survives. */
  readonly losesData?: boolean;
  /** It runs on a primary with one replica. As in an application, two holders after the failover fail it. */
  readonly failover?: "sentinel" | "address";
  /** Connections end, so the offline queue of ioredis matters. */
  readonly disconnects?: boolean;
  /** Its figures are times, so the lock is warmed up for longer. */
  readonly isTimed?: boolean;
  /** Nothing polls the servers for the scenario's key, which it does not use. */
  readonly isUnwatched?: boolean;
  /** Starts servers other than those of the scenario. */
  readonly start?: StartServers;
  play(site: Site): Promise<Measurements | void>;
}

const LACKS = {
  quorum: "it uses one server",
  extend: "it has no call that extends a lock",
  keep: "it does not extend locks by itself",
  fence: "it has no fences",
  sentinel: "its adapter does not use Sentinel",
} as const;

export interface Trial extends Scenario {
  readonly [SUBJECT]: (trial: Trial) => Subject;
  readonly script: Script;
  readonly contestant: Contestant;
  readonly seed: string;
  /** Servers of the user, in place of new ones. */
  readonly urls: readonly string[] | undefined;
}

export function trialOf(
  script: Script,
  contestant: Contestant,
  seed: string,
  given?: readonly string[],
): Trial {
  const { name, servers, command, ttlMs = script.ttlMs ?? 2_000 } = contestant;
  const nodes = servers === "any" ? (given?.length ?? script.nodes ?? 3) : servers;
  const trial: Trial = {
    [SUBJECT]: comparedLock,
    name: `${name} under ${script.name}`,
    title: script.title,
    cluster: { nodes, aof: script.aof ?? false },
    locker: { ttlMs },
    work: { kind: "mutex", command, clients: script.clients ?? 2 },
    steps: [],
    expect: nodes === 1 && script.losesData === true ? { breaks: "its server keeps its data" } : {},
    script,
    contestant,
    seed,
    urls: given?.slice(0, nodes),
  };
  return onReplicas(trial);
}

function onReplicas(trial: Trial): Trial {
  const {
    script: { failover },
    contestant,
    locker,
  } = trial;
  if (failover === undefined) return trial;
  return {
    ...trial,
    cluster: { failover, nodes: 2 },
    locker: { ...locker, mode: "single" },
    work: {
      ...trial.work,
      command: contestant.forFailover?.concat(String(locker?.ttlMs)) ?? contestant.command,
    },
  };
}

function comparedLock(trial: Trial): Subject {
  const { script, urls } = trial;
  return {
    ...ADAPTER,
    obstacle: () => obstacleToTrial(trial),
    servers: { ...(script.start && { start: script.start }), urls, needs: script.uses },
    script: (world) =>
      new ScriptCourse(new Site(world as RealWorld, trial), (can) => obstacleToTrial(trial, can)),
  };
}

/** Why the lock cannot take part, as far as that is known before it starts. */
export function obstacleToTrial(
  trial: Trial,
  can: Contestant["can"] = trial.contestant.can,
): string | undefined {
  const { script, contestant, cluster } = trial;
  const obstacle = contestant.missing ?? obstacleOfServers(trial);
  if (obstacle !== undefined) return obstacle;
  const lacking = script.needs?.find((each) =>
    each === "quorum" ? cluster?.nodes === 1 : can?.includes(each) === false,
  );
  if (lacking !== undefined) return LACKS[lacking];
  return script.uses?.includes("set clocks of clients") ? clockShimUnavailable() : undefined;
}

function obstacleOfServers({ script, contestant, cluster, urls }: Trial): string | undefined {
  if (script.failover === undefined)
    return urls !== undefined && urls.length !== cluster?.nodes
      ? `it needs ${cluster?.nodes} nodes, and ${urls.length} were given`
      : undefined;
  if (urls !== undefined) return "it needs a primary with a replica of its own";
  return Number(contestant.servers) > 1 ? "it does not run on one Redis primary" : undefined;
}
