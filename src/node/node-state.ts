/**
 * The node's rules as a pure state machine: one node's memory, and the effect of each request on it (rules N1–N10, R1, R2, X1, E1–E3, A1,
 * A2, Q1–Q4, J1–J6). The Lua in lua/ must do the same; a test drives both with the same requests and compares the answers. Time is an
 * argument. The memory mode and simulated nodes use this class.
 */
import { assert } from "../assert.ts";
import { QUARANTINE_TTL_MS_MAX } from "../clock/validity.ts";
import { failed } from "./faults.ts";
import type {
  AcquireRequest,
  ExtendRequest,
  Faulted,
  Granted,
  Marker,
  Refusal,
  ReleaseRequest,
  Request,
  NodeSnapshot,
  StayRequest,
  Vote,
} from "./lock-node.ts";
import {
  admit,
  type Admission,
  type AdmitRequest,
  isOutside,
  isSameMemory,
  quarantineEndUs,
  type ServerFacts,
} from "./node-admission.ts";
import { isShared, READERS } from "./readers.ts";
import { type KeptTerms, StoredKey } from "./stored-keys.ts";
import { KEEPABLE, KEPT_FOR_WRITER_MS, type Tell } from "./waiting-lines.ts";

/** The client's terms, which every script call carries besides its requests. */
export interface NodeTerms extends KeptTerms {
  /** inc: the memory of the node that this client admitted. */
  readonly incarnation: string;
  readonly clockWindowMs: number;
  /** B of rule N8. */
  readonly leadMs: number;
  /** How old a memory must be to vote for this client (N2), in ms; 0 where the client trusts restarts. */
  readonly silenceMs: number;
  /** G11: until then the node need not prove that its memory is the same; default 0. */
  readonly provenUntilUs?: number;
}

/** Which writes a server refuses: at maxmemory those that need memory; as a replica, or without enough replicas or a working disk, all. */
export type WriteRefusal = "growth" | "everything";

/** The extra facts of an executed release, leave or extension: see `Granted`. */
type Done = Pick<Granted, "woke" | "owesTombstone" | "waiting">;

/** Undefined for a grant without extra facts. */
type Outcome = Refusal | Faulted | Done | undefined;

/** The request changed nothing, since the server refused to write. */
const UNWRITTEN = failed("the server refuses to write");

/** N11: a client that has released these keys asks for no vote with it. */
export interface ForgetRequest {
  readonly keys: readonly string[];
  /** The floor may rise to this time, or to that of the node if it is earlier. */
  readonly floor: number;
}

/** An acquire, or a hand-over, which has no waiter and shares nothing, and takes the place of the lock `from` (X1). */
type Bid = Omit<AcquireRequest, "op"> & { readonly from?: string };

/** A key, as a request for it sees it. */
interface View {
  readonly key: StoredKey;
  /** The holder: the one of the request, or somebody in its way; undefined where the request may have the key. */
  readonly holder: string | undefined;
  /** The proposal of the request must be larger. */
  readonly bound: number;
  /** Whether the request was granted before (N5). */
  readonly isGranted: boolean;
}

export class NodeState {
  readonly #server: ServerFacts;
  readonly #tell: Tell;
  readonly #keys = new Map<string, StoredKey>();
  #marker: Marker | undefined;
  /** A state of the server. Admissions ignore it: a client repeats them anyway. */
  refuses: WriteRefusal | undefined;

  /** `server` is read with every request. `marker` is the marker of an earlier memory, where the node was restored from a snapshot. */
  constructor(server: ServerFacts, marker?: Marker, tell: Tell = () => false) {
    this.#server = server;
    this.#marker = marker;
    this.#tell = tell;
  }

  get marker(): Marker | undefined {
    return this.#marker;
  }

  /** Whether this is the memory that its marker names (N1). */
  get isAdmitted(): boolean {
    return this.#marker !== undefined && isSameMemory(this.#marker, this.#server);
  }

