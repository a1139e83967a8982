/** What the protocol offers to its callers in acquire/ and lease/. Types only. */
import type { Instant } from "../clock/clock.ts";
import type { NodeReport } from "../errors.ts";
import type { Adoption, DetachedLock } from "./adopt.ts";
import type { AttemptRequest, RefusalKind } from "./attempt.ts";
import type { Grant, HeldLock, ReleaseReport } from "./held-lock.ts";
import type { Tally } from "./tally.ts";

export type { Adoption, AttemptRequest, DetachedLock, Grant, HeldLock, RefusalKind, ReleaseReport };

/** No method rejects. */
export interface LockProtocol {
  attempt(request: AttemptRequest, options?: AttemptOptions): Promise<Grant | Denial>;
  adopt(detached: DetachedLock, ttlMs: number, minValidityMs: number): Promise<Adoption>;
  /** Ends `from`, whether or not the new lock is granted. */
  handOver(from: HeldLock, request: AttemptRequest): Promise<HandOver>;
  /** Extends many locks with one request; undefined if the nodes cannot (K3). `due` is called just before sending, to omit released locks. */
  readonly extendTogether?: ((due: () => readonly HeldLock[], ttlMs: number) => Promise<void>) | undefined;
}

/** How a waiting call asks. Read when the attempt starts, which the limit may delay (C8). */
export interface AttemptOptions {
  /** One node must grant before the others are asked (C7). */
  readonly breaksTie?: boolean;
  /** The call was notified and bypasses the limit, or its key would sit idle (C8). */
  readonly bypassesLimit?: boolean;
  /** How many attempts in a row got no reply in time (C3). */
  readonly timeoutsInARow?: number;
  /** The call gave up: the attempt is dropped, and never settles. */
  readonly hasEnded?: boolean;
  /** True if the call joins the nodes' queue instead of making an attempt (Q5). It calls `onJoined` then. */
  startsInQueue?(onJoined: () => void): boolean;
  queuePlace?(): QueuePlace | undefined;
}

/** A waiter, and since when it waits (Q1). */
export interface QueuePlace {
  readonly id: string;
  readonly since: Instant;
  /** Whether it gives up its places for the other keys of the request (Q4). */
  readonly leavesOthers: boolean;
  /** For how long a node reserves a key for it; 0 or absent if it has no claim (Q9). */
  readonly claimMs?: number;
}

export interface Denial {
  readonly kind: "denied";
  readonly why: RefusalKind;
  /** A quorum of nodes has one value under a key, and it is no reservation (C10). */
  readonly showsHolder?: boolean;
  /** The value that a quorum of nodes has under a key: a lock or a reservation. */
  readonly blocker?: string | undefined;
  readonly split?: Split | undefined;
  /** The attempt's first proposal was refused too (C6). */
  readonly isRepeat?: boolean;
  /** The tiebreak node is held, so the others were not asked (C7). */
  readonly isLostTiebreak?: boolean;
  /** What left too few nodes to vote, if the next attempt need not meet it: nodes that were silent, or only things that have passed. */
  readonly hindrance?: "silence" | "passing" | undefined;
  /** Keys that others hold; each node names only the first. Empty for an attempt on one key. */
  readonly heldNodeKeys: readonly string[];
  /** When the locks on a quorum will have expired, if known. */
  readonly freeInMs: number | undefined;
  /** Waiting cannot help: too many nodes need an operator. */
  readonly isLasting: boolean;
  /** No node replied in time. */
  readonly isSilent?: boolean | undefined;
  /** The median of this attempt. */
  readonly roundTripMs: number;
  /** Waiters ahead in the shortest queue; undefined if no notice will come. */
  readonly ahead: number | undefined;
  readonly tally?: Tally;
  /** By node, late votes included. */
  reports(): NodeReport[];
}

/** The votes of a quorum that show no holder and no winner (C10). */
export interface Split {
  /** The values that the nodes have, without reservations. */
  readonly rivals: readonly string[];
  /** How long before this attempt the oldest of them was proposed. 0 for another library's value, which has no time. */
  readonly oldestMs: number;
  /** Indices of nodes. */
  readonly granted: readonly number[];
  readonly silent: readonly number[];
  /** A quorum has rivals' locks, and no node that replied was free. */
  readonly isShutOut: boolean;
}

export interface HandOver {
  readonly outcome: Grant | Denial;
  /** The end of the old lock. */
  readonly report: ReleaseReport;
}
