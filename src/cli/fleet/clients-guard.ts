/** The restart guard that the application's clients use, for a command that was given none. */
import type { LockerOptions } from "../../index.ts";
import { DryLocker, type Member } from "./dry-locker.ts";

/** D1: a locker without a guard would admit a cluster's slot without its witnesses, and so begin everyone's quarantine too early. */
export async function withClusterGuard(options: LockerOptions): Promise<LockerOptions> {
  if (options.mode !== "cluster" || options.restartGuard !== undefined) return options;
  await using locker = new DryLocker(options);
  await locker.opened();
  return optionsOfGuardedClients(options, locker.members()) ?? options;
}

/** An operator's shell seldom has the application's options. A marker has those of the client that wrote it. */
export function optionsOfGuardedClients(
  options: LockerOptions,
  members: readonly Member[],
): LockerOptions | undefined {
  const ttlsMs = members.flatMap(({ marker }) => {
    const [, ttlMs] =
      /restartGuard=(?:strict|first-use) .*quarantineTtlMs=(\d+)/.exec(marker?.options ?? "") ?? [];
    return ttlMs === undefined ? [] : [Number(ttlMs)];
  });
  if (ttlsMs.length === 0) return undefined;
  const ttlMs = Math.max(...ttlsMs);
  const limits = { ttlMs, maxTtlMs: ttlMs, quarantineTtlMs: ttlMs, fenceTtlMs: undefined };
  return { ...options, ...limits, restartGuard: "strict" } as LockerOptions;
}
