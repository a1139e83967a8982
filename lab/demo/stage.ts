/** What the demo's steps act on: five servers and their clients, real or simulated. */
import type { NodeReport } from "../../src/index.ts";

export const KEY = "invoice:42";
export const NODES = 5;
export const TTL_MS = 3_000;
/** `quarantineTtlMs` is longer than the ttl, so that the empty node is still in quarantine when the holder's validity ends. */
export const LOCKER_OPTIONS: { readonly ttlMs: number; readonly quarantineTtlMs: number } = {
  ttlMs: TTL_MS,
  quarantineTtlMs: 5_000,
};

export interface Stage {
  /** The servers, in words. */
  readonly description: string;
  readonly nodes: readonly DemoNode[];
  /** Declares that no lock is outstanding on the servers. */
  init(): Promise<void>;
  startClient(owner: string): DemoClient;
  /** Polls until `find` has a value. Rejects if that takes too long. */
  until<T>(find: () => Promise<T | undefined>, what: string): Promise<T>;
}

interface DemoNode {
  kill(): Promise<void> | void;
  restartEmpty(): Promise<void> | void;
}

/** A client in a process of its own, so arguments and results must survive JSON. */
export interface DemoClient {
  ready(): Promise<void>;
  acquire(waitMs: number): Promise<Attempt>;
  status(): Promise<LeaseStatus>;
  /** The state of each node, as this client sees it. */
  states(): Promise<string[]>;
  /** Writes without checking the lease, as a holder would after an unnoticed pause. Resolves to whether the write was stored. */
  write(): Promise<boolean>;
  release(): Promise<void>;
  close(): Promise<void>;
}

export type Attempt =
  | { readonly fence: number; readonly remainingMs: number; readonly tookMs: number }
  | { readonly code: string; readonly nodes: readonly NodeReport[]; readonly tookMs: number };

export interface LeaseStatus {
  readonly isHeld: boolean;
  readonly remainingMs: number;
  readonly extensions: number;
  /** Set when its signal has aborted; `marginMs` is the validity that was left then. */
  readonly loss: { readonly cause: string; readonly marginMs: number } | undefined;
}
