/** What the steps of a scenario wait for, by their subject: its start, its cues and its recovery. */
import { leadMs } from "../../sim/promised.ts";
import { needsOperator } from "../definition/faults.ts";
import type { Scenario } from "../definition/scenario.ts";
import type { PlacedFault } from "../judge/evidence.ts";
import { GIVE_IT_WORK } from "../judge/no-lock.ts";
import type { LockWatch } from "./lock-watch.ts";
import { notesOf } from "./notes.ts";
import { Untested, type World } from "./world.ts";

/** A scenario in progress. */
export interface Play {
  readonly world: World;
  readonly scenario: Scenario;
  readonly locks: LockWatch;
  /** When the time limit ends the run. */
  readonly deadline: number;
  readonly placed: readonly PlacedFault[];
  readonly findings: {
    readonly failures: string[];
    readonly warnings: Set<string>;
    /** What the scenario could not show. */
    readonly notes: Set<string>;
  };
}

export interface Conduct {
  /** The expiry of a longer lock is not waited for. */
  readonly validityMaxMs: number;
  /** How long the work goes on after the last repair. */
  readonly lingerMs: number;
  /** Receives the lines that a client prints. Without it, they go to the terminal. */
  readonly printer?: (world: World, client: string) => (line: string) => void;
  /** Resolves when the first step may begin. */
  readonly begin?: (play: Play) => Promise<void>;
  /** The timeout for a cue. */
  readonly cueMs: (play: Play) => number;
  /** Sees that the subject still locks after `playedAt`, when the scenario is over and all is repaired, and ends its work. */
  readonly finish: (play: Play, playedAt: number) => Promise<void>;
}

/** The least timeout for a cue. */
export const CUE_MS = 10_000;
export const POLL_MS = 100;
/** A user's lock may fail only after the repair, when a resumed holder releases another client's lock. */
const USER_WORK_MS = 1_000;
/** Pending releases are sent again as soon as a node is back. */
const SETTLE_MS = 2_000;
/** Added to the recovery of a primary with replicas: two mandates, and the default `addressMoveMs`. */
const FAILOVER_MS = 10_000;
/** The timeout for an application's first lock, and the number of crashes of each copy that ends the wait early. */
const [START_MS, FAILED_STARTS] = [30_000, 3];
/** After its first lock, the wait for slower copies to ask for one too. */
const LATE_COPIES_MS = 8_000;
/** The timeout for an application's shutdown. */
const SHUTDOWN_MS = 10_000;

export const BUILT_IN_CONDUCT: Conduct = {
  validityMaxMs: 60_000,
  lingerMs: 0,
  cueMs: () => CUE_MS,
  finish: confirmEveryClient,
};

export const WORKER_CONDUCT: Conduct = {
  ...BUILT_IN_CONDUCT,
  lingerMs: USER_WORK_MS,
  cueMs: (play) => CUE_MS + Math.round(lockLeftMs(play)),
};

export const APPLICATION_CONDUCT: Conduct = {
  // Its run has a time limit.
  validityMaxMs: Infinity,
  lingerMs: USER_WORK_MS,
  printer: (world, client) => (line) => world.output?.add(client, world.now(), line),
  begin: awaitApplication,
  cueMs: (play) => Math.round(CUE_MS + recoveryMs(play, play.locks.longestMs) / 2),
  finish: finishApplication,
};

/** Resolves to whether it came true within `ms`. */
export async function until(world: World, ms: number, isTrue: () => boolean): Promise<boolean> {
  for (const end = world.now() + ms; !isTrue(); await world.sleep(POLL_MS))
    if (world.now() >= end) return false;
  return true;
}

async function confirmEveryClient(play: Play): Promise<void> {
  const { world } = play;
  await world.rest();
  await world.confirm(recoveryMs(play));
  const end = world.now() + SETTLE_MS;
  let left = await world.locksLeft();
  for (; left.length > 0 && world.now() < end; left = await world.locksLeft()) await world.sleep(POLL_MS / 2);
  for (const lock of left) world.journal.add({ at: world.now(), type: "left-behind", ...lock });
}

async function awaitApplication({ world, locks }: Play): Promise<void> {
  const { notes, defects, clients } = world;
  const end = world.now() + CUE_MS;
  const keepsFailing = (client: string) =>
    notesOf(notes, "exit").filter((exit) => exit.client === client).length >= FAILED_STARTS;
  const isHopeless = () =>
    defects.length > 0 ||
    clients.every(keepsFailing) ||
    (notesOf(notes, "elsewhere").length > 0 && world.now() > end);
  const hasLocked = () => locks.grantedAt > -Infinity;
  await until(world, START_MS, () => hasLocked() || isHopeless());
  if (!hasLocked()) throw new Untested("it took no lock", GIVE_IT_WORK);
  const asking = () => new Set([...notesOf(notes, "wants").map(({ client }) => client), ...locks.callers]);
  await until(world, LATE_COPIES_MS, () => asking().size >= clients.length);
  await world.sleep(USER_WORK_MS);
}

/** An application may have no work left, so only a refusal shows that it has not recovered. */
async function finishApplication(play: Play, playedAt: number): Promise<void> {
  const { world, locks, findings, placed } = play;
  const ms = Math.round(recoveryMs(play, locks.longestMs));
  // After an error that needs an operator, a program may rightly wait for its restart.
  const remarks = placed.some(({ fault }) => needsOperator(fault)) ? findings.notes : findings.warnings;
  if (await until(world, ms, () => locks.grantedAt > playedAt)) await world.sleep(USER_WORK_MS);
  else if (locks.refusedAt > playedAt + ms / 2)
    findings.failures.push(`no client got a lock for ${ms} ms after everything was repaired`);
  else remarks.add(`it took no lock for ${ms} ms after the repair, so its recovery was not tested`);
  // A turn that waits for a lock without a limit never ends.
  await Promise.race([world.rest(), world.sleep(SHUTDOWN_MS)]);
}

/**
 * The longest wait of a client after the healing: connections, quarantines, locks of dead clients, and the turns of others. `ownTtlMs`: a
 * TTL that the scenario does not name.
 */
function recoveryMs(play: Play, ownTtlMs = 0): number {
  const { world, scenario } = play;
  const { maxTtlMs, quarantineTtlMs, clockWindowMs, addressMoveMs = 0 } = world.subject.optionsIn(scenario);
  const { clients = 3 } = scenario.work;
  const lockMs = Math.max(maxTtlMs, lockLeftMs(play));
  const failoverMs = scenario.cluster?.failover === undefined ? 0 : FAILOVER_MS + addressMoveMs;
  const quarantinesMs = 2 * Math.max(quarantineTtlMs, ownTtlMs) + failoverMs;
  return 5_000 + quarantinesMs + lockMs + leadMs(clockWindowMs) + clients * 500;
}

/** A worker's own lock may last for longer than the scenario knows, and its holder may be dead. */
function lockLeftMs({ world, locks }: Play): number {
  return Math.max(0, locks.lastExpiry - world.now());
}
