/** Compares one program's observations on two builds, promise by promise. */

/** Observations by promise, as plain values. */
export type Said = Readonly<Record<string, unknown>>;

/** An intended difference. */
export interface Reviewed {
  readonly promise: string;
  /** Must appear verbatim in the changelog. */
  readonly reason: string;
}

/** Lists missing and changed values. Additions break nothing, and are ignored. */
export function differences(released: Said, today: Said): string[] {
  const [before, now] = [flat(released), flat(today)];
  return [...before].flatMap(([promise, value]) => {
    const hasGrown = value === "{}" && [...now.keys()].some((path) => path.startsWith(`${promise}.`));
    if (hasGrown) return [];
    if (!now.has(promise)) return [`${promise} is gone: it was ${value}`];
    return now.get(promise) === value ? [] : [`${promise} was ${value}, and is ${now.get(promise)}`];
  });
}

/** Every value by its path. */
function flat(value: unknown, path = "", found = new Map<string, string>()): ReadonlyMap<string, string> {
  const isNested = typeof value === "object" && value !== null && Object.keys(value).length > 0;
  if (!isNested) return found.set(path, textOf(value));
  for (const [name, part] of Object.entries(value)) flat(part, path === "" ? name : `${path}.${name}`, found);
  return found;
}

function textOf(value: unknown): string {
  if (typeof value === "object" && value !== null) return Array.isArray(value) ? "[]" : "{}";
  return typeof value === "string" ? JSON.stringify(value) : String(value);
}

/** Removes run-to-run noise: a number becomes its sign, and a text loses the digits of fences and pids. */
export function plain(value: unknown): unknown {
  if (typeof value === "number") return value > 0 ? "above 0" : value;
  if (typeof value === "string") return value.replace(/#\d.*/, "#…");
  if (value instanceof Error) return `a ${value.name}`;
  if (typeof value !== "object" || value === null) return value;
  if (Array.isArray(value)) return value.map(plain);
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, plain(part)]));
}
