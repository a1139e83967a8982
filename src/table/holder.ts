/** A lock's value is `<owner>#<unique>`, then optionally a space and a note. Other libraries write any value. */

/** `owner` has no `#`. `unique` has neither that nor a space, and is new for every attempt. */
export function holderOf(owner: string, unique: string, note?: string): string {
  const value = `${owner}#${unique}`;
  return note === undefined ? value : `${value} ${note.replaceAll("%", "%25").replaceAll("#", "%23")}`;
}

/** Whether holdfast has made this value, which then never repeats. */
export function isLease(holder: string): boolean {
  return /#[^# ]+\.[^# ]+(?: [^#]+)?$/.test(holder);
}

export function withoutNote(holder: string): string {
  return holder.replace(/(#[^# ]+\.[^# ]+) [^#]+$/, "$1");
}

export function noteIn(holder: string): string | undefined {
  const [, note] = /#[^# ]+\.[^# ]+ ([^#]+)$/.exec(holder) ?? [];
  return note?.replaceAll("%23", "#").replaceAll("%25", "%");
}

/** Undefined for the value of another library. */
export function ownerIn(holder: string): string | undefined {
  const end = holder.lastIndexOf("#");
  return end > 0 ? holder.slice(0, end) : undefined;
}

export function mayBeNote(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}]+$/u.test(text);
}

export function mayBeOwner(text: string): boolean {
  return /^[^\p{Cc}\p{Cs}#]+$/u.test(text);
}
