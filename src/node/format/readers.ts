/**
 * How a shared key is stored (J1 to J6).
 * Kernel: mutual exclusion and growing, unique fences (S1–S3) depend on this file, by which the scripts read its readers (spec/audit.md).
 */
import type { SharedKeys } from "../lock-node.ts";

/** The lock's value while readers hold it, which excludes all other clients (J1). No holder value has this form. */
export const READERS: string = "readers#shared";

export function isShared(shared: SharedKeys, key: string): boolean {
  return shared?.includes(key) === true;
}

export function isHeldBy(
  key: { readonly holder: string | undefined; readonly readers?: readonly { readonly holder: string }[] },
  holder: string,
): boolean {
  return key.holder === holder || key.readers?.some((reader) => reader.holder === holder) === true;
}

/** Beyond this number of released readers, the older half is replaced by a higher bound (J4). */
export const RELEASED_MAX = 1_000;
/** Once `bound` is 20 s old, it is raised to 10 s ago, and the tombstones of readers below it are dropped (J4). */
export const RELEASED_KEPT_US = 10_000_000;
