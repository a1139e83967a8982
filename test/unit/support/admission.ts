/** Default server facts and admission requests, for tests that only need an admitted node. */
import {
  type AdmitRequest,
  NEUTRAL_ADMISSION,
  type ServerFacts,
} from "../../../src/node/format/admission.ts";

/** `incarnation`: `run_id:master_replid`. */
export function serverOf(incarnation: string, more: Partial<ServerFacts> = {}): ServerFacts {
  const [runId = "", replicationId = ""] = incarnation.split(":");
  return { runId, replicationId, wasReplica: false, history: "0", evictedKeys: 0, ...more };
}

export function admissionOf(incarnation: string, more: Partial<AdmitRequest> = {}): AdmitRequest {
  return { ...NEUTRAL_ADMISSION, incarnation, ...more };
}
