/**
 * With a guard, a client also admits the slots that it does not use (D3). Otherwise a slot's quarantine would begin with its first lock,
 * hours after a failover. Clients pick slots at random, and slow down where others have done the work.
 * Trusted: the kernel relies on this file to repeat a declaration of `init` only for the incarnation that it first saw (G4, spec/audit.md).
 */
import type { Timer } from "../clock/clock.ts";
import { faultOf, mayHaveRun } from "../fleet/faults.ts";
import { guardWords } from "../fleet/guard/admission-report.ts";
import { namesIncarnationOf, reportedFacts } from "../fleet/guard/admission-rules.ts";
import { ADMIT, runScript } from "../fleet/scripts/node-scripts.ts";
import type { NodeGuard } from "../fleet/guard/node-guard.ts";
import { incarnationOf, type ServerInfo } from "../fleet/guard/node-status.ts";
import type { Confirmation } from "../redis/mandate/authority.ts";
import type { SafetyTerms } from "../node/configuration.ts";
import type { Marker } from "../node/lock-node.ts";
import { parseMarker } from "../node/marker-text.ts";
import { type AdmitRequest, NEUTRAL_ADMISSION } from "../node/format/admission.ts";
import { ownKeysOf } from "../node/reserved-names.ts";
import { admissionWire, admitCall } from "../node/wire/script-codec.ts";
import type { Wire } from "../node/wire/wire.ts";
import type { Connection } from "../redis/connection.ts";
import type { ClusterContext } from "./slot-node.ts";
import { tagOf } from "./slots.ts";

/** A larger batch would delay locks on the same connection by more than a few ms. */
const SLOTS_AT_ONCE = 32;
/** The pause after a batch that needed no admission, doubled each time. */
const PAUSE_MS = 50;
const PAUSE_MS_MAX = 2_000;

export interface AdmittedMaster {
  readonly connection: Connection;
  readonly server: ServerInfo;
  /** That of the slot which reports the master. */
  readonly guard: Pick<NodeGuard, "skipsInfo" | "status" | "mayVote">;
  readonly slots: readonly number[];
  readonly confirmAdmission: (slot: number) => Promise<Confirmation>;
}

/** One pass over the slots of a master's incarnation. */
interface Walk {
  readonly key: string;
  pauseMs: number;
  next: Timer | undefined;
}

export class UnusedSlots {
  readonly #context: Pick<ClusterContext, "terms" | "background" | "entropy">;
  readonly #masters: () => readonly AdmittedMaster[];
  /** By slot: the incarnation for which it was checked. */
  readonly #checkedFor: (string | undefined)[] = [];
  readonly #walks = new Map<string, Walk>();
  #isClosed = false;

  constructor(
    context: Pick<ClusterContext, "terms" | "background" | "entropy">,
    masters: () => readonly AdmittedMaster[],
  ) {
    this.#context = context;
    this.#masters = masters;
  }

