/** Suggests the known name closest to a misspelt one. */
import leven from "leven";

/** Shorter parts match too many names. */
const PART_MIN = 3;
/** Longer than any known name. The distance takes time and memory in proportion to the length. */
const LENGTH_MAX = 200;

export function nearest(name: string, known: Iterable<string>): string | undefined {
  if (name.length > LENGTH_MAX) return undefined;
  const wanted = normalize(name);
  let best: { readonly name: string; readonly distance: number } | undefined;
  for (const each of known) {
    // A prefix match breaks ties: NODE suggests NODES, not MODE.
    const distance =
      typosBetween(wanted, normalize(each)) - (isPrefixOfEither(wanted, normalize(each)) ? 0.5 : 0);
    if (distance <= Math.max(1, Math.floor(wanted.length / 3)) && !(best && best.distance <= distance))
      best = { name: each, distance };
  }
  if (best !== undefined) return best.name;
  const names = [...known];
  const ends = names.filter((each) => wanted.length >= PART_MIN && normalize(each).endsWith(wanted));
  return (
    names.find((each) => isPrefixOfEither(wanted, normalize(each))) ??
    (ends.length === 1 ? ends[0] : undefined)
  );
}

export function didYouMean(name: string, known: Iterable<string>): string {
  const found = nearest(name, known);
  return found === undefined ? "" : `; did you mean ${found}?`;
}

/** Drops case, separators and unit. */
function normalize(name: string): string {
  return name
    .toLowerCase()
    .replaceAll(/[^a-z0-9]/g, "")
    .replace(/(ms|millis|milliseconds)$/, "");
}

function isPrefixOfEither(one: string, other: string): boolean {
  const isLongEnough = Math.min(one.length, other.length) >= PART_MIN;
  return isLongEnough && (one.startsWith(other) || other.startsWith(one));
}

/** Swapped letters count as one typo. */
function typosBetween(one: string, other: string): number {
  const letters = (name: string): string => name.split("").sort().join("");
  return one !== other && letters(one) === letters(other) ? 1 : leven(one, other);
}
