/** One server that has been made safe, or the memory of this process. A quorum counts voters; `single` mode has one. */
import type { Instant } from "../clock/clock.ts";
import type { ServerClock } from "../clock/server-clock.ts";
import type { Cause } from "../support/cause.ts";
import { listOf } from "../support/unordered.ts";
import type { Grant, Order, Refusal, Release, Request } from "../table/calls.ts";
import type { KeySnapshot, Snapshot } from "../table/snapshot.ts";
import type { Words } from "../table/words.ts";
import type { Standing } from "./standing.ts";

/** A server has given no answer that could count. */
export interface Fault {
  readonly reason:
    "unreachable" | "timeout" | "error" | "excluded" | "not-admitted" | "replicas" | "withheld";
  readonly detail: string;
  readonly cause?: Cause | undefined;
  /** With `withheld`: why the request was not sent. */
  readonly standing?: Standing;
}

export type Answer = Grant | Refusal | Fault;

/** Whoever asks for a vote. After a `timeout`, it hears the real answer too, as a releaser does. */
export interface Ballot extends Request {
  hear(server: number, answer: Answer, at: Instant): void;
}

/** Undefined confirms the release, and `told` adds that a waiter has heard of it. */
export type Receipt = Fault | "told" | undefined;

export interface Releaser extends Release {
  hear(server: number, receipt: Receipt): void;
  /** When the lock has expired anyway. Until then, a release that has failed is repeated. */
  readonly until: Instant;
}

/** Requests that share a call. */
export class Batch<Each> {
  readonly requests: [Each, ...Each[]];
  /** One bit for each server that gets it. */
  readonly servers: number;
  /** In a cluster: that of all its keys. */
  readonly slot: number | undefined;
  /** Read before any server gets it. */
  sentAt: Instant = 0;
  /** What the last server got. The next gets the same, unless it needs another key prefix or deadline. */
  words: Words | undefined;
  prefix: string | undefined;
  deadlineUs: number | undefined;

  constructor(first: Each, servers: number, slot?: number) {
    this.slot = slot;
    this.requests = listOf(first);
    this.servers = servers;
  }
}

/** No method throws or rejects, and none answers synchronously. */
export interface Voter {
  /** The address without credentials. */
  readonly name: string;
  readonly clock: ServerClock;
  readonly standing: Standing;
  /** It owes a reply for longer than the node timeout. */
  readonly isSilent: boolean;
  /** It has not replied since a quiet time, in which its connection may have been dropped. */
  readonly isDoubted?: boolean;
  /** Set while it owes too many such replies to get a new lock. */
  readonly backlog: Fault | undefined;
  /** While it owes a reply: the time since its last one, or since it began to owe. */
  readonly quietForMs: number;
  /** The shortest recent round trip. */
  readonly roundTripMs: number;
  readonly isListening: boolean;
  /** It owes no reply. */
  readonly isIdle: boolean;
  /** In a cluster. */
  slotOf?(nodeKey: string | undefined): number | undefined;
  take(batch: Batch<Ballot>): void;
  give(batch: Batch<Releaser>): void;
  order(order: Order): Promise<Fault | undefined>;
  read(keys: readonly string[]): Promise<Snapshot | Fault>;
  /** The keys that begin with `prefix`, and have an entry. */
  scan(prefix: string): Promise<Scan | Fault>;
  /** `heard` gets each key that this client may take. `ready` is called whenever the subscription begins. */
  listen(heard: (key: string) => void, ready: () => void): void;
  stopListening(): void;
}

export interface Scan {
  readonly reason?: undefined;
  readonly mark: number;
  readonly keys: ReadonlyMap<string, KeySnapshot>;
  /** The waiters that still listen; undefined if the server hides them. */
  readonly listeners: ReadonlySet<string> | undefined;
}
