/**
 * The argument order, opcodes and statuses of the scripts, shared by the encoder, the Lua and the simulation.
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file (spec/audit.md).
 */

export type Fields = Readonly<Record<string, "text" | "number" | "flag">>;

/**
 * Each key of a request has an opcode: the request's letter, upper case if the key is shared (J1), and a digit. The first key's digit counts the
 * request's fields; the others have 0. So `a2A0r2` acquires two keys, the second one shared, and then releases one.
 */
export const LETTER = { acquire: "a", extend: "e", release: "r", leave: "l", stay: "s" } as const;

/** Holder and proposal. An exclusive acquire with no other field uses no queue, and declares none in KEYS. */
export const BID_FIELDS = 2;

/** The arguments of VOTE that change only with the marker. */
export const CALL_HEAD = {
  /** See `KnownNode`. */
  marker: "text",
  floor: "number",
  votesFromUs: "number",
  /** The clock window, and how far a proposal may be ahead of the node's clock (N8). A window of 0 is none. */
  windowUs: "number",
  leadUs: "number",
  /** The default ttl of the requests, and the resulting expiries of lock and record (N10). */
  ttlMs: "number",
  lockTtlMs: "number",
  recordTtlMs: "number",
  /** The length of the quarantine (N2). */
  silenceUs: "number",
  /** The longest ttl that the marker need record (N3). */
  horizonMs: "number",
} as const;

/** The arguments of VOTE that change with every call. */
export const CALL_REST = {
  tauUs: "number",
  provenUntilUs: "number",
  opcodes: "text",
} as const;

/** See `AdmitRequest` and `admissionWire`. */
export const ADMIT = {
  incarnation: "text",
  windowUs: "number",
  leadUs: "number",
  tauUs: "number",
  declared: "text",
  notBeforeUs: "number",
  youngSinceUs: "number",
  staleAfterUs: "number",
  allowEviction: "flag",
  resetsFloor: "flag",
  options: "text",
  forgotOf: "text",
  forgotTtlMs: "number",
  history: "text",
  skipsInfo: "flag",
  evictedKeys: "number",
  onlyFor: "text",
} as const;

/** See `Vote` and `Admission` for their meaning. */
export const STATUS = {
  granted: "G",
  awaited: "N",
  notified: "W",
  owing: "O",
  owingNotified: "P",
  held: "H",
  stale: "S",
  clock: "C",
  unadmitted: "U",
  quarantined: "Q",
  missing: "X",
  error: "E",
  admitted: "A",
  otherVersion: "V",
} as const;
