/**
 * Whether a table's head is right for its server, and otherwise the next one (T1, C12, C14).
 * Kernel: one holder and rising fences depend on this file.
 */
import type { Settings } from "../options/settings.ts";
import { digestOf, type Head, newHead, type Past } from "../table/calls.ts";
import * as reading from "./reading.ts";

/** What a client knows of a table. */
export interface Seen {
  readonly stored: Head | undefined;
  readonly isRolledBack: boolean;
  /** Whether it has seen the server grant locks, in any incarnation. */
  readonly hasSeenUse: boolean;
}

export function continuesIn(head: Head | undefined, info: reading.Info, settings: Settings): boolean {
  const fears = reading.fearsEvictions(settings);
  return head?.process === reading.processOf(info) && (!fears || head.evicted === reading.evictedOf(info));
}

export function isRight({ stored, isRolledBack }: Seen, info: reading.Info, settings: Settings): boolean {
  return continuesIn(stored, info, settings) && !isRolledBack;
}

/** For a head that isn't right. `statistics` were read after `info`, and `unique` never repeats. */
export function nextHead(
  seen: Seen,
  info: reading.Info,
  statistics: string,
  settings: Settings,
  unique: string,
): Head {
  const [{ stored }, process, lineage] = [
    seen,
    reading.processOf(info),
    digestOf(reading.lineageOf(info, statistics)),
  ];
  const isSame = lineage !== "" && stored?.lineage === lineage && !reading.wasPromoted(info);
  if (isSame && isRight({ ...seen, stored: { ...stored, process } }, info, settings))
    return { ...stored, process };
  return newHead(digestOf(unique), {
    process,
    past: pastOf(seen, info, settings),
    lineage,
    evicted: reading.evictedOf(info),
  });
}

function pastOf({ stored, isRolledBack, hasSeenUse }: Seen, info: reading.Info, settings: Settings): Past {
  if (stored?.process === reading.processOf(info) && !isRolledBack) return "eviction";
  if (!hasSeenUse) return "new";
  if (stored !== undefined) return reading.wasPromoted(info) ? "failover" : "data-loss";
  return reading.mayEvictLocks(info, settings) && Number(reading.evictedOf(info)) > 0
    ? "eviction"
    : "data-loss";
}
