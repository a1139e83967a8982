/** `restartGuard: "first-use"`: an `init` at the locker's start, if every server is there and unused (G4). */
import type { AcquireCall } from "../acquire/call.ts";
import type { AcquireFailure } from "../acquire/failures.ts";
import { within } from "../clock/latch.ts";
import { readAgain } from "../fleet/guard/declaration.ts";
import { RedisNode } from "../fleet/redis-node.ts";
import type { Lease } from "../lease/lease.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import type { ShardContext } from "./build.ts";
import type { LockerConfiguration } from "./configuration.ts";
import { findUse, readUntilComplete } from "./init.ts";
import type { Shard } from "./shard.ts";
import { Shards } from "./shards.ts";

/** Lockers that start within this time take each other's markers for their own. It outlasts the wait of `init` for reconnects. */
const TOGETHER_MS = 3_000;

/** Calls wait for the `init` as they do for the first connections. */
export class FirstUseShards extends Shards {
  readonly #context: ShardContext;
  #starting: Promise<void> | undefined;

  constructor(context: ShardContext, configuration: LockerConfiguration) {
    super(context);
    this.#context = context;
    this.#starting = configuration
      .duringInit(false, () => initIfUnused(this.all, context))
      .finally(() => (this.#starting = undefined));
  }

  override acquire(call: AcquireCall): Promise<Lease | AcquireFailure> {
    if (this.#starting === undefined) return super.acquire(call);
    return this.started(call.signal).then(() => super.acquire(call));
  }

  override async ready(...[wait, signal]: Parameters<Shards["ready"]>): Promise<void> {
    await this.started(signal);
    return super.ready(wait, signal);
  }

  override async opened(nodeKeys: readonly string[]): Promise<Shard> {
    await this.started();
    return super.opened(nodeKeys);
  }

  async started(signal?: AbortSignal): Promise<void> {
    const { clock, closing } = this.#context;
    if (this.#starting !== undefined) await within(clock, Infinity, this.#starting, [signal, closing]);
  }
}

/** The locker's own markers are no sign of use, nor are those of lockers that start with it: each might find a marker of another. */
async function initIfUnused(shards: readonly Shard[], context: ShardContext): Promise<void> {
  const { clock, closing } = context;
  const began = clock.now();
  const fleets = shards.map(({ fleet }) => fleet);
  await Promise.all(fleets.map((fleet) => fleet.opened()));
  if (closing.aborted || fleets.every((fleet) => fleet.outlook === "votes")) return;
  const { knownForMs } = await readUntilComplete(shards, context);
  const areNew = fleets.every((fleet) => fleet.state().every(mayBeNew));
  const isUnused = areNew && knownForMs < clock.now() - began + TOGETHER_MS;
  if (isUnused && (await findUse(shards, context)).sign === undefined)
    await Promise.all(fleets.map((fleet) => fleet.init()));
  // Another locker may have declared them since this one last read them.
  else
    await readAgain(
      fleets.flatMap(({ nodes }) => nodes.filter((node) => node instanceof RedisNode)),
      clock,
      closing,
    );
}

function mayBeNew({ state, quarantine }: FleetNodeState): boolean {
  return state === "admitted" || state === "unadmitted" || quarantine?.cause === "new";
}
