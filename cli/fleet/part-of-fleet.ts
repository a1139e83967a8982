/** Detects that `init` was given a part of a fleet. Locks on the other nodes are invisible, and could get a second holder. */
import { writeRecord } from "../../src/fleet/lists/list-record.ts";
import { listTermsOf } from "../../src/fleet/lists/list-watch.ts";
import { describedList, nextEntry, type OwnList, widerLists } from "../../src/fleet/lists/other-lists.ts";
import type { LockerOptions, NodeInput } from "../../src/index.ts";
import { resolveOptions, type Settings } from "../../src/options/settings.ts";
import { ServerLink } from "./server-link.ts";
import { readServer, type ServerReport } from "./server-report.ts";

export interface MissingNodes {
  readonly text: string;
  /** The other list has one more node and an even size, as a fleet has midway through adding, removing or replacing a node. */
  readonly mayBeStep: boolean;
}

/** One finding for each node that was used with nodes that the options lack. */
export async function missingNodes(options: LockerOptions): Promise<readonly MissingNodes[]> {
  return (await readLists(resolveOptions(options))).flatMap(({ own }) => {
    const { length } = own.nodes;
    return widerLists(own).map((other) => ({
      text: describedList(other, length),
      mayBeStep: other.size === length + 1 && other.size % 2 === 0,
    }));
  });
}

/** Records that no other list is in use, which ends the warnings about earlier ones. A node that refuses keeps warning. */
export async function confirmNodes(options: LockerOptions): Promise<void> {
  const settings = resolveOptions(options);
  const writes = (await readLists(settings)).flatMap(({ nodes, own }) =>
    nodes.map(async (input, index) => {
      const sighting = own.nodes[index]?.sighting;
      if (sighting === undefined) return;
      const entry = { ...nextEntry(own, sighting, settings.maxTtlMs), confirmedUs: sighting.nowUs };
      await using link = new ServerLink(input, settings);
      await link.opened;
      await writeRecord(link, { entries: [entry], notes: [] }).catch(() => {});
    }),
  );
  await Promise.all(writes);
}

/** `servers` has a report for each of `nodes`, which is the list of one shard. */
export function buildOwnList(
  nodes: readonly NodeInput[],
  servers: readonly ServerReport[],
  settings: Settings,
): OwnList {
  const { prefix, shard } = listTermsOf(nodes, settings);
  return { prefix, shard, nodes: servers.map(({ listed }) => listed) };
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
