/** Reads the current marker of a real node. */
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { MARKER_KEY } from "../../src/node/key-names.ts";
import type { Marker } from "../../src/node/lock-node.ts";
import { parseMarker } from "../../src/node/marker-text.ts";

/** Rejects if the node has no marker. */
export async function markerOf(node: Pick<ServerNode, "cli">): Promise<Marker> {
  const marker = parseMarker(await node.cli("GET", MARKER_KEY));
  if (marker === undefined) throw new Error("the node has no marker");
  return marker;
}
