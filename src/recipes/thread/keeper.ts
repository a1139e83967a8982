/**
 * One locker's side in the thread: a locker of its own, which adopts the leases, and a watch on the main thread's pulse.
 * Trusted: the kernel relies on this file to give each report to its own lease.
 */
import type { Instant, Timer } from "../../clock/clock.ts";
import { Latch, sleep } from "../../clock/latch.ts";
import { leadAfter, otherInstant } from "../../clock/other-clock.ts";
import { afterRunning } from "../../clock/running-time.ts";
import { LeaseLostError, QuorumUnreachableError } from "../../errors.ts";
import type { HoldfastEvent, Observer } from "../../events.ts";
import type { Lease } from "../../lease/lease.ts";
import { IN_USE } from "../../lease/terms.ts";
import { retryMs } from "../../waiting/patience.ts";
import { reportsOfStates } from "../../quorum/reports.ts";
import { messageOf } from "../../support/text.ts";
import { type Locker, partsIn } from "../../locker/locker.ts";
import { KeptLease } from "./kept-lease.ts";
import { type FromThread, type Keep, PULSE_MS, type Reply, type ToThread } from "./messages.ts";

/** A longer time between two looks means that this thread stood still too, which is no fault of the main thread. */
const LOOK_MS_MAX = 4 * PULSE_MS;

export class Keeper {
  readonly #locker: Locker;
  readonly #monotonicMs: () => number;
  readonly #post: (message: FromThread) => void;
  readonly #leases = new Map<number, KeptLease>();
  /** Events name their lease by keys and fence, which readers may share. */
  readonly #named = new Map<string, Set<KeptLease>>();
  readonly #names = new Map<number, string>();
  #isHeard = false;
  #leadMs = -Infinity;
  #silentMs = 0;
  #lookedMs = 0;
  #nextLook: Timer | undefined;

  constructor(
    createLocker: (observer: Observer) => Locker,
    monotonicMs: () => number,
    post: (message: FromThread) => void,
  ) {
    this.#monotonicMs = monotonicMs;
    this.#post = post;
    this.#locker = createLocker((event) => this.#onEvent(event));
  }

  on(message: ToThread): void {
    if (message.type === "pulse") return this.#onPulse(message.now);
    if (message.type === "keep") return void this.#keep(message);
    if (message.type === "open")
      return this.#reply(
        message.id,
        Promise.all(partsIn(this.#locker).shards.all.map((shard) => shard.opened())),
      );
    if (message.type === "close")
      return this.#reply(message.id, this.#locker.close({ withinMs: message.withinMs }));
    const { id, lease, request } = message;
    const served =
      this.#leases.get(lease)?.serve(request) ?? Promise.reject(new Error("the lease has ended"));
    const isLast = request.op === "release" || request.op === "detach";
    this.#reply(id, isLast ? served.finally(() => this.#forget(lease)) : served);
  }

  async #keep(keep: Keep): Promise<void> {
    const { id: lease, token, maxBlockMs, nodeKeys, withinMs } = keep;
    this.#isHeard = keep.isHeard;
    const kept = new KeptLease(
      (signal) => this.#adopt(keep, signal),
      maxBlockMs,
      (instant) => this.#onMainClock(instant),
      (standing) => this.#post({ type: "standing", lease, standing }),
    );
    const name = nameOf(token);
    this.#leases.set(lease, kept);
    this.#names.set(lease, name);
    this.#named.set(name, (this.#named.get(name) ?? new Set()).add(kept));
    if (this.#nextLook === undefined) this.#look();
    const timeout = new Latch(partsIn(this.#locker).clock, withinMs, [], afterRunning);
    const refusal = await Promise.race([
      kept.adopted.catch((error: unknown) => this.#refusal(nodeKeys, error)),
      timeout.settled.then(() => this.#refusal(nodeKeys)),
    ]);
    timeout.settle();
    this.#post({ type: "reply", id: lease, ...refusal });
  }

  /** `adopt` fails at once in an old outage, although the main thread has just seen its end and the next dial will too. */
  async #adopt({ token, options }: Keep, signal: AbortSignal): Promise<Lease> {
    const inUse = { ...token, [IN_USE]: true };
    for (let repeats = 0; ; repeats++) {
      try {
        return await this.#locker.adopt(inUse, { ...options, autoExtend: true, signal });
      } catch (error) {
        if (!(error instanceof QuorumUnreachableError)) throw error;
      }
      await sleep(partsIn(this.#locker).clock, retryMs(repeats), [signal]);
    }
  }

  /** A round that could ask no node names no cause, but the state of the connections does. */
  #refusal(nodeKeys: readonly string[], error?: unknown): Pick<Reply, "nodes" | "why"> {
    if (error instanceof LeaseLostError)
      return { nodes: error.nodes, why: "its servers don't have the lock" };
    const fleet = partsIn(this.#locker).shards.fleetOf(nodeKeys);
    const nodes = reportsOfStates(fleet.state());
    return { nodes, why: error === undefined ? undefined : messageOf(error) };
  }

  #forget(lease: number): void {
    const [kept, name = ""] = [this.#leases.get(lease), this.#names.get(lease)];
    const named = this.#named.get(name);
    if (kept !== undefined) named?.delete(kept);
    if (named?.size === 0) this.#named.delete(name);
    this.#leases.delete(lease);
    this.#names.delete(lease);
  }

  #reply(id: number, work: Promise<unknown>): void {
    work.then(
      (value) => this.#post({ type: "reply", id, value }),
      (error: unknown) =>
        this.#post({ type: "reply", id, nodes: error instanceof QuorumUnreachableError ? error.nodes : [] }),
    );
  }

  #onEvent(event: HoldfastEvent): void {
    if (event.type === "clock-rate") for (const kept of this.#leases.values()) kept.report();
    if (event.type !== "extended" && event.type !== "extension-failed" && event.type !== "lost") return;
    for (const kept of this.#named.get(nameOf(event)) ?? []) kept.report();
    if (this.#isHeard && event.type !== "lost") this.#post({ type: "event", event });
  }

  #onPulse(now: Instant): void {
    this.#lookedMs = this.#monotonicMs();
    this.#leadMs = leadAfter(this.#leadMs, now, this.#lookedMs);
    this.#silentMs = 0;
  }

  #look(): void {
    const { clock } = partsIn(this.#locker);
    const nowMs = this.#monotonicMs();
    this.#silentMs += Math.min(nowMs - this.#lookedMs, LOOK_MS_MAX);
    this.#lookedMs = nowMs;
    for (const [lease, kept] of this.#leases) {
      if (kept.isOver) this.#forget(lease);
      else kept.noteSilence(this.#silentMs);
    }
    this.#nextLook =
      this.#leases.size === 0 ? undefined : clock.at(clock.coarseNow() + PULSE_MS, () => this.#look());
  }

  #onMainClock(instant: Instant): Instant {
    const { clock } = partsIn(this.#locker);
    const monotonicMs = this.#monotonicMs();
    return otherInstant(this.#leadMs, monotonicMs, instant - clock.now(), clock.pace);
  }
}

function nameOf({ keys, fence }: { readonly keys: readonly string[]; readonly fence: number }): string {
  return `${fence} ${keys[0]}`;
}
