/**
 * With a guard, a client also admits the slots that it does not use (D3). Otherwise a slot's quarantine would begin with its first lock,
 * hours after a failover. Clients pick slots at random, and slow down where others have done the work.
 * Trusted: the kernel relies on this file to repeat a declaration of `init` only for the incarnation that it first saw (G4, spec/audit.md).
 */
import type { Timer } from "../clock/clock.ts";
import { mayHaveRun } from "../fleet/faults.ts";
import { incarnationOf, type ServerInfo } from "../fleet/guard/node-status.ts";
import { SlotGuard } from "../fleet/guard/slot-guard.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import type { ClusterContext, Primary } from "./primary.ts";
import { SLOT_COUNT, tagOf } from "./slots.ts";

/** A larger batch would delay locks on the same connection by more than a few ms. */
const SLOTS_AT_ONCE = 32;
/** The pause after a batch that needed no admission, doubled each time. */
const PAUSE_MS = 50;
const PAUSE_MS_MAX = 2_000;
/** A job that is shorter than this takes no sample of a healthy primary. */
const SAMPLE_AFTER_MS = 1_000;

type Context = Pick<ClusterContext, "terms" | "clock" | "background" | "entropy">;

/** The pass over the slots of one incarnation of a primary. */
interface Walk {
  readonly key: string;
  /** By slot: 1 if it has been checked, or is taken for admitted. */
  readonly checked: Uint8Array;
  /** Until a slot needs its admission, one sample stands for all that the primary serves. */
  isSample: boolean;
  /** Whether it has had a reason to check every slot. */
  isThorough: boolean;
  pauseMs: number;
  isUnderWay: boolean;
}

export class UnusedSlots {
  readonly #context: Context;
  readonly #walks = new WeakMap<Primary, Walk>();
  readonly #timers = new Set<Timer>();
  #isClosed = false;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Call when the primary or its slots may have changed. `hasUnadmitted`: a slot of it has needed an admission. */
  consider(primary: Primary, hasUnadmitted = false): void {
    const { status } = primary.guard;
    if (status.kind !== "admitted" || mayStillEvict(primary) || this.#isClosed) return;
    const walk = this.#walkOf(primary, walkKeyOf(status.server));
    if (!walk.isThorough && (hasUnadmitted || !primary.guard.mayVote())) {
      walk.checked.fill(0);
      [walk.isSample, walk.isThorough] = [false, true];
    }
    if (!walk.isUnderWay) this.#plan(primary, walk, walk.isSample ? SAMPLE_AFTER_MS : 0);
  }

  close(): void {
    this.#isClosed = true;
    for (const timer of this.#timers) timer.cancel();
  }

  #walkOf(primary: Primary, key: string): Walk {
    const last = this.#walks.get(primary);
    if (last?.key === key) return last;
    const walk = {
      key,
      checked: new Uint8Array(SLOT_COUNT),
      isSample: true,
      isThorough: false,
      pauseMs: 0,
      isUnderWay: false,
    };
    this.#walks.set(primary, walk);
    return walk;
  }

  #plan(primary: Primary, walk: Walk, afterMs: number): void {
    const { background } = this.#context;
    walk.isUnderWay = true;
    const timer = background.at(background.coarseNow() + afterMs, () => {
      this.#timers.delete(timer);
      void this.#step(primary, walk);
    });
    this.#timers.add(timer);
  }

  async #step(primary: Primary, walk: Walk): Promise<void> {
    const isCurrent = this.#walks.get(primary) === walk && primary.connection.isReady;
    const left = isCurrent ? primary.slots.filter((slot) => walk.checked[slot] === 0) : [];
    const turn = this.#sample(left);
    const results = await Promise.all(
      turn.map((slot) =>
        guardOf(slot, this.#context)
          .examine(primary)
          .catch(() => undefined),
      ),
    );
    const checked = turn.filter((_, index) => typeof results[index] === "boolean");
    const hasAdmitted = results.includes(true);
    const isClean = walk.isSample && checked.length > 0 && !hasAdmitted;
    for (const slot of isClean ? left : checked) walk.checked[slot] = 1;
    walk.isUnderWay = false;
    // Where the server refuses everything, the next change or the next cleaning goes on.
    if (checked.length === 0 || this.#isClosed) return;
    walk.isSample = false;
    walk.pauseMs = hasAdmitted ? 0 : Math.min(Math.max(PAUSE_MS, 2 * walk.pauseMs), PAUSE_MS_MAX);
    this.#plan(primary, walk, walk.pauseMs);
  }

  /** A random sample, which also shows how far the other clients have got. */
  #sample(slots: number[]): readonly number[] {
    for (let place = 0; place < Math.min(SLOTS_AT_ONCE, slots.length); place++) {
      const other = place + Math.floor(this.#context.entropy.random() * (slots.length - place));
      [slots[place], slots[other]] = [slots[other] ?? 0, slots[place] ?? 0];
    }
    return slots.slice(0, SLOTS_AT_ONCE);
  }
}

function guardOf(slot: number, { terms, clock }: Context): SlotGuard {
  return new SlotGuard(slot, ownKeysOf(tagOf(slot)), terms.safety, clock);
}

/** A flush or an eviction ends the incarnations of all slots (G2). Once one marker has the server's history (G1), the others may lack it. */
function walkKeyOf(server: ServerInfo): string {
  const { incarnation, history } = server.marker ?? {};
  return `${incarnationOf(server)} ${incarnation} ${history === "" ? "unknown" : "known"}`;
}

/** A full cache evicts all the time, and each eviction would start another walk. So the walk waits for one quarantine without any. */
function mayStillEvict({ guard }: Primary): boolean {
  return guard.status.kind === "admitted" && guard.status.cause === "eviction" && !guard.mayVote();
}

/** Declares slots of a primary new, by this reading of it (G4). Returns those whose declaration can't have run. */
export async function declareSlots(
  primary: Primary,
  {
    server,
    slots,
    resetsFloor,
  }: Readonly<{ server: ServerInfo; slots: readonly number[]; resetsFloor: boolean }>,
  context: Context,
): Promise<number[]> {
  const refused: number[] = [];
  const { session } = primary;
  const declare = async (slot: number): Promise<void> => {
    const guard = guardOf(slot, context);
    const reading = await primary.readMarker(guard.keys.marker).catch(() => undefined);
    const isAsked = reading !== undefined && primary.session === session;
    const result =
      isAsked && (await guard.admit(primary, server, reading.marker, { declared: "init", resetsFloor }));
    // Only the reply may be lost. The slot could then vote, and be flushed before a repeat.
    if (result !== true && (result === false || !mayHaveRun(result))) refused.push(slot);
  };
  for (let from = 0; from < slots.length; from += SLOTS_AT_ONCE) {
    // Without a connection all turns would fail at once, and thousands of errors hold up the whole process.
    if (!primary.connection.isReady || primary.session !== session) return [...refused, ...slots.slice(from)];
    await Promise.all(slots.slice(from, from + SLOTS_AT_ONCE).map(declare));
  }
  return refused;
}
