/** Checks a history against a scenario's expectations, besides the properties. */
import { eventsOf, type History } from "../../history/history.ts";
import { figuresOf } from "../results/figures.ts";
import type { Outcome, Scenario } from "../definition/scenario.ts";

export interface Progress {
  readonly scenario: Scenario;
  /** The history before chaos confirms the recovery. */
  readonly history: History;
  /** When each step had happened. */
  readonly stepsAt: readonly number[];
}

/** Describes the unmet expectations among those selected by `matters`. */
export function unmet(course: Progress, matters: (outcome: Outcome) => boolean = () => true): string[] {
  const outcomes = (course.scenario.expect.outcomes ?? []).filter(matters);
  return outcomes.flatMap((outcome) => whyUnmet(outcome, course) ?? []);
}

/** Whether waiting longer could still satisfy it. */
export function mayBeMetLater(outcome: Outcome): boolean {
  return MAY_BE_MET_LATER.has(outcome.is) && !("atMost" in outcome);
}

/** Whether it is about two holders, which no stall of the machine explains. */
export function isAboutSafety(outcome: Outcome): boolean {
  return outcome.is === "overlap";
}

/** Whether it depends on one client getting a turn, which unfair locks leave to chance. */
export function dependsOnFairness(outcome: Outcome): boolean {
  return outcome.is === "leases" && outcome.client !== undefined && outcome.atMost === undefined;
}

const MAY_BE_MET_LATER: ReadonlySet<Outcome["is"]> = new Set<Outcome["is"]>([
  "leases",
  "refused with",
  "everybody had a turn",
  "late writes refused",
]);

function whyUnmet(outcome: Outcome, course: Progress): string | undefined {
  switch (outcome.is) {
    case "kept":
      return notKept(`c${outcome.client}`, course);
    case "told in time":
      return lateLossSignal(`c${outcome.client}`, course);
    case "leases":
      return wrongNumberOfLeases(outcome, course);
    case "overlap":
      return longOverlap(outcome.atMostMs, course);
    case "nothing granted":
      return earlyGrant(outcome, course);
    case "refused with":
      if (eventsOf(course.history, "not-acquired").some(({ code }) => code === outcome.code))
        return undefined;
      return `no client was refused with ${outcome.code}`;
    case "everybody had a turn":
      return starvedContenders(course);
    case "no lost update": {
      const { lostUpdates } = figuresOf(course.history);
      return lostUpdates === 0 ? undefined : `${lostUpdates} updates were lost`;
    }
    case "late writes refused":
      return tooFewLateWrites(outcome.atLeast, course);
  }
}

function clientEvents<T extends "acquired" | "lost">({ history }: Progress, type: T, client?: string) {
  return eventsOf(history, type).filter((event) => client === undefined || event.client === client);
}

function timeOfStep(step: number, { stepsAt }: Progress): number {
  return stepsAt[step - 1] ?? Infinity;
}

function notKept(client: string, course: Progress): string | undefined {
  const [lost] = clientEvents(course, "lost", client);
  if (lost !== undefined) return `${client} should have kept its lease, and lost ${lost.op} (${lost.cause})`;
  return clientEvents(course, "acquired", client).length === 0
    ? `${client} never had a lease to keep`
    : undefined;
}

function lateLossSignal(client: string, course: Progress): string | undefined {
  const losses = clientEvents(course, "lost", client);
  if (losses.length === 0) return `${client} never got a loss signal`;
  const late = losses.find(({ at, until }) => at >= until);
  return late === undefined
    ? undefined
    : `${client} got the loss signal for ${late.op} ${(late.at - late.until).toFixed(1)} ms after its end`;
}

function wrongNumberOfLeases(
  { atLeast = 0, atMost = Infinity, client, afterStep, withinMs }: Outcome & { is: "leases" },
  course: Progress,
): string | undefined {
  const who = client === undefined ? "all clients" : `c${client}`;
  const from = afterStep === undefined ? -Infinity : timeOfStep(afterStep, course);
  const leases = clientEvents(course, "acquired", client === undefined ? undefined : who);
  const count = leases.filter(
    ({ at }) => at > from && (withinMs === undefined || at <= from + withinMs),
  ).length;
  const found = `${who}: ${count} leases${withinMs === undefined ? "" : ` within ${withinMs} ms after step ${afterStep}`}`;
  if (count < atLeast) return `${found}, expected at least ${atLeast}`;
  return count > atMost ? `${found}, expected at most ${atMost}` : undefined;
}

function longOverlap(atMostMs: number, { history }: Progress): string | undefined {
  const { overlapMs } = figuresOf(history);
  return overlapMs > atMostMs
    ? `two holders for ${Math.round(overlapMs)} ms, expected at most ${atMostMs} ms`
    : undefined;
}

function earlyGrant(
  { afterStep, forMs }: Outcome & { is: "nothing granted" },
  course: Progress,
): string | undefined {
  const from = timeOfStep(afterStep, course);
  const granted = clientEvents(course, "acquired").find(({ at }) => at > from && at < from + forMs);
  return granted === undefined
    ? undefined
    : `${granted.op} was granted ${(granted.at - from).toFixed(1)} ms after step ${afterStep}, expected none for ${forMs} ms`;
}

function starvedContenders(course: Progress): string | undefined {
  const { clients = 3, contenders = 10 } = course.scenario.work;
  const turns = clientEvents(course, "acquired").length;
  return turns >= clients * contenders
    ? undefined
    : `${turns} of ${clients * contenders} contenders had a turn`;
}

/** Property S4 checks that none of these writes was stored after a newer one. */
function tooFewLateWrites(atLeast: number, { history }: Progress): string | undefined {
  const refused = figuresOf(history).staleWritesRefused;
  return refused >= atLeast ? undefined : `${refused} late writes were refused, expected at least ${atLeast}`;
}