  startWalks(): void {
    for (const master of this.#masters()) {
      if (mayStillEvict(master)) continue;
      const key = walkKeyOf(master);
      if (this.#walks.has(key) || this.#unchecked(master).length === 0) continue;
      const walk: Walk = { key, pauseMs: 0, next: undefined };
      this.#walks.set(key, walk);
      void this.#continueWalk(walk);
    }
  }

  close(): void {
    this.#isClosed = true;
    for (const { next } of this.#walks.values()) next?.cancel();
  }

  #unchecked(master: AdmittedMaster): number[] {
    const key = walkKeyOf(master);
    return master.slots.filter((slot) => this.#checkedFor[slot] !== key);
  }

  async #continueWalk(walk: Walk): Promise<void> {
    const master = this.#masters().find((each) => walkKeyOf(each) === walk.key);
    const left = master === undefined ? [] : this.#unchecked(master);
    if (master === undefined || left.length === 0 || !master.connection.isReady || this.#isClosed) {
      this.#walks.delete(walk.key);
      return;
    }
    const { terms, background } = this.#context;
    const turn = this.#sample(left);
    const admit = admitting(master, terms.safety);
    let admitted = 0;
    const refused = await admitInBatches(turn, master, async (slot, marker) => {
      if (isPresent(master, marker, terms.safety)) return;
      // The quarantine may begin only once the cluster names this master, or the former one could grant locks that outlast it (D1).
      const reply = await master.confirmAdmission(slot);
      if ("fault" in reply) throw new Error(reply.fault);
      await admit(slot, marker);
      admitted++;
    });
    for (const slot of turn) if (!refused.includes(slot)) this.#checkedFor[slot] = walk.key;
    // Where the server refuses everything, the next change or the next cleaning begins another walk.
    if (this.#isClosed || refused.length === turn.length) return void this.#walks.delete(walk.key);
    walk.pauseMs = admitted > 0 ? 0 : Math.min(Math.max(PAUSE_MS, 2 * walk.pauseMs), PAUSE_MS_MAX);
    walk.next = background.at(background.coarseNow() + walk.pauseMs, () => void this.#continueWalk(walk));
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

/** An eviction ends the incarnations of all slots (G2). Once this client has noted the server's history in one marker (G1), the others may lack it. */
function walkKeyOf({ server }: AdmittedMaster): string {
  const { history, evictedKeys } = server.marker ?? {};
  return `${incarnationOf(server)} ${evictedKeys} ${history === "" ? "unknown" : "known"}`;
}

/** A full cache evicts all the time, and each eviction would start another walk. So the walk waits for one quarantine without any. */
function mayStillEvict({ guard }: AdmittedMaster): boolean {
  return guard.status.kind === "admitted" && guard.status.cause === "eviction" && !guard.mayVote();
}

/** Declares all slots of a master new (G4). Returns those whose declaration can't have run. */
export function declareSlots(
  master: AdmittedMaster,
  terms: SafetyTerms,
  resetsFloor: boolean,
): Promise<number[]> {
  const declare = admitting(master, terms, { declared: "init", resetsFloor });
  return admitInBatches(master.slots, master, (slot, marker) =>
    declare(slot, marker).catch((error: unknown) => {
      // Only the reply may be lost. The slot could then vote, and be flushed before a repeat.
      if (!mayHaveRun(faultOf(error))) throw error;
    }),
  );
}

/** Returns the slots for which `admit` failed. */
async function admitInBatches(
  slots: readonly number[],
  { connection }: AdmittedMaster,
  admit: (slot: number, marker: Marker | undefined) => Promise<unknown>,
): Promise<number[]> {
  const refused: number[] = [];
  const look = async (slot: number): Promise<void> => {
    const answer = await connection.call("MGET", ownKeysOf(tagOf(slot)).marker);
    await admit(slot, parseMarker(Array.isArray(answer) ? answer[0] : ""));
  };
  for (let from = 0; from < slots.length; from += SLOTS_AT_ONCE) {
    // Without a connection all turns would fail at once, and thousands of errors hold up the whole process.
    if (!connection.isReady) return [...refused, ...slots.slice(from)];
    const turn = slots.slice(from, from + SLOTS_AT_ONCE);
    await Promise.all(turn.map((slot) => look(slot).catch(() => refused.push(slot))));
  }
  return refused;
}

/** A stored marker may lack the history, and is renewed if the server reports one (G1). */
function isPresent({ server }: AdmittedMaster, marker: Marker | undefined, terms: SafetyTerms): boolean {
  if (!terms.allowEviction && (marker?.evictedKeys ?? 0) < (server.marker?.evictedKeys ?? 0)) return false;
  return namesIncarnationOf(server, marker) && (marker?.history !== "" || server.marker?.history === "");
}

/** Admits slots of one master. */
function admitting(
  { connection, server, guard }: AdmittedMaster,
  terms: SafetyTerms,
  declared?: Pick<AdmitRequest, "declared" | "resetsFloor">,
): (slot: number, marker: Marker | undefined) => Promise<unknown> {
  // The one clock of a master agrees with itself, so no time is compared.
  const request = {
    ...NEUTRAL_ADMISSION,
    ...declared,
    incarnation: incarnationOf(server),
    staleAfterMs: terms.staleAfterMs,
    allowEviction: terms.allowEviction,
    options: guardWords(terms, 1),
  };
  const node = { clockWindowMs: 0, leadMs: terms.leadMs, configuration: terms.configuration };
  // Thousands of slots have only two different sets of facts.
  const wires = new Map<string, Wire>();
  return (slot, marker) => {
    const facts = reportedFacts(server, marker, guard.skipsInfo);
    const key = JSON.stringify(facts);
    const wire = wires.get(key) ?? admissionWire(request, node, facts);
    wires.set(key, wire);
    return runScript(connection, ADMIT, admitCall(ownKeysOf(tagOf(slot)).marker, wire));
  };
}
