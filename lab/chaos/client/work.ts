/** The built-in workloads, shared by real and simulated clients. */
import {
  AcquireTimeoutError,
  type Lease,
  type Locker,
  LockerClosedError,
  QuorumUnreachableError,
} from "../../../src/index.ts";
import type { Operation } from "../../history/history.ts";
import { semaphoreOf } from "../../sim/semaphores.ts";
import type { Work } from "../definition/scenario.ts";
import type { Ledger } from "./ledger.ts";

export interface Resource {
  /** Stores a write with the largest fence so far, and refuses others. */
  write(write: { readonly op: Operation; readonly key: string; readonly fence: number }): Promise<boolean>;
  /** A counter without a fence. */
  read(key: string): Promise<number>;
  set(key: string, value: number): Promise<void>;
}

export interface Actor {
  readonly number: number;
  readonly locker: Locker;
  readonly ledger: Ledger;
  readonly resource: Resource;
  readonly key: string;
  /** Undefined where the key is a lock. */
  readonly permits: number | undefined;
  /** Whether this client only reads, and shares the lock with other readers. */
  readonly isReader: boolean;
  readonly minValidityMs: number;
  sleep(ms: number): Promise<void>;
  /** In [0, 1). */
  random(): number;
  /** False once the client should stop. */
  isOn(): boolean;
}

type Terms = Required<Pick<Work, "contenders" | "sectionMs" | "restMs" | "waitMs" | "extend">>;

export const DEFAULTS: Terms = {
  contenders: 10,
  sectionMs: [0, 300],
  restMs: [0, 50],
  waitMs: 300,
  extend: true,
};

/** The interval between a holder's checks or writes. */
const PACE_MS = 25;
/** The delay of a late write after its lease has ended. */
const LATE_MS = 60;

/** Resolves once the work has stopped. */
export async function doWork(work: Work, actor: Actor): Promise<void> {
  const terms: Terms = { ...DEFAULTS, ...work };
  switch (work.kind) {
    case "long-hold":
      return actor.number === 1 ? holdContinuously(actor) : repeat(terms, actor, holdFor);
    case "herd":
      await Promise.all(Array.from({ length: terms.contenders }, () => runHerd(terms, actor)));
      return;
    default:
      return repeat(terms, actor, SECTIONS[work.kind]);
  }
}

type Section = (op: Operation, lease: Lease, actor: Actor, ms: number) => Promise<void>;

const SECTIONS: Readonly<Record<"mutex" | "counter" | "register", Section>> = {
  mutex: holdFor,
  counter: incrementCounter,
  register: writeIgnoringLoss,
};

async function repeat(terms: Terms, actor: Actor, section: Section): Promise<void> {
  while (actor.isOn()) {
    await actor.sleep(between(terms.restMs, actor));
    await oneTurn(terms, actor, section);
  }
}

async function oneTurn(
  { waitMs, extend, sectionMs }: Terms,
  actor: Actor,
  section: Section,
): Promise<boolean> {
  const got = await take(actor, { waitMs, autoExtend: extend });
  if (got === undefined) return false;
  await section(got.op, got.lease, actor, between(sectionMs, actor));
  await giveBack(got, actor);
  return true;
}

/** A contender of a herd ends after one turn. */
async function runHerd(terms: Terms, actor: Actor): Promise<void> {
  while (actor.isOn() && !(await oneTurn(terms, actor, holdFor))) await actor.sleep(PACE_MS);
}

/** Takes the lock again after each loss. */
async function holdContinuously(actor: Actor): Promise<void> {
  while (actor.isOn()) {
    const got = await take(actor, { waitMs: 1_000, autoExtend: true });
    if (got === undefined) {
      await actor.sleep(PACE_MS);
      continue;
    }
    while (actor.isOn() && actor.ledger.asked(got.op, got.lease)) await actor.sleep(PACE_MS);
    await giveBack(got, actor);
  }
}

interface Acquired {
  readonly op: Operation;
  readonly lease: Lease;
}

export async function take(
  actor: Actor,
  options: { waitMs: number; autoExtend?: boolean },
  mustSucceed = false,
): Promise<Acquired | undefined> {
  const { locker, ledger, key, permits, isReader, minValidityMs } = actor;
  // A call for a permit names no slot.
  const op = ledger.acquiring(permits === undefined ? [key] : [], mustSucceed);
  const terms = { ...options, minValidityMs };
  try {
    const lease = await (permits === undefined
      ? locker.acquire(key, { ...terms, shared: isReader })
      : semaphoreOf(locker, key, permits).acquire(terms));
    ledger.acquired(op, lease, minValidityMs, permits === undefined ? undefined : { key, permits });
    return { op, lease };
  } catch (error) {
    ledger.notAcquired(op, isRefusal(error) ? error.code : String(error));
    if (!isRefusal(error)) throw error;
    return undefined;
  }
}

export async function giveBack({ op, lease }: Acquired, { ledger }: Actor): Promise<void> {
  ledger.releasing(op);
  const { outcome } = await lease.release();
  ledger.released(op, outcome);
}

async function holdFor(op: Operation, lease: Lease, actor: Actor, ms: number): Promise<void> {
  for (let left = ms; left > 0 && actor.isOn(); left -= PACE_MS) {
    await actor.sleep(Math.min(PACE_MS, left));
    if (!actor.ledger.asked(op, lease) || lease.signal.aborted) return;
  }
}

async function incrementCounter(op: Operation, lease: Lease, actor: Actor, ms: number): Promise<void> {
  const { resource, ledger, key } = actor;
  const read = await resource.read(key);
  await holdFor(op, lease, actor, ms);
  if (!ledger.asked(op, lease)) return;
  await resource.set(key, read + 1);
  ledger.counted(op, key, read);
}

/** Simulates a client that missed its loss: the resource must refuse the last write. */
async function writeIgnoringLoss(op: Operation, lease: Lease, actor: Actor, ms: number): Promise<void> {
  const { resource, ledger, key } = actor;
  const { fence } = lease;
  for (let left = ms; left > 0 && actor.isOn(); left -= PACE_MS) {
    await resource.write({ op, key, fence });
    await actor.sleep(Math.min(PACE_MS, left));
    if (ledger.asked(op, lease)) continue;
    await actor.sleep(LATE_MS);
    await resource.write({ op, key, fence });
    return;
  }
}

export function between([least, most]: readonly [number, number], actor: Pick<Actor, "random">): number {
  return least + (most - least) * actor.random();
}

function isRefusal(error: unknown): error is Error & { code: string } {
  return (
    error instanceof AcquireTimeoutError ||
    error instanceof QuorumUnreachableError ||
    error instanceof LockerClosedError
  );
}
