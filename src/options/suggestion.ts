/** Suggests the known name closest to a misspelt one. */
import { messageOf } from "../support/text.ts";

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
      editDistance(wanted, normalize(each)) - (isPrefixOfEither(wanted, normalize(each)) ? 0.5 : 0);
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

/** The first sentence of a `parseArgs` error, with a suggestion. An unknown flag may include its value, as in `"--nodes URL"`. */
export function flagFault(error: unknown, flags: object): string {
  const message = messageOf(error);
  const [, wrong] = /^Unknown option '(.*?)'(?:\. To specify a positional.*)?$/s.exec(message) ?? [];
  if (wrong === undefined) return message.split(". ")[0] ?? "";
  const known = Object.keys(flags).map((name) => `--${name}`);
  const [flag = ""] = /^[\w-]*/.exec(wrong) ?? [];
  const hint = flag.startsWith("--") ? didYouMean(flag, known) : "";
  return `Unknown option '${flag}${flag === wrong ? "" : "***"}'${hint}`;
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

/** The restricted Damerau–Levenshtein distance. */
function editDistance(a: string, b: string): number {
  const rows = [Array.from({ length: b.length + 1 }, (_, index) => index)];
  const at = (i: number, j: number): number => rows[i]?.[j] ?? Infinity;
  for (let i = 1; i <= a.length; i++) {
    const row = (rows[i] = [i]);
    for (let j = 1; j <= b.length; j++) {
      const replaced = at(i - 1, j - 1) + (a[i - 1] === b[j - 1] ? 0 : 1);
      const isSwap = a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      const swapped = isSwap ? at(i - 2, j - 2) + 1 : Infinity;
      row.push(Math.min(at(i - 1, j) + 1, at(i, j - 1) + 1, replaced, swapped));
    }
  }
  return at(a.length, b.length);
}
