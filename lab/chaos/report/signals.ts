/** Loss signals and their margins, shared by the table and the timelines. */
import type { History, HistoryEvent } from "../../history/history.ts";

export interface Signal {
  readonly event: HistoryEvent & { readonly type: "lost" };
  /** The validity that was left; negative if the signal came too late. */
  readonly marginMs: number;
  /** Why the signal could not come in time; undefined if it could. */
  readonly hindrance: string | undefined;
}

export function signalsOf(history: History): Signal[] {
  /** Clients that were stopped or blocked, or whose clock jumped past the expiry. */
  const away = new Set<string>();
  return history.flatMap((event) => {
    if (event.type === "condition" && (event.condition === "stopped" || event.condition === "blocked"))
      away.add(event.target);
    if (event.type === "shortened") away.add(event.client);
    if (event.type !== "lost") return [];
    return [{ event, marginMs: event.until - event.at, hindrance: reasonForLateSignal(event, away) }];
  });
}

function reasonForLateSignal(
  { client, cause }: Signal["event"],
  away: ReadonlySet<string>,
): string | undefined {
  if (away.has(client)) return "the client was paused, or its clock jumped";
  return cause === "expired" ? undefined : "the lock disappeared before its expiry";
}
