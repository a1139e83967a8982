/**
 * The rules of a node as a pure state machine, for memory mode and the simulation.
 * lua/vote.lua has the same rules; test/contract/scripts.test.ts compares the two.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file in memory mode (spec/audit.md).
 */
import { assert } from "../../support/assert.ts";
import { notedTtlMs } from "../../clock/validity.ts";
import { failed } from "../faults.ts";
import type {
  AcquireRequest,
  ExtendRequest,
  Faulted,
  Granted,
  Marker,
  NodeSnapshot,
  Refusal,
  ReleaseRequest,
  Request,
  Vote,
} from "../lock-node.ts";
import {
  admit,
  type AdmitReply,
  type AdmitRequest,
  isOutside,
  isSameIncarnation,
  quarantineEndUs,
  type ServerFacts,
} from "../format/admission.ts";
import { OPEN_TIME } from "../format/queue.ts";
import { isShared, READERS } from "../format/readers.ts";
import type { ForgetRequest, ScriptTerms } from "../format/terms.ts";
import { StoredKey } from "./stored-keys.ts";
import { type Notify, reservationAfterReaders } from "./wait-queue.ts";
import { Waiters, type WriteRefusal } from "./waiters.ts";

export type { WriteRefusal };

type Done = Pick<Granted, "woke" | "owesTombstone" | "waiting">;

/** Undefined for a plain grant. */
type Outcome = Refusal | Faulted | Done | undefined;

const UNWRITTEN = failed("the server refuses to write");

/** An acquire or an exchange (X1). */
type AcquireOrExchange = Omit<AcquireRequest, "op"> & { readonly from?: string };

/** The keys of a request, and their waiters, at the time of the request. */
interface Loaded {
  readonly keys: readonly StoredKey[];
  readonly waiters: Waiters;
}

/** A key, as a request for it sees it. */
interface View {
  readonly key: StoredKey;
  /** The requester itself or the holder that blocks it; undefined if the key is available. */
  readonly holder: string | undefined;
  /** The proposal of the request must be larger. */
  readonly bound: number;
  /** Whether the request was granted before (N5). */
  readonly isGranted: boolean;
}

export class NodeState {
  readonly #server: ServerFacts;
  readonly #notify: Notify;
  readonly #keys = new Map<string, StoredKey>();
  #marker: Marker | undefined;
  /** Admissions ignore it, since clients retry them anyway. */
  refuses: WriteRefusal | undefined;

  /** `server` may change between requests. `marker` comes from a restored snapshot. */
  constructor(server: ServerFacts, marker?: Marker, notify: Notify = () => false) {
    this.#server = server;
    this.#marker = marker;
    this.#notify = notify;
  }

  get marker(): Marker | undefined {
    return this.#marker;
  }

  /** Whether the marker names the server's present incarnation. Otherwise the node may have lost locks (N1). */
  get isAdmitted(): boolean {
    return this.#marker !== undefined && isSameIncarnation(this.#marker, this.#server);
  }

