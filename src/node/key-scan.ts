/** Recognizes the library's keys in the results of SCAN. */
import { BRACED_PREFIX, FENCE_SUFFIX, fenceKey, hasHashTag, QUEUE_SUFFIX, taggedKey } from "./key-names.ts";
import { mayHoldOwnData } from "./reserved-names.ts";

/** The prefix of the test locks of `serve` and `top`. */
export const TEST_LOCK_PREFIX = "holdfast:probe:";

/** The inverse of `fenceKey`. */
export function lockOfFence(name: string): string | undefined {
  if (!name.endsWith(FENCE_SUFFIX)) return undefined;
  const tagged = name.slice(0, -FENCE_SUFFIX.length);
  const candidates = [tagged.slice(1, -1), tagged.slice(BRACED_PREFIX.length), tagged];
  return candidates.find((key) => key !== "" && !mayHoldOwnData(key) && fenceKey(key) === name);
}

/** Also matches keys of other programs: filter with `isFenceKey`. */
export const FENCE_KEY_PATTERN: string = `*${FENCE_SUFFIX}`;

export function isFenceKey(name: string): boolean {
  const key = name.slice(0, -FENCE_SUFFIX.length);
  return name.endsWith(FENCE_SUFFIX) && (hasHashTag(key) || key.startsWith(BRACED_PREFIX));
}

export function queueKey(key: string): string {
  return taggedKey(key) + QUEUE_SUFFIX;
}
