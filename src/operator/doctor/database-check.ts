/** Advises a database for the locks alone. Pure. */
import type { KeySample } from "./visit.ts";
import type { Check } from "./finding.ts";

export function checkDatabase(sample: KeySample | undefined, mode: string): Check | undefined {
  if (sample === undefined || sample.others === 0) return undefined;
  const home =
    mode === "cluster" ? "a cluster of their own" : "a database of their own, as in redis://host:6379/1";
  return {
    check: "database",
    verdict: "warning",
    detail: `shared with other programs, which own ${sample.others} of ${sample.size} sampled keys`,
    advice: `a cache that clears its database deletes held locks, and one that iterates it fails on holdfast's keys: give the locks ${home}. Clients in different databases don't exclude each other, so see docs/operations.md#a-database-for-the-locks-alone`,
  };
}
