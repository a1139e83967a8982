/** Finds the quarantines that follow a failover. They guard locks that no node shows, and `init` would end them. */
import { ConfigError } from "../errors.ts";
import type { LockerOptions } from "../options/options.ts";
import { DryLocker, type Member } from "./dry-locker.ts";
import { describeFailover } from "./verdict.ts";

/** One sentence for each new primary. */
export async function failoversIn(options: LockerOptions): Promise<readonly string[]> {
  await using locker = new DryLocker(options);
  await locker.opened();
  const members = locker.members();
  const guarded =
    locker.settings.restartGuard === "trust" ? optionsOfGuardedClients(options, members) : undefined;
  if (guarded === undefined) return members.flatMap(({ health }) => describeFailover(health) ?? []);
  return await failoversIn(guarded).catch((error: unknown) => {
    if (error instanceof ConfigError) return [];
    throw error;
  });
}

/** An operator's shell seldom has the application's options. A marker has those of the client that wrote it. */
function optionsOfGuardedClients(
  options: LockerOptions,
  members: readonly Member[],
): LockerOptions | undefined {
  const ttlsMs = members.flatMap(({ marker }) => {
    const [, ttlMs] = /restartGuard=strict .*quarantineTtlMs=(\d+)/.exec(marker?.options ?? "") ?? [];
    return ttlMs === undefined ? [] : [Number(ttlMs)];
  });
  if (ttlsMs.length === 0) return undefined;
  const ttlMs = Math.max(...ttlsMs);
  const limits = { ttlMs, maxTtlMs: ttlMs, quarantineTtlMs: ttlMs, fenceTtlMs: undefined };
  return { ...options, ...limits, restartGuard: "strict" } as LockerOptions;
}
