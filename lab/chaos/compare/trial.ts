/** A trial is one lock in one scripted scenario: the subject of a comparison. */
import type { RealWorld } from "../real/real-world.ts";
import { clockShimUnavailable } from "../servers/node-clock.ts";
import { ADAPTER, SUBJECT, type Subject } from "../subject/subject.ts";
import { type Contestant, LACKS } from "./contestant.ts";
import { ScriptCourse } from "./script-course.ts";
import { type Script, Site, type Trial } from "./site.ts";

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
