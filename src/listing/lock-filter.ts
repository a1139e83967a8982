/** Selects locks by key and owner, for `locker.list` and for `--prefix` and `--owner`. */
import { ownerIn } from "../node/holder-parts.ts";
import { slotIn } from "../node/slot-names.ts";
import type { LockView } from "./lock-view.ts";

/** Options of `locker.list`. A lock must match all that are given. */
export interface ListOptions {
  /** Only keys and semaphores whose names begin with this text, after `keyPrefix`. Default: all. */
  readonly prefix?: string | undefined;
  /** Only holders with this owner, where `*` matches any text, as in `web-3:*`. Default: all. */
  readonly owner?: string | undefined;
}

export function matchesFilter(lock: LockView, { prefix, owner }: ListOptions): boolean {
  if (!hasPrefix(lock.key, prefix)) return false;
  if (owner === undefined || matchesGlob(owner, lock.owner ?? lock.holder)) return true;
  return readersOwnedBy(lock, owner).length > 0;
}

/** A permit goes by its semaphore's name. */
export function hasPrefix(key: string, prefix: string = ""): boolean {
  return (slotIn(key)?.key ?? key).startsWith(prefix);
}

export function readersOwnedBy({ readers }: Pick<LockView, "readers">, owner: string): readonly string[] {
  return readers.filter((reader) => matchesGlob(owner, ownerIn(reader) ?? reader));
}

function matchesGlob(pattern: string, text: string): boolean {
  const parts = pattern.split("*").map((part) => RegExp.escape(part));
  return new RegExp(`^${parts.join(".*")}$`, "s").test(text);
}
