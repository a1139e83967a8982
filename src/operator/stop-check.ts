/** Answers `holdfast ok-to-stop`. */
import type { LockerOptions } from "../options/options.ts";
import { TEST_LOCK_PREFIX } from "../table/names.ts";
import { Onlooker } from "./onlooker.ts";
import {
  type Assumptions,
  readinessOf,
  type ServerReadiness,
  type StopVerdict,
  stopVerdict,
} from "./stop-verdict.ts";
import { tryGroup } from "./trial.ts";

export interface StopQuestion extends Assumptions {
  /** Of the servers that would stop together, as host:port or host. Without any: any one server. */
  readonly names: readonly string[];
}

export interface StopAnswer extends StopVerdict {
  readonly servers: readonly (Omit<ServerReadiness, "server"> & {
    readonly node: string;
    readonly shard: string;
  })[];
  /** A name that matches no server. The verdict then means nothing. */
  readonly unknownName: string | undefined;
}

/** For a quorum. It begins the quarantine of a restarted server, in case no client runs. */
export class StopCheck implements AsyncDisposable {
  readonly #options: LockerOptions;
  readonly #admitter: Onlooker;

  constructor(options: LockerOptions) {
    this.#options = options;
    this.#admitter = new Onlooker(options, { admits: true });
  }

  /** Undefined if `signal` aborts before the test locks. */
  async ask({ names, ...assumptions }: StopQuestion, signal: AbortSignal): Promise<StopAnswer | undefined> {
    const admitted = await this.#admitter.read();
    await Promise.all(admitted.map(async ({ fleet }) => fleet.upkeep?.lists.spreadRuns()));
    if (signal.aborted) return undefined;
    await using onlooker = new Onlooker(this.#options);
    const groups = await Promise.all(
      (await onlooker.read()).map((group) => tryGroup(group, TEST_LOCK_PREFIX)),
    );
    const judged = groups.map((group) => ({ shard: group.shard, ...readinessOf(group, assumptions) }));
    const verdicts = judged.flatMap((readiness) => {
      const named = readiness.servers.filter(({ server }) =>
        names.some((name) => isNamed(server.node, name)),
      );
      const verdict = stopVerdict(readiness, named);
      return names.length > 0 && named.length === 0
        ? []
        : { ...verdict, reason: (readiness.shard && `shard ${readiness.shard}: `) + verdict.reason };
    });
    const isOk = verdicts.every((verdict) => verdict.isOk);
    const servers = judged.flatMap(({ shard, servers: own }) =>
      own.map(({ server: { node }, ...standing }) => ({ ...standing, node, shard })),
    );
    return {
      isOk,
      reason: verdicts.flatMap((verdict) => (verdict.isOk === isOk ? verdict.reason : [])).join("; "),
      hasQuorum: verdicts.every(({ hasQuorum }) => hasQuorum),
      servers,
      unknownName: names.find((name) => !servers.some(({ node }) => isNamed(node, name))),
    };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#admitter[Symbol.asyncDispose]();
  }
}

/** With or without its port and its database. */
function isNamed(node: string, name: string): boolean {
  return [node, node.replace(/^([^/]+)\/\d+$/, "$1"), node.replace(/:\d+(?:\/\d+)?$/, "")].some(
    (each) => each?.toLowerCase() === name.toLowerCase(),
  );
}
