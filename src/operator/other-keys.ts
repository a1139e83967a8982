/** Finds out whether the locks share their database, as with a cache. It looks at a sample, and reads no other program's value. */
import { fenceKey } from "../node/key-names.ts";
import { mayHoldOwnData } from "../node/reserved-names.ts";
import type { ServerLink } from "./server-link.ts";

/** COUNT of the one SCAN. More would find a few other keys among many locks, and take longer. */
const SAMPLE_KEYS = 1_000;

export interface KeySample {
  readonly size: number;
  /** How many are neither holdfast's data nor locks with a record. */
  readonly others: number;
}

/** Undefined if the user may not scan. */
export async function sampleKeys(link: ServerLink): Promise<KeySample | undefined> {
  try {
    await link.opened;
    const [, names] = (await link.call("SCAN", 0, "COUNT", SAMPLE_KEYS)) as [string, string[]];
    const isOwn = (name: string) =>
      name.slice(link.keyPrefix.length).startsWith("holdfast:") || mayHoldOwnData(name);
    // A user whose ACL hides a key from it has not locked that key.
    const recordOf = (name: string) =>
      link.call("MGET", fenceKey(name)).catch(() => [null]) as Promise<unknown[]>;
    const records = await Promise.all(names.filter((name) => !isOwn(name)).map(recordOf));
    return { size: names.length, others: records.filter(([record]) => record === null).length };
  } catch {
    return undefined;
  }
}
