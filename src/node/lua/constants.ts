/** What the Lua shares with TypeScript, by the names that the Lua uses. `npm run lua` writes the values into the scripts. */
import { noticeChannel } from "../key-names.ts";
import { MARKER_FIELDS, MARKER_VERSION as VERSION, REPLICATION_ID_PREFIX } from "../marker-text.ts";
import * as opcodes from "../opcodes.ts";

export { KEEPABLE } from "../client-name.ts";
export { QUARANTINE_TTL_MS_MAX } from "../../clock/validity.ts";
export { REPLICATION_ID_PREFIX } from "../marker-text.ts";
export { STATUS } from "../opcodes.ts";
export { READERS, RELEASED_KEPT_US, RELEASED_MAX } from "../readers.ts";
export {
  DEAD_WAITERS_MAX,
  KEPT_FOR_WRITER_MS,
  LINE_LENGTH_MAX,
  LINE_TTL_MS,
  WRITERS_SOUGHT,
} from "../waiting-lines.ts";

/** N11: more entries than this, of up to 200 keys, leave the queue before their time. */
export const SPENT_MAX = 5_000;

type Numbers = Readonly<Record<string, number>>;
type Constants = Readonly<Record<string, number | string>>;

export const NOTICE_CHANNEL: string = noticeChannel("");

/** Places in ARGV, and in the text of the marker. */
export const CALL: Numbers = placesOf(Object.keys({ ...opcodes.CALL_HEAD, ...opcodes.CALL_REST }), 1);
export const ADMIT: Numbers = placesOf(Object.keys(opcodes.ADMIT), 1);
export const MARKER: Numbers = placesOf(MARKER_FIELDS, 1);

/** The place of the first request's first field. Those of a request count from its own first field. */
export const FIRST: number = (CALL["count"] ?? 0) + 1;
export const ACQUIRE: Constants = {
  ...requestOf("acquire"),
  waiting: opcodes.REQUEST.acquire.waiting,
  waitingCode: opcodes.WAITING_LETTER.charCodeAt(0),
};
export const EXTEND: Constants = requestOf("extend");
export const RELEASE: Constants = requestOf("release");
export const LEAVE: Constants = requestOf("leave");
export const STAY: Constants = requestOf("stay");

export const MARKER_VERSION: string = String(VERSION);
/** Where the marker's text has the field `replid`: between the version and the other fields, so that its place never moves. */
export const REPLID_FROM = 3;
export const REPLID_TO: number = 2 + REPLICATION_ID_PREFIX.length + 40;
export const NO_REPLID: string = "0".repeat(40);

function placesOf(names: readonly string[], first: number): Numbers {
  return { ...Object.fromEntries(names.map((name, index) => [name, first + index])), count: names.length };
}

/** `code`: its small letter as `string.byte` reads it. */
function requestOf(op: keyof typeof opcodes.REQUEST): Constants {
  const { letter, usual, fields } = opcodes.REQUEST[op];
  const letters = letter + letter.toUpperCase();
  return { ...placesOf(Object.keys(fields), 0), usual, letter, letters, code: letter.charCodeAt(0) };
}
