/**
 * Options under which a stall of some seconds only delays a test: no request or dial times out, and no lease or quarantine ends.
 * The TTL outlasts a test's timeout, so an expiry can't pass for a release.
 */
export const PATIENT = {
  ttlMs: 600_000,
  quarantineTtlMs: 600_000,
  nodeTimeoutMs: 20_000,
  connectTimeoutMs: 20_000,
  // A wide window would put the fences of a new server as far ahead, and block clients with other options.
  clockWindowMs: 0,
} as const;

/** The same for a command. */
export const PATIENT_ENV = {
  HOLDFAST_TTL_MS: String(PATIENT.ttlMs),
  HOLDFAST_QUARANTINE_TTL_MS: String(PATIENT.quarantineTtlMs),
  HOLDFAST_NODE_TIMEOUT_MS: String(PATIENT.nodeTimeoutMs),
  HOLDFAST_CONNECT_TIMEOUT_MS: String(PATIENT.connectTimeoutMs),
  HOLDFAST_CLOCK_WINDOW_MS: String(PATIENT.clockWindowMs),
} as const;
