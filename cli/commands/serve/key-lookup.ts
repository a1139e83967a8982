/** Looks up the dashboard's filter as a key, so that it finds a free key's last holder as `inspect` does. */
import { isInEveryQuorum, lockView } from "../../../src/listing/lock-view.ts";
import type { FleetReader, KeyReport } from "../../fleet/fleet-reader.ts";
import type { FleetView } from "../../fleet/fleet-view.ts";
import { describeLastHolder, lastHolderOf } from "../../fleet/last-holder.ts";
import { groupByShard } from "../../fleet/verdict.ts";

/** Undefined unless the nodes keep the record of a free key with this name. It never shows a key's value, which may be a cache's. */
export async function describeFreeKey(
  filter: string,
  view: FleetView,
  reader: FleetReader,
): Promise<string | undefined> {
  const text = filter.trim();
  if (text === "") return undefined;
  const lookups = [...groupByShard(view.nodes).keys()].map((shard) => {
    // The page writes a key after its shard's name.
    const bare = shard !== "" && text.startsWith(`${shard}/`) ? text.slice(shard.length + 1) : text;
    return reader.readKeys([...new Set([text, filter, bare])], shard);
  });
  return (await Promise.all(lookups)).flat().map(describe).find(Boolean);
}

function describe({ key, shard, states, readings }: KeyReport): string | undefined {
  const { state = "minority" } = lockView(key, shard, states, readings) ?? {};
  if (state !== "minority" || !isInEveryQuorum(readings, Boolean)) return undefined;
  const last = lastHolderOf({ state: "free", nodes: states }, readings);
  return last === null ? undefined : `${key} is free, and was ${describeLastHolder(last)}.`;
}
