/** A command's list of nodes, beside the lists that its servers have recorded. */
import { RECENT_US } from "../fleet/guard/recorded-ttls.ts";
import { listTermsOf } from "../fleet/lists/list-watch.ts";
import type { Marker } from "../node/lock-node.ts";
import type { Settings } from "../options/settings.ts";
import type { NodeInput } from "../redis/connection.ts";
import { counted, printable } from "../support/text.ts";
import type { ServerReport } from "./server-report.ts";
import * as lists from "../fleet/lists/rival-lists.ts";

/** `servers` has a report for each of `nodes`, which is the list of one shard. */
export function buildOwnList(
  nodes: readonly NodeInput[],
  servers: readonly ServerReport[],
  settings: Settings,
): lists.OwnList {
  const { prefix, shard } = listTermsOf(nodes, settings);
  return { prefix, shard, nodes: servers.map(({ listed }) => listed) };
}

export function rivalInUse(own: lists.OwnList): lists.Rival | undefined {
  return own.nodes.flatMap((node) => lists.rivalsOn(own, node)).find(lists.isInUse);
}

/** Whether a client that starts with this list now would get no lock. */
export function isRefused(own: lists.OwnList): boolean {
  return own.nodes.some((node) => {
    const entry = node.sighting && lists.ownEntry(own, node.sighting);
    const isRecent = entry !== undefined && Number(node.sighting?.nowUs) - entry.lastUs <= RECENT_US;
    return lists
      .rivalsOn(own, node)
      .some((rival) => lists.prevails(rival, isRecent ? entry.firstUs : Infinity));
  });
}

export interface WiderList {
  readonly text: string;
  /** It has one more node and an even size, as a fleet has midway through adding, removing or replacing a node. */
  readonly mayBeStep: boolean;
}

/** For each node that was last used with nodes that ours lacks, however long ago. Where no client has locked, the marker tells. */
export function widerLists(own: lists.OwnList): WiderList[] {
  const named = own.nodes.length;
  return own.nodes.flatMap(({ name, sighting }) => {
    const { entries = [], marker } = sighting ?? {};
    const last = entries.find((entry) => lists.sharesKeys(own, entry));
    const size = entries.length > 0 ? (last?.nodes.length ?? 0) : admittedWith(marker);
    if (size <= (last ? lists.sharedNodes(own, last) : named)) return [];
    const names = last ? ` (other clients name ${last.nodes.map((node) => node.name).join(", ")})` : "";
    const text = `${name} was used in a fleet of ${counted(size, "node")}, and you named ${named}${names}`;
    return { text: printable(text), mayBeStep: size === named + 1 && size % 2 === 0 };
  });
}

/** The size of the list that admitted the node: see `guardWords`. */
function admittedWith(marker: Marker | undefined): number {
  return Number(/ nodes=(\d+)/.exec(marker?.options ?? "")?.[1] ?? 0);
}
