/** Reads all of a server's locks in small steps, with commands that a read-only user may run. */
import type { Clock } from "../clock/clock.ts";
import type { Link } from "../redis/link.ts";
import type { Reader } from "../redis/reader.ts";
import { withRemedy } from "../redis/remedies.ts";
import { troubleOf } from "../redis/trouble.ts";
import { FIELDS, noticeChannel, TEST_LOCK_PREFIX } from "../table/names.ts";
import { keysIn } from "../table/snapshot.ts";
import { readPage, readTime } from "./reading.ts";
import type { Fault, Scan } from "./voter.ts";

/** More would delay the locks that share the connection. */
const FIELDS_PER_PAGE = 1_000;

/** A cluster's primary has thousands of tables, and most are nearly empty. */
const TABLES_AT_ONCE = 256;

export async function scanTables(
  link: Link,
  tables: readonly string[],
  prefix: string,
  clock: Clock,
  reader: Reader = link,
): Promise<Scan | Fault> {
  try {
    // Read first, so that a lock which is extended during the scan doesn't seem to have ended.
    const { nowUs } = await readTime(link, clock);
    const fields = new Map<string, string>();
    let mark = 0;
    const scan = async (table: string): Promise<void> => {
      let cursor = "0";
      do {
        const [next, page] = await readPage(reader, cursor, FIELDS_PER_PAGE, table);
        for (let at = 0; at < page.length; at += 2) fields.set(page[at] ?? "", page[at + 1] ?? "");
        mark = Math.max(mark, Number(fields.get(FIELDS.mark) ?? 0));
        cursor = next;
      } while (cursor !== "0");
    };
    for (let from = 0; from < tables.length; from += TABLES_AT_ONCE)
      await Promise.all(tables.slice(from, from + TABLES_AT_ONCE).map(scan));
    const isWanted = (key: string) =>
      key.startsWith(link.keyPrefix + prefix) && !key.includes(TEST_LOCK_PREFIX);
    const keys = keysIn(fields, nowUs).flatMap(([key, found]) =>
      isWanted(key) ? [[key.slice(link.keyPrefix.length), found] as const] : [],
    );
    return {
      mark,
      keys: new Map(keys),
      listeners: await listenersOn(link),
    };
  } catch (error) {
    const trouble = troubleOf(error);
    return {
      reason: link.isReady ? "error" : "unreachable",
      cause: trouble.cause,
      detail: withRemedy(trouble),
    };
  }
}

/** The waiters that still listen; undefined if the server hides them. */
export async function listenersOn(link: Link): Promise<ReadonlySet<string> | undefined> {
  const channels = await link.call("PUBSUB", "CHANNELS", noticeChannel("*")).catch(() => undefined);
  return Array.isArray(channels)
    ? new Set(channels.map((each) => String(each).slice(noticeChannel("").length)))
    : undefined;
}