  /** The data as restored from a snapshot, by default on the same server. */
  copy(server: ServerFacts = this.#server, notify: Notify = this.#notify): NodeState {
    const copy = new NodeState(server, this.#marker, notify);
    for (const [name, key] of this.#keys) copy.#keys.set(name, key.copy());
    return copy;
  }

  /** The number of Redis keys, including expired ones until the next sweep. */
  get size(): number {
    let size = 0;
    for (const key of this.#keys.values()) size += key.size;
    return size;
  }

  /** Every key that has been used, for `locker.list`. */
  keys(nowUs: number): StoredKey[] {
    return [...this.#keys.keys()].map((name) => this.#at(name, nowUs));
  }

  /** Drops expired entries, and the oldest records of free keys beyond `recordsMax`. */
  sweep(nowUs: number, recordsMax: number = Infinity): void {
    const keys = this.#load([...this.#keys.keys()], nowUs);
    for (const { name, size } of keys) if (size === 0) this.#keys.delete(name);
    const marker = this.#marker;
    if (marker === undefined) return;
    const recorded = keys.filter(({ fence }) => fence > 0);
    const free = recorded.filter(({ value, queue }) => value === undefined && queue === undefined);
    let { floor } = marker;
    for (const { name, fence } of free.slice(0, Math.max(0, recorded.length - recordsMax))) {
      // The floor covers every dropped fence (N4).
      floor = Math.max(floor, fence);
      this.#keys.delete(name);
    }
    this.#marker = { ...marker, floor };
  }

  /** `SET <key> <value> NX PX <ttl>`, as other libraries send it. The value `OTHER_TYPE` stands for a key of another type (N6). */
  setIfAbsent(name: string, value: string, ttlMs: number, nowUs: number): void {
    for (const key of this.#load([name], nowUs)) if (key.value === undefined) key.setValue(value, ttlMs);
  }

  /** Whether lua/lone-release.lua would accept the release. */
  isPlainRelease({ keys: [name = ""], holder, proposal }: ReleaseRequest, nowUs: number): boolean {
    const key = this.#at(name, nowUs);
    return key.value === holder && key.fence >= proposal;
  }

  #at(name: string, nowUs: number): StoredKey {
    return new StoredKey(name, nowUs, this.#keys.get(name));
  }

  /** As in Redis, reading an expired key deletes it, even if the clock goes back later. */
  #load(names: readonly string[], nowUs: number): StoredKey[] {
    return names.map((name) => {
      const key = this.#at(name, nowUs);
      this.#keys.set(name, key);
      return key;
    });
  }

  apply(request: Request, terms: ScriptTerms, nowUs: number): Vote {
    const outcome = this.#decide(request, terms, nowUs);
    if (outcome === undefined) return { kind: "granted", nowUs };
    if ("kind" in outcome) return outcome;
    return "reason" in outcome
      ? { kind: "refused", nowUs, ...outcome }
      : { kind: "granted", nowUs, ...outcome };
  }

  admit(
    request: AdmitRequest,
    terms: Pick<ScriptTerms, "clockWindowMs" | "leadMs">,
    nowUs: number,
  ): AdmitReply {
    const admission = admit(this.#marker, this.#server, request, terms, nowUs);
    if (admission.kind === "admitted") this.#marker = admission.marker;
    return admission;
  }

  /** Deletes the records that the floor can replace, and returns their number (N11). */
  forget({ keys, floor, isShort = false }: ForgetRequest, nowUs: number): number {
    const marker = this.#marker;
    if (marker === undefined || this.refuses === "everything") return 0;
    const risen = Math.max(marker.floor, Math.min(floor, nowUs));
    const fences = this.#load(keys, nowUs)
      .map((key) => key.forgetSpent(risen, isShort))
      .filter((fence) => fence > 0);
    if (fences.some((fence) => fence > marker.floor)) this.#marker = { ...marker, floor: risen };
    return fences.length;
  }

  /** The key's fence, which is 0 without a record, and the floor that could replace it (N11). */
  recordOf(name: string, nowUs: number): Pick<StoredKey, "fence" | "neededFloor"> {
    return this.#at(name, nowUs);
  }

  /** The score by which the key's queue stores its run or open time (Q10). */
  openTimeOf(name: string, nowUs: number): number | undefined {
    return this.#at(name, nowUs).queue?.get(OPEN_TIME);
  }

  holders(keys: readonly string[], nowUs: number): (string | undefined)[] {
    return keys.map((key) => this.#at(key, nowUs).state.holder);
  }

  inspect(keys: readonly string[], nowUs: number): NodeSnapshot {
    return { nowUs, keys: keys.map((key) => this.#at(key, nowUs).snapshot), marker: this.#marker };
  }

  #decide(request: Request, terms: ScriptTerms, nowUs: number): Outcome {
    const keys = this.#load(request.keys, nowUs);
    const waiters = new Waiters(this.#notify, this.refuses, nowUs);
    if (request.op === "leave") {
      const notified = keys.map((key) => waiters.leave(key, request.waiter));
      return doneOf(notified.includes(true));
    }
    if (request.op === "stay") return keys[0] && waiters.stay(keys[0], request);
    if (request.op === "release") return this.#release(request, { keys, waiters }, terms, nowUs);
    const refusal = this.#admission(terms, nowUs);
    if (refusal !== undefined) return refusal;
    const isInTime = !isOutside(request.tauUs, nowUs, terms.clockWindowMs);
    if (request.op === "extend") return this.#extend(request, { keys, waiters }, terms, isInTime);
    const isProposalInTime = request.proposal <= nowUs + terms.leadMs * 1_000;
    return this.#acquire(request, { keys, waiters }, terms, isInTime && isProposalInTime);
  }

  /** `isInTime`: the request's time and proposal are close enough to the node's clock (N8). */
  #acquire(
    request: AcquireOrExchange,
    { keys, waiters }: Loaded,
    terms: ScriptTerms,
    isInTime: boolean,
  ): Outcome {
    const { holder, proposal, ttlMs, waiter, shared, from } = request;
    assert(this.#marker !== undefined, "an admitted node has no marker");
    const views = keys.map((key) => this.#viewOf(key, request, waiters));
    // The floor stands in for fences that the node has lost or deleted (N4).
    const fence = Math.max(this.#marker.floor, ...views.map(({ bound }) => bound));
    // A duplicate request is granted again, but only as the same grant (N5).
    if (views.some((view) => view.holder === holder))
      return views.every(({ isGranted }) => isGranted) ? undefined : { reason: "stale", fence };
    // A handover replaces its own lock, and a waiter takes its own reservation (X1, J7).
    const isFree = (present: string | undefined) =>
      present === undefined || present === from || present === waiter?.id;
    // A reservation also yields to a waiter that arrived earlier (Q9).
    const held = views.find((view) => !isFree(view.holder) && !waiters.yields(view.key, request));
    // One held key refuses the whole request (N6).
    if (held !== undefined) return this.#held(request, { keys, waiters }, held.key, fence);
    if (proposal <= fence) {
      waiters.claim(keys, request); // A waiter with a claim keeps its turn while it retries with a larger proposal (Q9).
      return { reason: "stale", fence }; // Fences must grow (N7).
    }
    if (!isInTime) return { reason: "clock" };
    if (this.refuses !== undefined) return UNWRITTEN;
    assert(proposal > fence, "a grant would not raise the fence");
    if (request.hasNoLease !== true) this.#noteTtl(notedTtlMs(ttlMs, terms));
    for (const key of keys) {
      // The winner leaves the queue, and a waiter that it displaced returns there (Q2, Q9).
      waiters.beforeGrant(key, waiter);
      if (isShared(shared, key.name)) key.addReader(request, terms);
      else key.grant(request, terms); // Writes the lock and its fence (N9).
    }
    return undefined;
  }

  #viewOf(key: StoredKey, request: AcquireOrExchange, waiters: Waiters): View {
    const { holder, proposal, shared } = request;
    const present = key.state.holder; // Undefined once the record says that the lock has ended (N10).
    if (!isShared(shared, key.name)) {
      const isGranted = present === holder && key.fence === proposal;
      return { key, holder: present, bound: key.bound, isGranted };
    }
    // A reader may join other readers unless a writer waits ahead of it, and must exceed only the fences of writers (J1–J5).
    const { readers, boundOfReaders: bound } = key;
    const isGranted = key.hasReader(holder);
    if (isGranted) return { key, holder, bound, isGranted };
    // A late acquire of a reader that has released is refused as stale (J4).
    if (readers?.isReleased(holder) === true)
      return { key, holder, bound: Math.max(bound, proposal), isGranted };
    const isOpen = present === READERS && readers !== undefined && !waiters.isBehindWriter(key, request);
    return { key, holder: isOpen ? undefined : present, bound, isGranted };
  }

  /** The waiter joins only the queue of the held key (N6, Q1). */
  #held(request: AcquireOrExchange, { keys, waiters }: Loaded, key: StoredKey, fence: number): Refusal {
    const { holder = "", remainingMs } = key.state;
    const refusal = { reason: "held", key: keys.indexOf(key), holder, remainingMs, fence } as const;
    if (request.waiter === undefined) return refusal;
    return { ...refusal, ahead: waiters.join(keys, key, request.waiter, request.shared) };
  }

  #extend(request: ExtendRequest, { keys, waiters }: Loaded, terms: ScriptTerms, isInTime: boolean): Outcome {
    const { holder, shared, ttlMs } = request;
    const isReader = (key: StoredKey) => isShared(shared, key.name) && key.hasReader(holder);
    const missing = keys.find((key) => key.state.holder !== holder && !isReader(key));
    // An extension never recreates a lock, since another client may have held it meanwhile (E1, E2).
    if (missing !== undefined)
      return { reason: "missing", key: keys.indexOf(missing), holder: missing.state.holder };
    if (!isInTime) return { reason: "clock" };
    if (this.refuses === "everything") return UNWRITTEN;
    if (request.hasNoLease !== true) this.#noteTtl(notedTtlMs(ttlMs, terms));
    for (const key of keys) {
      if (!isShared(shared, key.name)) key.extend(ttlMs, terms);
      // After a downgrade, waiting readers may join (J6).
      else if (key.extendReader(request, terms)) waiters.wakeFirst(key, true);
    }
    // Tells the holder how many clients wait, so that it can yield (Q7).
    const waiting = Math.max(...keys.map(({ queue }) => queue?.length ?? 0));
    return waiting === 0 ? undefined : { waiting };
  }

  #release(request: ReleaseRequest, { keys, waiters }: Loaded, terms: ScriptTerms, nowUs: number): Outcome {
    const { holder, proposal, wakes, shared } = request;
    const ownKeys = keys.filter((key) => key.belongsTo(holder, isShared(shared, key.name)));
    if (ownKeys.length > 0 && this.refuses === "everything") return UNWRITTEN;
    let woke = false;
    for (const key of ownKeys) {
      const wasShared = key.value === READERS;
      // A release that frees the key notifies the first waiter (Q3).
      const woken = key.release(holder, terms) && wakes ? waiters.handOn(key, proposal) : undefined;
      if (woken === undefined) continue;
      woke = true;
      const reservation =
        woken.reservation ?? (wasShared ? reservationAfterReaders(woken.writer) : undefined);
      // Keeps the key for the notified waiter, which could otherwise lose the race for it (J7, Q9).
      if (reservation !== undefined) key.reserve(reservation, terms);
    }
    // At maxmemory a deletion makes room for the tombstone.
    const isWritten = this.refuses === undefined || ownKeys.length > 0;
    const tombstone = Math.min(proposal, nowUs + terms.leadMs * 1_000);
    const isWhole = keys.every((key) =>
      key.writeTombstone(tombstone, isShared(shared, key.name) ? holder : undefined, isWritten, terms),
    );
    return doneOf(woke, tombstone < proposal || !isWhole);
  }

  /** Refuses if the client doesn't know this incarnation, or if it is still in quarantine (N1, N2). */
  #admission(terms: ScriptTerms, nowUs: number): Refusal | undefined {
    const marker = this.#marker;
    const { provenUntilUs = 0 } = terms; // Until then, the script skips the costly check of the server's ids (G11).
    if (marker?.incarnation !== terms.incarnation) return { reason: "unadmitted" };
    if (nowUs > provenUntilUs) {
      if (!isSameIncarnation(marker, this.#server)) return { reason: "unadmitted" };
      const { replicationId } = this.#server;
      if (marker.replicationId !== replicationId && this.refuses === undefined)
        this.#marker = { ...marker, replicationId };
    }
    const untilUs = quarantineEndUs(marker, terms.quarantineMs);
    return nowUs < untilUs ? { reason: "quarantined", untilUs } : undefined;
  }

  /** Lets other clients size the quarantine of a node that loses this lock (N3). */
  #noteTtl(ttlMs: number): void {
    const marker = this.#marker;
    assert(marker !== undefined, "a node without a marker would grant a ttl");
    if (ttlMs > marker.ttlMs) this.#marker = { ...marker, ttlMs };
  }
}

function doneOf(woke: boolean, owesTombstone = false): Done {
  return { ...(woke && { woke }), ...(owesTombstone && { owesTombstone }) };
}
