/** Finds the quarantines that follow a failover. They guard locks that no node shows, and `init` would end them. */
import { ConfigError, type LockerOptions } from "../../../index.ts";
import { optionsOfGuardedClients } from "../../fleet/clients-guard.ts";
import { DryLocker } from "../../fleet/dry-locker.ts";
import { describeFailover } from "../../fleet/verdict.ts";

export const FAILOVER_WARNING: string =
  "Do not run init now, unless all clients have been stopped for the longest ttl: a client may still hold a lock that " +
  "only the old primary had, and a second one could acquire it.";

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
