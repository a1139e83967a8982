/** Tells when a command was given a part of a fleet, whose other locks it cannot see. */
import { shareKeys, sharedServers } from "../quorum/lists.ts";
import { counted, printable } from "../support/text.ts";
import { FIELDS } from "../table/names.ts";
import type { Group } from "./onlooker.ts";

export interface WiderList {
  readonly text: string;
  /** It has one more node and an even size, as a fleet has midway through adding, removing or replacing a node. */
  readonly mayBeStep: boolean;
}

/** For each server that was last used with servers that ours lacks, however long ago. */
export function widerLists({ fleet: { upkeep }, members }: Group): WiderList[] {
  if (upkeep === undefined) return [];
  const { own, seen } = upkeep.lists;
  return members.flatMap(({ voter }) => {
    const [last] = seen
      .filter((each) => each.voter === voter && shareKeys(own, each.list))
      .sort((a, b) => b.leftUs - a.leftUs);
    if (last === undefined || last.list.nodes.length <= sharedServers(own, last.list)) return [];
    const [size, names] = [last.list.nodes.length, last.list.nodes.map(({ name }) => name).join(", ")];
    const text = `${voter.name} was used in a fleet of ${counted(size, "node")}, and you named ${members.length} (other clients name ${names})`;
    return { text: printable(text), mayBeStep: size === members.length + 1 && size % 2 === 0 };
  });
}

/** A client that still runs stores its list again. */
export async function forgetLists({ members }: Group): Promise<void> {
  await Promise.allSettled(
    members.map(({ voter }) => voter.link.call("HDEL", voter.tableOf(undefined), FIELDS.lists)),
  );
}
