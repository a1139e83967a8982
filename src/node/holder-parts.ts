/** Reads and validates the parts of a holder value. Locks compare whole values, so none of this affects exclusion. */
import { SEPARATOR } from "./holder.ts";

export function noteIn(holder: string): string | undefined {
  const [, note] = /#\d{1,16}\.[^# ]+ ([^#]+)$/.exec(holder) ?? [];
  return note?.replaceAll("%23", SEPARATOR).replaceAll("%25", "%");
}

export function withoutNote(holder: string): string {
  return holder.replace(/(#\d{1,16}\.[^# ]+) [^#]+$/, "$1");
}

/** Undefined for the value of another library. */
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