  /** A later memory of the same server that was loaded from a full snapshot of this one. */
  copy(): NodeState {
    return this.copyFor(this.#server);
  }

  /** The same for another server. */
  copyFor(server: ServerFacts, tell: Tell = this.#tell): NodeState {
    const copy = new NodeState(server, this.#marker, tell);
    for (const [name, key] of this.#keys) copy.#keys.set(name, key.copy());
    return copy;
  }

  /** How many locks, records, readers and lines are stored, expired ones included until the next sweep. */
  get size(): number {
    let size = 0;
    for (const key of this.#keys.values()) size += key.size;
    return size;
  }

  /** Forgets expired entries, and the oldest records of free keys until at most `recordsMax` records are left. */
  sweep(nowUs: number, recordsMax: number = Infinity): void {
    const keys = this.#open([...this.#keys.keys()], nowUs);
    for (const { name, size } of keys) if (size === 0) this.#keys.delete(name);
    const marker = this.#marker;
    if (marker === undefined) return;
    const recorded = keys.filter(({ fence }) => fence > 0);
    const free = recorded.filter(({ value, line }) => value === undefined && line === undefined);
    let { floor } = marker;
    for (const { name, fence } of free.slice(0, Math.max(0, recorded.length - recordsMax))) {
      // The floor rises to every forgotten fence, so that no key is ever granted a smaller one.
      floor = Math.max(floor, fence);
      this.#keys.delete(name);
    }
    this.#marker = { ...marker, floor };
  }

  /** A client of another library asks for a key, by `SET <key> <value> NX PX <ttl>`. */
  setIfAbsent(name: string, value: string, ttlMs: number, nowUs: number): void {
    for (const key of this.#open([name], nowUs)) if (key.value === undefined) key.setValue(value, ttlMs);
  }

  /** Whether a release is of the usual kind: the short form of its call serves no other (see lua/vote.lua). */
  isUsual({ keys: [name = ""], holder, proposal }: ReleaseRequest, nowUs: number): boolean {
    const key = this.#at(name, nowUs);
    return key.value === holder && key.fence >= proposal;
  }

  /** The key as it is now. */
  #at(name: string, nowUs: number): StoredKey {
    return new StoredKey(name, nowUs, this.#keys.get(name));
  }

  /** Redis deletes an expired key when a command reads it: a clock that is set back afterwards does not bring the key back. */
  #open(names: readonly string[], nowUs: number): StoredKey[] {
    return names.map((name) => {
      const key = this.#at(name, nowUs);
      this.#keys.set(name, key);
      return key;
    });
  }

  apply(request: Request, terms: NodeTerms, nowUs: number): Vote {
    const outcome = this.#decide(request, terms, nowUs);
    if (outcome === undefined) return { kind: "granted", nowUs };
    if ("kind" in outcome) return outcome;
    return "reason" in outcome
      ? { kind: "refused", nowUs, ...outcome }
      : { kind: "granted", nowUs, ...outcome };
  }

  admit(request: AdmitRequest, terms: Pick<NodeTerms, "clockWindowMs" | "leadMs">, nowUs: number): Admission {
    const admission = admit(this.#marker, this.#server, request, terms, nowUs);
    if (admission.kind === "admitted") this.#marker = admission.marker;
    return admission;
  }

  /** N11. Answers with the number of forgotten records. */
  forget({ keys, floor }: ForgetRequest, nowUs: number): number {
    const marker = this.#marker;
    if (marker === undefined || this.refuses === "everything") return 0;
    const risen = Math.max(marker.floor, Math.min(floor, nowUs));
    const fences = this.#open(keys, nowUs)
      .map((key) => key.forgetSpent(risen))
      .filter((fence) => fence > 0);
    // At maxmemory the deletions make room for it.
    if (fences.some((fence) => fence > marker.floor)) this.#marker = { ...marker, floor: risen };
    return fences.length;
  }

  /** The holder of each key now. */
  holders(keys: readonly string[], nowUs: number): (string | undefined)[] {
    return keys.map((key) => this.#at(key, nowUs).state.holder);
  }

  inspect(keys: readonly string[], nowUs: number): NodeSnapshot {
    return { nowUs, keys: keys.map((key) => this.#at(key, nowUs).snapshot), marker: this.#marker };
  }

  #decide(request: Request, terms: NodeTerms, nowUs: number): Outcome {
    const keys = this.#open(request.keys, nowUs);
    if (request.op === "leave")
      return doneOf(keys.filter((key) => this.#leaveLine(key, request.waiter)).length > 0);
    if (request.op === "stay") return keys[0] && this.#stay(keys[0], request);
    if (request.op === "release") return this.#release(request, keys, terms, nowUs);
    const refusal = this.#admission(terms, nowUs);
    if (refusal !== undefined) return refusal;
    const isInTime = !isOutside(request.tauUs, nowUs, terms.clockWindowMs);
    return request.op === "extend"
      ? this.#extend(request, keys, terms, isInTime)
      : this.#acquire(request, keys, terms, isInTime && request.proposal <= nowUs + terms.leadMs * 1_000);
  }

  /** `isInTime`: the times of the request fit the clock (N8). */
  #acquire(request: Bid, keys: readonly StoredKey[], terms: NodeTerms, isInTime: boolean): Outcome {
    const { holder, proposal, ttlMs, waiter, shared, from } = request;
    assert(this.#marker !== undefined, "an admitted node has no marker");
    const views = keys.map((key) => this.#viewOf(key, request));
    const fence = Math.max(this.#marker.floor, ...views.map(({ bound }) => bound)); // N4
    if (views.some((view) => view.holder === holder))
      return views.every(({ isGranted }) => isGranted) ? undefined : { reason: "stale", fence }; // N5
    const isFree = (present: string | undefined) =>
      present === undefined || present === from || present === waiter?.id; // X1, J7
    const held = views.find((view) => !isFree(view.holder));
    if (held !== undefined) return this.#held(request, keys, held.key, fence); // N6
    if (proposal <= fence) return { reason: "stale", fence }; // N7
    if (!isInTime) return { reason: "clock" };
    if (this.refuses !== undefined) return UNWRITTEN;
    assert(proposal > fence, "a grant would not raise the fence");
    this.#noteTtl(ttlMs);
    for (const key of keys) {
      if (waiter !== undefined) key.line?.delete(waiter.id); // Q2
      if (isShared(shared, key.name)) key.letIn(request, terms);
      else key.give(request, terms); // N9
    }
    return undefined;
  }

  #viewOf(key: StoredKey, request: Bid): View {
    const { holder, proposal, shared } = request;
    const present = key.state.holder; // N10
    if (!isShared(shared, key.name)) {
      const isGranted = present === holder && key.fence === proposal;
      return { key, holder: present, bound: key.bound, isGranted };
    }
    // J1–J5
    const { readers, boundOfReaders: bound } = key;
    const isGranted = key.hasReader(holder);
    if (isGranted) return { key, holder, bound, isGranted };
    if (readers?.isOver(holder) === true) return { key, holder, bound: Math.max(bound, proposal), isGranted }; // J4
    const isOpen = present === READERS && readers !== undefined && !this.#isBehindWriter(key, request);
    return { key, holder: isOpen ? undefined : present, bound, isGranted };
  }

  /** J5. A reader that is put back was there before all writers that wait. */
  #isBehindWriter({ line }: StoredKey, { tauUs, isTopUp, waiter }: Bid): boolean {
    const sinceUs = waiter?.sinceUs ?? (isTopUp === true ? 0 : tauUs);
    return line?.hasWriterBefore(sinceUs, waiter?.id, this.#tell) === true;
  }

  /** N6; the waiter joins the line of the key that is held, and of no other key (Q1). */
  #held({ waiter, shared }: Bid, keys: readonly StoredKey[], key: StoredKey, fence: number): Refusal {
    const { holder = "", remainingMs } = key.state;
    const refusal = { reason: "held", key: keys.indexOf(key), holder, remainingMs, fence } as const;
    if (waiter === undefined) return refusal;
    const ahead = this.refuses === undefined ? key.join(waiter, isShared(shared, key.name)) : undefined;
    if (waiter.leavesOthers) for (const other of keys) if (other !== key) this.#leaveLine(other, waiter.id);
    return { ...refusal, ahead };
  }

  #extend(request: ExtendRequest, keys: readonly StoredKey[], terms: NodeTerms, isInTime: boolean): Outcome {
    const { holder, shared, ttlMs } = request;
    const isReader = (key: StoredKey) => isShared(shared, key.name) && key.hasReader(holder);
    const missing = keys.find((key) => key.state.holder !== holder && !isReader(key));
    if (missing !== undefined)
      return { reason: "missing", key: keys.indexOf(missing), holder: missing.state.holder }; // E1, E2
    if (!isInTime) return { reason: "clock" };
    if (this.refuses === "everything") return UNWRITTEN;
    this.#noteTtl(ttlMs);
    for (const key of keys) {
      if (!isShared(shared, key.name)) key.prolong(ttlMs, terms);
      else if (key.prolongReader(request, terms)) this.#wakeFirst(key, true); // J6
    }
    const waiting = Math.max(...keys.map(({ line }) => line?.size ?? 0)); // Q7
    return waiting === 0 ? undefined : { waiting };
  }

  #release(request: ReleaseRequest, keys: readonly StoredKey[], terms: NodeTerms, nowUs: number): Outcome {
    const { holder, proposal, wakes, shared } = request;
    const ownKeys = keys.filter((key) => key.isOf(holder, isShared(shared, key.name)));
    if (ownKeys.length > 0 && this.refuses === "everything") return UNWRITTEN;
    let woke = false;
    for (const key of ownKeys) {
      const wasShared = key.value === READERS;
      const told = key.letGo(holder, terms) && wakes ? this.#wakeFirst(key) : undefined; // Q3
      if (told !== undefined) woke = true;
      if (told?.endsWith(KEEPABLE) && wasShared) key.setValue(told, KEPT_FOR_WRITER_MS); // J7
    }
    // At maxmemory a deletion makes room for the tombstone.
    const isWritten = this.refuses === undefined || ownKeys.length > 0;
    const tombstone = Math.min(proposal, nowUs + terms.leadMs * 1_000);
    const isWhole = keys.every((key) =>
      key.entomb(tombstone, isShared(shared, key.name) ? holder : undefined, isWritten, terms),
    );
    return doneOf(woke, tombstone < proposal || !isWhole);
  }

  /**
   * Q4: a waiter that is not in line any more was told, or forgotten; if the lock is free then, the next waiter is told. J5: the readers behind a
   * writer that gives up may join those that have the key.
   */
  #leaveLine(key: StoredKey, waiter: string): boolean {
    if (this.refuses === "everything") return false;
    const wasThere = key.line?.delete(waiter) === true;
    if (key.value === waiter) key.free(); // J7
    const { holder } = key.state;
    if (wasThere) return holder === READERS && this.#wakeFirst(key, true) !== undefined;
    return holder === undefined && this.#wakeFirst(key) !== undefined;
  }

  /** Q5 */
  #stay(key: StoredKey, { waiter, sinceUs }: StayRequest): Refusal | undefined {
    const { holder } = key.state;
    const missing = { reason: "missing", key: 0, holder } as const;
    if (holder === undefined || holder === waiter) return missing;
    if (key.line?.has(waiter) === true) {
      if (this.refuses !== "everything") key.keepLine();
      return undefined;
    }
    if (sinceUs === undefined || !key.isRecorded || this.refuses !== undefined) return missing;
    return key.join({ id: waiter, sinceUs, leavesOthers: false }, false) === undefined ? missing : undefined;
  }

  /** See `WaitingLine.wakeFirst`. */
  #wakeFirst({ name, line }: StoredKey, onlyReaders = false): string | undefined {
    return line?.wakeFirst((waiter) => this.#tell(waiter, name), onlyReaders);
  }

  /** N1 and N2, for every request that makes or prolongs a lock. */
  #admission(terms: NodeTerms, nowUs: number): Refusal | undefined {
    const marker = this.#marker;
    const { provenUntilUs = 0 } = terms; // G11
    if (marker?.incarnation !== terms.incarnation) return { reason: "unadmitted" };
    if (nowUs > provenUntilUs) {
      if (!isSameMemory(marker, this.#server)) return { reason: "unadmitted" };
      const { replicationId } = this.#server;
      if (marker.replicationId !== replicationId && this.refuses === undefined)
        this.#marker = { ...marker, replicationId };
    }
    const untilUs = quarantineEndUs(marker, terms.silenceMs);
    return nowUs < untilUs ? { reason: "quarantined", untilUs } : undefined;
  }

  /** N3: the ttl is noted before the grant, so that other clients know how long to wait if another node forgets the lock. */
  #noteTtl(grantedMs: number): void {
    const ttlMs = Math.min(grantedMs, QUARANTINE_TTL_MS_MAX);
    const marker = this.#marker;
    assert(marker !== undefined, "a node without a marker would grant a ttl");
    if (ttlMs > marker.ttlMs) this.#marker = { ...marker, ttlMs };
  }
}

function doneOf(woke: boolean, owesTombstone = false): Done | undefined {
  if (!woke && !owesTombstone) return undefined;
  return { ...(woke && { woke }), ...(owesTombstone && { owesTombstone }) };
}
