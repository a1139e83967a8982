/** Looks up the dashboard's filter as a key, so that it finds a free key's last holder as `inspect` does. */
import type { FleetView, FleetWatch } from "../../../src/for-cli.ts";
import { describeLastHolder } from "../../output/lock-rows.ts";

/** Undefined unless the nodes remember a free key with this name. It never shows a key's value, which may be a cache's. */
export function describeFreeKey(filter: string, view: FleetView, watch: FleetWatch): string | undefined {
  const text = filter.trim();
  if (text === "") return undefined;
  const lookups = [...new Set(view.nodes.map(({ shard }) => shard))].flatMap((shard) => {
    // The page writes a key after its shard's name.
    const bare = shard !== "" && text.startsWith(`${shard}/`) ? text.slice(shard.length + 1) : text;
    const keys = [...new Set([text, filter, bare])];
    const lastHolders = watch.lastHolders(keys, shard);
    return lastHolders.flatMap((last, index) =>
      last ? `${keys[index]} is free, and was ${describeLastHolder(last)}.` : [],
    );
  });
  return lookups[0];
}
