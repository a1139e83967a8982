/** Tells when `init` was given a part of a fleet, whose other locks it cannot see, and lets an operator end the use of other lists (G17). */
import { writeEntry } from "../fleet/lists/list-record.ts";
import { ownEntry, type OwnList, sharesKeys } from "../fleet/lists/rival-lists.ts";
import type { LockerOptions } from "../options/options.ts";
import { resolveOptions, type Settings } from "../options/settings.ts";
import type { NodeInput } from "../redis/connection.ts";
import { buildOwnList, type WiderList, widerLists } from "./own-list.ts";
import { ServerLink } from "./server-link.ts";
import { readServer, type ServerReport } from "./server-report.ts";

/** One finding for each node that was last used with nodes that the options lack. */
export async function missingNodes(options: LockerOptions): Promise<readonly WiderList[]> {
  return (await readLists(resolveOptions(options))).flatMap(({ own }) => widerLists(own));
}

/** Replaces the entries of all other lists by ours. A client that still runs writes its own again. */
export async function confirmNodes(options: LockerOptions): Promise<void> {
  const settings = resolveOptions(options);
  const writes = (await readLists(settings)).flatMap(({ nodes, own }) =>
    nodes.map(async (input, index) => {
      const sighting = own.nodes[index]?.sighting;
      if (sighting === undefined) return;
      const entry = {
        ...own,
        maxTtlMs: settings.maxTtlMs,
        connections: ownEntry(own, sighting)?.connections,
      };
      await using link = new ServerLink(input, settings);
      await link.opened;
      const others = sighting.entries.filter((each) => sharesKeys(own, each));
      await writeEntry(link, entry, sighting, others).catch(() => {});
    }),
  );
  await Promise.all(writes);
}

/** Empty in a cluster, whose nodes are discovered. */
function readLists(settings: Settings): Promise<{ nodes: readonly NodeInput[]; own: OwnList }[]> {
  const shards = settings.mode === "cluster" || settings.mode === "memory" ? [] : settings.shards;
  const read = async (input: NodeInput): Promise<ServerReport> => {
    await using link = new ServerLink(input, settings);
    return await readServer(link);
  };
  return Promise.all(
    shards.map(async ({ nodes }) => ({
      nodes,
      own: buildOwnList(nodes, await Promise.all(nodes.map(read)), settings),
    })),
  );
}
