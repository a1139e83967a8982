/**
 * The world of a scenario: real processes, containers, a user's own nodes, or a simulation. The runner knows a world by this interface only,
 * and a world knows no scenarios.
 */
import type { Journal } from "./journal.ts";
import type { Stall } from "./machine/stalls.ts";
import type { Cue, Fault } from "./scenario.ts";

/** No server could be started, which says nothing of a lock. */
export class NoServers extends Error {}

export interface World {
  /** The names of the nodes: `n1`, `n2` … */
  readonly nodes: readonly string[];
  /** The names of the clients: `c1`, `c2` … */
  readonly clients: readonly string[];
  readonly journal: Journal;
  /** Whether the clients run a user's worker, which must stop when its lock expires. */
  readonly judgesWork: boolean;
  /** The current time by the clock of the history, in ms. */
  now(): number;
  sleep(ms: number): Promise<void>;
  /** Lets time pass until the work is done: on a virtual clock, time does not pass by itself. */
  run<T>(work: Promise<T>): Promise<T>;
  /** Starts nodes and clients, and lets every client work. */
  begin(): Promise<void>;
  /** Resolves when the fault has happened. */
  inflict(fault: Fault): Promise<void>;
  /** Resolves when all faults that end by themselves have ended. */
  passed(): Promise<void>;
  /** Waits for a request, its reply or a notice, and holds it back. */
  intercept(cue: WireCue): Interception;
  /** Ends the work of every client. */
  rest(): Promise<void>;
  /** Lets every living client take the lock once. */
  confirm(waitMs: number): Promise<void>;
  /** Who holds the lock on each node that decides about it, by the node's own records. */
  holders(): Promise<readonly (string | undefined)[]>;
  /** Waits until no node has a lock of a living client any more, for a limited time; remaining locks go into the journal. */
  settle(waitMs: number): Promise<void>;
  /** Failures that are no violated property, such as a client that crashed, in words. */
  readonly troubles: readonly string[];
  /** Errors of the programs under test, such as a TypeError, in words. No machine is to blame for them. */
  readonly defects: string[];
  /** By client: the last error that ended a turn of its worker, for the end of a sentence. */
  readonly lastErrors: ReadonlyMap<string, string>;
  /** When processes of this run stood still, also those that a fault has stopped. */
  readonly stalls: readonly Stall[];
  close(): Promise<void>;
}

/** A message on its way between a client and a node. */
export type WireCue = Extract<Cue, { node: number }>;

/** An event of a client. */
export type EventCue = Exclude<Cue, WireCue | { has: "every node" }>;

export interface Interception {
  /** Resolves when the message is held back. */
  readonly caught: Promise<void>;
  /** Lets the message go, or stops waiting for it. */
  release(): void;
}
