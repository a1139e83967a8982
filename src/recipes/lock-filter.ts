/** Selects locks by key and owner, for `locker.list` and for `--prefix` and `--owner`. */
import { ownerIn } from "../table/holder.ts";
import { slotIn } from "../table/names.ts";

/** Options of `locker.list`. A lock must match all that are given. */
export interface ListOptions {
  /** Only keys and semaphores whose names begin with this text, after `keyPrefix`. Default: all. */
  readonly prefix?: string | undefined;
  /** Only holders with this owner, where `*` matches any text, as in `web-3:*`. Default: all. */
  readonly owner?: string | undefined;
}

export function hasOwner(holder: string, pattern: string): boolean {
  return matchesGlob(pattern, ownerIn(holder) ?? holder);
}

/** A permit goes by its semaphore's name. */
export function hasPrefix(key: string, prefix: string = ""): boolean {
  return (slotIn(key)?.key ?? key).startsWith(prefix);
}

function matchesGlob(pattern: string, text: string): boolean {
  const parts = pattern.split("*").map((part) => RegExp.escape(part));
  return new RegExp(`^${parts.join(".*")}$`, "s").test(text);
}
