/**
 * G4: how long a `first-use` client leaves new servers alone. Once it has admitted one, the fleet no longer looks new to any client, and all
 * servers are quarantined. admission.ts reads them all again after a wait, so its length decides no grant.
 */
import type { Instant } from "../../clock/clock.ts";
import { quarantineMs } from "../../clock/validity.ts";
import type { AdmissionContext, AdmissionListener } from "./admission.ts";
import type { NodeGuard } from "./node-guard.ts";

/** How long another client may take to declare all servers. */
const DECLARING_MS = 3_000;
/** The wait for the last servers, as a part of the quarantine that it may save. If one is dead, the first lock comes that much later. */
const PATIENCE = 1 / 4;

export function firstStart({
  nodes,
  terms,
  quorum,
  clock,
}: AdmissionContext): Pick<AdmissionListener, "waitsForServers" | "waitsForOthers"> {
  const patienceMs = Math.max(DECLARING_MS, PATIENCE * quarantineMs(terms.quarantineTtlMs, terms));
  let hadQuorumAt: Instant | undefined;
  return {
    waitsForServers(reached) {
      if (reached >= quorum) hadQuorumAt ??= clock.coarseNow();
      return clock.coarseNow() < (hadQuorumAt ?? Infinity) + patienceMs;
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
