/** Corrects what the copies have guessed about other libraries' locks, with what only the whole history shows. */
import { eventsOf } from "../../history/history.ts";
import { overlapsOf } from "../../history/overlaps.ts";
import type { Journal } from "../run/journal.ts";
import { isForeign } from "./foreign-locks.ts";

export function correctGuesses(journal: Journal): void {
  // A program that uses holdfast may have set other keys with NX before its first lease. They are not its locks.
  if (eventsOf(journal.history(), "acquired").every(({ op }) => isForeign(op))) endUnseenReleases(journal);
  else journal.forget((event) => "op" in event && isForeign(event.op));
}

/**
 * Before the first fault, a server grants a key only if it is free. If its last holder never touched it again, that lock has ended in a way
 * that chaos cannot see, such as a release by another process. All such claims then end with the next grant.
 */
function endUnseenReleases(journal: Journal): void {
  const history = journal.history();
  const [fault] = eventsOf(history, "fault");
  const seenAt = new Map(history.flatMap((event) => ("op" in event ? [[event.op, event.at] as const] : [])));
  const isUnseen = (op: string, at: number) => isForeign(op) && Number(seenAt.get(op)) < at;
  if (
    !overlapsOf(history).some(({ first, from }) => isUnseen(first.op, from) && from < (fault?.at ?? Infinity))
  )
    return;
  const last = new Map<string | undefined, { op: string; client: string; until: number }>();
  for (const grant of eventsOf(history, "acquired")) {
    const { op, client, until } = last.get(grant.keys[0]) ?? grant;
    if (isUnseen(op, grant.at)) journal.add({ type: "releasing", op, client, at: Math.min(grant.at, until) });
    last.set(grant.keys[0], grant);
  }
}
