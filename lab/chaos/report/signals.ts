/** Loss signals and their margins, shared by the table and the timelines. */
import { eventsOf, groupedBy, type History, type HistoryEvent, pausesOf } from "../../history/history.ts";

export interface Signal {
  readonly event: HistoryEvent & { readonly type: "lost" };
  /** The validity that was left; negative if the signal came too late. */
  readonly marginMs: number;
  /** Why the signal could not come in time; undefined if it could. */
  readonly hindrance: string | undefined;
}

export function signalsOf(history: History): Signal[] {
  const askedAt = new Map(eventsOf(history, "acquiring").map(({ op, at }) => [op, at]));
  const [conditions, jumps] = [eventsOf(history, "condition"), eventsOf(history, "shortened")];
  const validities = groupedBy(
    [...eventsOf(history, "acquired"), ...eventsOf(history, "extended"), ...jumps],
    ({ op }) => op,
  );
  /** An expired lease reports no validity left, but not for how long. */
  const marginOf = ({ at, op, until }: Signal["event"]): number => {
    const known = validities
      .get(op)
      ?.filter((event) => event.at <= at)
      .toSorted((a, b) => a.at - b.at)
      .at(-1);
    return (until === at ? Math.min(until, known?.until ?? until) : until) - at;
  };
  /** A pause or a jump excuses only the lease that it met, not the client's later ones. */
  const hindranceOf = ({ at, client, op, cause }: Signal["event"]): string | undefined => {
    const since = askedAt.get(op) ?? -Infinity;
    const wasPaused = pausesOf(conditions, client).some(({ from, to }) => from <= at && to >= since);
    if (wasPaused || jumps.some((jump) => jump.client === client && jump.at >= since && jump.at <= at))
      return "the client was paused, or its clock jumped";
    return cause === "expired" ? undefined : "the lock disappeared before its expiry";
  };
  return eventsOf(history, "lost").map((event) => ({
    event,
    marginMs: marginOf(event),
    hindrance: hindranceOf(event),
  }));
}
