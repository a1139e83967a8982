/**
 * A `first-use` client delays admitting new servers (G4) in two cases: while some have not replied, and while another client may be
 * declaring them all. Once it has admitted one, the fleet no longer looks new to any client, and all servers are quarantined.
 *
 * admission.ts reads all servers again after a wait, so its length decides no grant. Both waits count from a time that a server stores, so
 * a process need not live through them.
 */
import { quarantineMs } from "../../clock/validity.ts";
import type { AdmissionContext, AdmissionListener } from "./admission.ts";
import type { NodeGuard } from "./node-guard.ts";
import { StoredWait } from "./stored-wait.ts";

/** How long another client may take to declare all servers. */
const DECLARING_MS = 3_000;
/** The wait for the last servers, as a part of the quarantine that it may save. If one is dead, the first lock comes that much later. */
const PATIENCE = 1 / 4;

interface FirstStart extends Pick<AdmissionListener, "waitsForServers" | "waitsForOthers"> {
  /** Call once the node has a marker, which ends the wait for every client. */
  readonly endWait: (node: NodeGuard) => void;
}

export function firstStart({ nodes, terms, quorum }: AdmissionContext): FirstStart {
  const patienceMs = Math.max(DECLARING_MS, PATIENCE * quarantineMs(terms.quarantineTtlMs, terms));
  const waits = new Map<NodeGuard, StoredWait>();
  return {
    waitsForServers(reached) {
      if (reached < quorum) return true;
      // A single try waits for a first connection, and for a reading. Otherwise its process could end before the server's reply.
      const isConnecting = nodes.some(({ status }) => status.kind === "connecting");
      for (const node of nodes) {
        if (node.status.kind !== "unadmitted") continue;
        const wait =
          waits.get(node) ?? new StoredWait(node, node.status.server.nodeUs, terms.access === "writer");
        waits.set(node, wait);
        if (wait.isUnderWay && !isConnecting) void node.host.reread();
      }
      return ![...waits.values()].some(({ lastedMs }) => lastedMs >= patienceMs);
    },
    endWait(node) {
      waits.get(node)?.delete();
      waits.delete(node);
    },
    waitsForOthers({ watch, server }) {
      const isBlank = server?.marker === undefined && watch.incarnation === undefined;
      const isBeingDeclared =
        nodes.some(isJustDeclared) &&
        nodes.every((node) => isJustDeclared(node) || !node.status.server?.marker);
      return terms.restartGuard === "first-use" && isBlank && isBeingDeclared;
    },
  };
}

function isJustDeclared({ status }: NodeGuard): boolean {
  const { marker, nodeUs = 0 } = status.server ?? {};
  return marker?.declared === "first-use" && nodeUs - marker.sinceUs < DECLARING_MS * 1_000;
}
