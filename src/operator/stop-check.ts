/** Answers `holdfast ok-to-stop`. */
import { TEST_LOCK_PREFIX } from "../node/key-scan.ts";
import type { LockerOptions } from "../options/options.ts";
import { Admitter } from "./admitter.ts";
import { type CheckedNode, examine } from "./examination.ts";
import {
  type Assumptions,
  readinessOf,
  type ServerReadiness,
  type StopVerdict,
  stopVerdict,
} from "./stop-verdict.ts";

export interface StopQuestion extends Assumptions {
  /** Of the servers that would stop together, as host:port or host. Without any: any one server. */
  readonly names: readonly string[];
}

export interface StopAnswer extends StopVerdict {
  readonly servers: readonly (Omit<ServerReadiness, "server"> & {
    readonly node: string;
    readonly shard: string;
  })[];
  /** The longest `quarantineTtlMs` that was guessed, if any was. */
  readonly guessedTtlMs: number | undefined;
  /** A name that matches no server. The verdict then means nothing. */
  readonly unknownName: string | undefined;
}

/** For a quorum. It begins the quarantine of a restarted server, in case no client runs. */
export class StopCheck implements AsyncDisposable {
  readonly #options: LockerOptions;
  readonly #admitter: Admitter;

  constructor(options: LockerOptions) {
    this.#options = options;
    this.#admitter = new Admitter(options);
  }

  /** Takes test locks on new connections. Undefined if `signal` aborts before that. */
  async ask(question: StopQuestion, signal: AbortSignal): Promise<StopAnswer | undefined> {
    await this.#admitter.admitAll();
    return signal.aborted ? undefined : answer(this.#options, question);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#admitter[Symbol.asyncDispose]();
  }
}

async function answer(options: LockerOptions, { names, ...assumptions }: StopQuestion): Promise<StopAnswer> {
  // With a hash tag, all keys of a test lock match the ACL pattern `~holdfast:*`.
  const { settings, shards } = await examine({ ...options, notify: false }, `${TEST_LOCK_PREFIX}{0}`);
  const all = shards.flatMap(({ checked }) => checked);
  const judged = shards.map(({ shard, checked }) => {
    const readiness = readinessOf(checked, settings, assumptions);
    const isAsked = checked.map((node) => names.some((name) => isNamed(node, name)));
    const named = readiness.servers.filter((_, index) => isAsked[index]);
    const verdicts = names.length > 0 && named.length === 0 ? [] : [stopVerdict(readiness, named)];
    const label = shard === "" ? "" : `shard ${shard}: `;
    return {
      ...readiness,
      shard,
      verdicts: verdicts.map((each) => ({ ...each, reason: label + each.reason })),
    };
  });
  const verdicts = judged.flatMap((shard) => shard.verdicts);
  const isOk = verdicts.every((verdict) => verdict.isOk);
  const guesses = judged.flatMap(({ guessedTtlMs }) => guessedTtlMs ?? []);
  return {
    isOk,
    reason: verdicts.flatMap((verdict) => (verdict.isOk === isOk ? verdict.reason : [])).join("; "),
    hasQuorum: verdicts.every(({ hasQuorum }) => hasQuorum),
    servers: judged.flatMap(({ shard, servers }) =>
      servers.map(({ server: { node }, ...standing }) => ({ ...standing, node, shard })),
    ),
    guessedTtlMs: guesses.length === 0 ? undefined : Math.max(...guesses),
    unknownName: names.find((name) => !all.some((node) => isNamed(node, name))),
  };
}

function isNamed({ server: { node, host, listed } }: CheckedNode, name: string): boolean {
  return [node, host, listed.name].some((each) => each.toLowerCase() === name.toLowerCase());
}
