/**
 * When will this server next be asked, and why? `nextSteps` is the whole answer, as `standingOf` is to "may it vote?". schedule.ts calls it
 * after every change and every step, and never postpones a step that it has planned. One reading serves all steps that need it.
 *
 * Besides these steps, a locker sends only what a call needs, and what follows at once from a reply or a new session. A connection that has
 * ended dials by itself (redis/session/dialled-connection.ts). No grant rests on this file.
 */
import type { Instant } from "../../clock/clock.ts";
import { MANDATE_MS } from "../../redis/mandate/authority.ts";
import type { MandateNeed } from "../../redis/mandate/renewal.ts";
import type { FleetNodeState } from "../../node/fleet.ts";
import type { ReplicaChecks } from "../../redis/requests/replica-waits.ts";
import type { Distance } from "../distance.ts";
import { QUIET_CHECK_MS } from "./activity.ts";

/**
 * - `check-up`: read INFO, the time and the marker, and renew a lapsed mandate. A quiet locker reads only INFO (G13).
 * - `clocks`: read the time and the marker, together with all other nodes, since an admission needs q fresh clocks (G3).
 * - `quarantine`: read the time and the marker of this node.
 * - `distance`: read the server again, to tell whether its slow replies are its distance.
 * - `mandate`: ask whoever names the primary (P1).
 * - `replicas`: ask whether the replicas have caught up (G10).
 * - `releases`: repeat the releases that it has not confirmed (C5).
 */
export type Task = "check-up" | "clocks" | "quarantine" | "distance" | "mandate" | "replicas" | "releases";

export type Steps = Readonly<Record<Task, Instant | undefined>>;

export interface FleetFacts {
  /** As the last events gave them. */
  readonly states: readonly FleetNodeState[];
  /** False for a locker that only reads. */
  readonly admits: boolean;
  readonly isQuiet: boolean;
  readonly staleAfterMs: number;
  /** How often all clocks were read since a state last changed. */
  readonly clockChecks: number;
  /** Before the last of these. A busy process is late for every node, so the fastest one measures it. */
  readonly fastestReadingMs: number;
  /** The next beat of the process with this period. Lockers that ask on one beat share the question. */
  readonly nextBeat: (periodMs: number) => Instant;
}

export interface StepFacts {
  readonly quarantineLeftMs: number | undefined;
  /** It is unadmitted, and was refused a mandate. */
  readonly isAdmissionDenied: boolean;
  readonly mandate: MandateNeed;
  /** Set while too few replicas acknowledge writes. */
  readonly replicaChecks: ReplicaChecks | undefined;
  /** Undefined while the server can't be read. */
  readonly distance?: Pick<Distance, "isUnsure" | "tooFar" | "slowReadings"> | undefined;
  /** False without a session, since the next one repeats them all. */
  readonly owesReleases: boolean;
}

/** Only INFO shows a demotion or a new eviction policy. */
export const CHECK_UP_MS = 5_000;
/** While a node is unadmitted or quarantined, the clocks are read after 250 ms, 500 ms, 1 s and so on. */
const CLOCKS_MS_MIN = 250;
/** At least three round trips apart: a busy process would only be late again. */
const CLOCKS_ROUND_TRIPS = 3;
/** An admission is tried only after a reading. One that lacks only its mandate must follow a repair within the reconnect time (L5). */
const ADMISSION_MS = 2_000;
/** Another client may end a quarantine with `init` (G4). */
const QUARANTINE_MS = 1_000;
const DISTANCE_MS_MIN = 50;
/** Leaves nearly half of a mandate for the reply. Behind an address, each renewal is a new connection. */
const RENEW_MS = MANDATE_MS / 2;
/** While a node has no mandate, every lock waits for the next question. */
const MANDATE_RETRY_MS = 250;
/** Each check blocks the connection for a node timeout, so the pause after it doubles from the first value to the second. */
const REPLICAS_MS_MIN = 50;
const REPLICAS_MS_MAX = 1_000;
const RELEASES_MS = 250;

/** When each task is due for one node; undefined if it is not needed. */
export function nextSteps(node: StepFacts, fleet: FleetFacts, now: Instant): Steps {
  const { quarantineLeftMs, replicaChecks } = node;
  const isQuarantined = fleet.admits && quarantineLeftMs !== undefined;
  return {
    "check-up": fleet.isQuiet ? now + QUIET_CHECK_MS : fleet.nextBeat(checkUpMs(fleet)),
    clocks: clocksAt(node, fleet, now),
    // Also at its end, which only a reading makes final (G3) and reports.
    quarantine: isQuarantined ? now + Math.min(QUARANTINE_MS, quarantineLeftMs) : undefined,
    distance: distanceAt(node, now),
    mandate: mandateAt(node.mandate, fleet),
    replicas:
      replicaChecks &&
      replicaChecks.lastAt + Math.min(REPLICAS_MS_MIN * 2 ** replicaChecks.count, REPLICAS_MS_MAX),
    releases: node.owesReleases ? now + RELEASES_MS : undefined,
  };
}

/** Whether the locker must not become quiet, although no call uses it (G13). */
export function staysActive({ states, admits, staleAfterMs }: FleetFacts): boolean {
  // Only check-ups can change these states. An unreachable node reports its return by itself.
  const isUnsettled = states.some(({ state }) => isWaiting(state) || state === "excluded");
  return admits && (isUnsettled || staleAfterMs > 0);
}

/** A node that no client contacts for `staleAfterMs` is quarantined (G7). */
function checkUpMs({ staleAfterMs }: FleetFacts): number {
  return staleAfterMs > 0 ? Math.min(CHECK_UP_MS, staleAfterMs / 3) : CHECK_UP_MS;
}

function clocksAt({ isAdmissionDenied }: StepFacts, fleet: FleetFacts, now: Instant): Instant | undefined {
  if (!fleet.admits || !fleet.states.some(({ state }) => isWaiting(state))) return undefined;
  const pauseMs = Math.max(
    Math.min(CLOCKS_MS_MIN * 2 ** fleet.clockChecks, isAdmissionDenied ? ADMISSION_MS : Infinity),
    CLOCKS_ROUND_TRIPS * fleet.fastestReadingMs,
  );
  // A check-up reads the clocks too.
  return pauseMs < checkUpMs(fleet) ? now + pauseMs : undefined;
}

/** At once while it is unsure, since `ready()` waits. Then ever more rarely, in case the process was only busy. */
function distanceAt({ distance }: StepFacts, now: Instant): Instant | undefined {
  if (distance?.isUnsure === true) return now;
  const pauseMs = distance?.tooFar === undefined ? Infinity : DISTANCE_MS_MIN * 2 ** distance.slowReadings;
  return pauseMs < CHECK_UP_MS ? now + pauseMs : undefined;
}

function mandateAt(need: MandateNeed, { nextBeat }: FleetFacts): Instant | undefined {
  if (need === "retry") return nextBeat(MANDATE_RETRY_MS);
  return need === "renewal" ? nextBeat(RENEW_MS) : undefined;
}

function isWaiting(state: FleetNodeState["state"]): boolean {
  return state === "unadmitted" || state === "quarantined";
}
