/** The interface between the runner and its environment: real processes, containers, a user's nodes or a simulation. */
import type { TrapSetting } from "../client/trap.ts";
import type { PlannedOptions } from "../definition/locker-options.ts";
import { type Doubt, doubt } from "../judge/doubt.ts";
import type { Journal } from "./journal.ts";
import type { Output } from "../program/output.ts";
import type { ClientNote } from "./notes.ts";
import type { Stall } from "../machine/stalls.ts";
import type { Cue, Fault, OwnScenario } from "../definition/scenario.ts";

/** The servers failed to start, so the lock cannot be judged. */
export class NoServers extends Error {}

/** A fault could not reach the user's code, for example since no client held a lock. The run proves nothing about that fault. */
export class Untested extends Error {
  readonly doubt: Doubt;

  constructor(...words: Parameters<typeof doubt>) {
    super(doubt(...words));
    this.doubt = doubt(...words);
  }
}

/** The subject cannot take part in a scenario; the message says why. */
export class NotRun extends Error {}

/** What steps and the referee ask about a `Subject`. */
export interface SubjectFacts {
  /** The options that the referee assumes of its lockers. */
  readonly optionsIn: (scenario: OwnScenario) => PlannedOptions;
  /** The module that a simulation runs in place of the built-in work. */
  readonly module?: string | undefined;
}

export interface World {
  readonly subject: SubjectFacts;
  readonly nodes: readonly string[];
  readonly clients: readonly string[];
  readonly journal: Journal;
  /** Whether the clients run a user's worker, which must stop when its lock expires. */
  readonly judgesWork: boolean;
  /** In ms on the history's clock. */
  now(): number;
  sleep(ms: number): Promise<void>;
  /** Advances a virtual clock until the work is done. */
  run<T>(work: Promise<T>): Promise<T>;
  /** Starts nodes and clients, and lets every client work. */
  begin(): Promise<void>;
  /** Resolves when the fault has happened. */
  inflict(fault: Fault): Promise<void>;
  /** Resolves when all faults that end by themselves have ended. */
  passed(): Promise<void>;
  /** Waits for a request, its reply or a notice, and holds it back. */
  intercept(cue: WireCue): Interception;
  /** Freezes the next client that is `share` (0 to 1) of the way through a hold, or as long past a failed call. */
  catchHolder(share: number, moment: TrapSetting["moment"]): Catch;
  /** Resolves when this node, counted from 1, is a primary. */
  untilPrimary(node: number): Promise<void>;
  /** Ends the work of every client. */
  rest(): Promise<void>;
  /** Lets every living client take the lock once. */
  confirm(waitMs: number): Promise<void>;
  /** Who holds the lock on each node that decides about it, by the node's own records. */
  holders(): Promise<readonly (string | undefined)[]>;
  /** The locks that live clients still have on the nodes. */
  locksLeft(): Promise<readonly LeftLock[]>;
  /** Failures other than violations, such as a crashed client. */
  readonly troubles: readonly string[];
  /** Bugs in the programs under test, which machine load cannot explain. */
  readonly defects: string[];
  /** By client: the last error that ended a turn of its worker, for the end of a sentence. */
  readonly lastErrors: ReadonlyMap<string, string>;
  /** What the processes of an application have printed. */
  readonly output?: Output;
  readonly notes: readonly ClientNote[];
  /** Includes pauses caused by faults. */
  readonly stalls: readonly Stall[];
  close(): Promise<void>;
}

/** A message on its way between a client and a node. */
export type WireCue = Extract<Cue, { node: number }>;

/** An event of a client. */
export type EventCue = Exclude<Extract<Cue, { has: string }>, { has: "every node" }>;

export interface Interception {
  /** Resolves when the message is held back. */
  readonly caught: Promise<void>;
  /** Lets the message go, or stops waiting for it. */
  release(): void;
}

export interface Caught {
  /** The number of the frozen client. */
  readonly client: number;
  /** When it froze. */
  readonly at: number;
}

export interface Catch {
  readonly caught: Promise<Caught>;
  /** Lets the client go on, or stops waiting for one. */
  release(): void;
}

export type LeftLock = Readonly<Record<"node" | "key" | "holder", string>>;
