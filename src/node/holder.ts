/**
 * The value of a lock key is `<owner>#<fence>.<unique>`: a readable name of the holder, the fence of its lease, and a part that no other attempt has. A
 * note of the holder stands behind that, after a blank: earlier versions take it for a piece of the last part. Other Redlock clients write values of
 * their own.
 *
 * The fence in the value is for people and programs that only look; no decision depends on it. The fence key beside a lock has the largest
 * proposal that its node accepted, which the release of a failed attempt may have raised above the holder's fence (R2), on any number of nodes.
 */

const SEPARATOR = "#";

/** A time in µs as text. V8 takes a µs to write a number that is no small integer, and a time is new with every call: so it is written in two parts. */
export function digitsOf(us: number): string {
  if (us < TIME_MIN || !Number.isSafeInteger(us)) return String(us);
  const low = us % TIME_PART;
  return `${(us - low) / TIME_PART}${String(TIME_PART + low).slice(1)}`;
}

const TIME_PART = 1e8;
/** The least number of 16 digits. */
const TIME_MIN = 1e15;

/** A holder value of this library. `owner` has no `#`; `unique` is new with every attempt (rule C1). */
export function holderOf(owner: string, fence: number, unique: string, note?: string): string {
  const value = `${owner}${SEPARATOR}${digitsOf(fence)}.${unique}`;
  return note === undefined ? value : `${value} ${note.replaceAll("%", "%25").replaceAll(SEPARATOR, "%23")}`;
}

/** The note in a holder value; undefined where there is none. */
export function noteIn(holder: string): string | undefined {
  const [, note] = /#\d{1,16}\.[^# ]+ ([^#]+)$/.exec(holder) ?? [];
  return note?.replaceAll("%23", SEPARATOR).replaceAll("%25", "%");
}

/** The holder value without its note. */
export function withoutNote(holder: string): string {
  return holder.replace(/(#\d{1,16}\.[^# ]+) [^#]+$/, "$1");
}

/** The fence in a holder value; undefined for a value without one, which another library or an older version wrote. */
export function fenceIn(holder: string): number | undefined {
  const [, digits] = /#(\d{1,16})\.[^#]*$/.exec(holder) ?? [];
  const fence = Number(digits);
  return Number.isSafeInteger(fence) ? fence : undefined;
}

/** The owner in a holder value of this library; undefined for a value that another library wrote. */
export function ownerIn(holder: string): string | undefined {
  const end = holder.lastIndexOf(SEPARATOR);
  return end > 0 ? holder.slice(0, end) : undefined;
}

/** Whether text can be the note in a holder value. */
export function mayBeNote(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}]+$/u.test(text);
}

/** Whether text can be the owner in a holder value. */
export function mayBeOwner(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}#]+$/u.test(text);
}
