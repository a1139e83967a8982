/**
 * A lock's value is `<owner>#<fence>.<unique>`, then optionally a space and a note. Other Redlock clients write arbitrary values.
 * The fence is there for inspection: the fence key may be higher, since failed attempts raise it (R2).
 */

const SEPARATOR = "#";

/** `String(us)` takes V8 about 1 µs for a 16-digit time; two small integers are faster. */
export function digitsOf(us: number): string {
  if (us < TIME_MIN || !Number.isSafeInteger(us)) return String(us);
  const low = us % TIME_PART;
  return `${(us - low) / TIME_PART}${String(TIME_PART + low).slice(1)}`;
}

const TIME_PART = 1e8;
const TIME_MIN = 1e15;

/** `owner` has no `#`; `unique` is fresh for every attempt (C1). */
export function holderOf(owner: string, fence: number, unique: string, note?: string): string {
  const value = `${owner}${SEPARATOR}${digitsOf(fence)}.${unique}`;
  return note === undefined ? value : `${value} ${note.replaceAll("%", "%25").replaceAll(SEPARATOR, "%23")}`;
}

export function noteIn(holder: string): string | undefined {
  const [, note] = /#\d{1,16}\.[^# ]+ ([^#]+)$/.exec(holder) ?? [];
  return note?.replaceAll("%23", SEPARATOR).replaceAll("%25", "%");
}

export function withoutNote(holder: string): string {
  return holder.replace(/(#\d{1,16}\.[^# ]+) [^#]+$/, "$1");
}

/** Undefined for the value of another library or an older version. */
export function fenceIn(holder: string): number | undefined {
  const [, digits] = /#(\d{1,16})\.[^#]*$/.exec(holder) ?? [];
  const fence = Number(digits);
  return Number.isSafeInteger(fence) ? fence : undefined;
}

/** Undefined for the value of another library. */
export function ownerIn(holder: string): string | undefined {
  const end = holder.lastIndexOf(SEPARATOR);
  return end > 0 ? holder.slice(0, end) : undefined;
}

export function mayBeNote(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}]+$/u.test(text);
}

export function mayBeOwner(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}#]+$/u.test(text);
}
