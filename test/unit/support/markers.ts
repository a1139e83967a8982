import type { Marker } from "../../../src/node/lock-node.ts";
import { admit } from "../../../src/node/format/admission.ts";
import { admissionOf, serverOf } from "./admission.ts";

/** The marker of an empty server that was admitted at `sinceUs`. */
export function markerOf(ids: string, sinceUs: number, more: Partial<Marker> = {}): Marker {
  const admission = admit(
    undefined,
    serverOf(ids),
    admissionOf(ids),
    { clockWindowMs: 0, leadMs: 0 },
    sinceUs,
  );
  if (admission.kind !== "admitted") throw new Error(`not admitted: ${admission.kind}`);
  return { ...admission.marker, ...more };
}
