/**
 * A lock's value is `<owner>#<fence>.<unique>`, then optionally a space and a note. Other Redlock clients write arbitrary values.
 * The fence is there for inspection: the fence key may be higher, since failed attempts raise it (R2).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, which gives each attempt its own value (spec/audit.md).
 */

export const SEPARATOR = "#";

/** `owner` has no `#`; `unique` is fresh for every attempt (C1). */
export function holderOf(owner: string, fence: number, unique: string, note?: string): string {
  const value = `${owner}${SEPARATOR}${fence}.${unique}`;
  return note === undefined ? value : `${value} ${note.replaceAll("%", "%25").replaceAll(SEPARATOR, "%23")}`;
}
