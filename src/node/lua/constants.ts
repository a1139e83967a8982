/**
 * The constants of the Lua files. `npm run lua` inlines their values.
 *
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, by which the scripts read their arguments and the stored
 * data (spec/audit.md).
 */
import { noticeChannel } from "../key-names.ts";
import { MARKER_FIELDS, MARKER_VERSION as VERSION, REPLICATION_ID_PREFIX } from "../marker-text.ts";
import * as opcodes from "../wire/opcodes.ts";
import { LIST_TTL_MS } from "../wire/upkeep-codec.ts";
import { QUEUE_TTL_MS } from "../format/queue.ts";

export { FENCE_SUFFIX, READERS_SUFFIX } from "../key-names.ts";
export { REPLICATION_ID_PREFIX, SEALED } from "../marker-text.ts";
export { BID_FIELDS, STATUS } from "../wire/opcodes.ts";
export { CLAIM_MODULUS, CLAIM_STEP_MS } from "../format/claims.ts";
export { DUE_KEYS_MAX, ENTRY_NAMES_MAX, ESCAPED_BAR, NAME_SEPARATOR } from "../wire/upkeep-codec.ts";
export { FORGOTTEN_LEAD_US } from "../format/terms.ts";
export { OTHER_TYPE } from "../format/lock-record.ts";
export { READERS, RELEASED_KEPT_US, RELEASED_MAX } from "../format/readers.ts";
export * from "../format/queue.ts";

type Numbers = Readonly<Record<string, number>>;

/** Positions in ARGV, and in the marker. */
export const CALL: Numbers = positionsOf(Object.keys({ ...opcodes.CALL_HEAD, ...opcodes.CALL_REST }));
export const ADMIT: Numbers = positionsOf(Object.keys(opcodes.ADMIT));
export const MARKER: Numbers = positionsOf(MARKER_FIELDS);

/** Opcodes as `string.byte` reads them. */
export const OP: Numbers = Object.fromEntries(
  Object.entries(opcodes.LETTER).map(([op, letter]) => [op, letter.charCodeAt(0)]),
);
export const ZERO = 0x30;
export const LOWER_CASE_A = 0x61;
export const TO_LOWER_CASE = 0x20;
/** A Lua pattern that finds an acquire or an extension. */
export const LOCKING_OPS = "[aAeE]";
export const EXTENDING_OPS = "[eE]";

/** A time in µs has 16 digits from 2001 to 2286. */
export const FENCE_DIGITS = 16;
/** The length of a server's run id, and of its replication id. */
export const ID_LENGTH = 40;
export const QUEUE_TTL_TEXT: string = String(QUEUE_TTL_MS);
export const LIST_TTL_TEXT: string = String(LIST_TTL_MS);
/** How long a ledger keeps a mark that has passed (D5). Less would miss a request that is late but still valid; more takes memory. */
export const MARK_KEPT_US = 20_000_000;
/** No entry of the list has this form (record-list.lua). */
export const LIST_TALLY = "|#";
/** The most values passed to one command; Lua's limit is 8,000. Only holdfast/redlock has requests with more keys. */
export const UNPACK_MAX = 4_000;
export const FOREIGN_VALUE = " holds something else: delete it, or use another lock name or keyPrefix";
export const NOTICE_CHANNEL: string = noticeChannel("");
export const MARKER_VERSION: string = String(VERSION);
/** The range of the replication id in the marker's text. */
export const REPLID_FROM = 3;
export const REPLID_TO: number = 2 + REPLICATION_ID_PREFIX.length + ID_LENGTH;
export const NO_REPLID: string = "0".repeat(ID_LENGTH);
export const CLOSING_BRACE: number = "}".charCodeAt(0);

function positionsOf(names: readonly string[]): Numbers {
  return { ...Object.fromEntries(names.map((name, index) => [name, index + 1])), count: names.length };
}
