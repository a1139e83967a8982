/** Adds the locks of 0.8.0 to a scan of the table. */
import type { Fault, Scan, Voter } from "../single/voter.ts";
import { OWN_PREFIX, TEST_LOCK_PREFIX } from "../table/names.ts";
import { Bridge } from "./bridge.ts";
import { keyWithRecord, RECORD_SUFFIX } from "./stored.ts";

/** `voter.scan`, and while 0.8.0 uses the server, a scan of its records. A user that may not run `SCAN` gets only the first. */
export async function scanWithOldLocks(voter: Voter, prefix: string): Promise<Scan | Fault> {
  const scan = await voter.scan(prefix);
  const link = "link" in voter ? voter.link : undefined;
  if (scan.reason !== undefined || !(link instanceof Bridge) || !link.isInUse) return scan;
  const keys = new Map(scan.keys);
  const read = async (key: string): Promise<void> => {
    const found = await voter.read([key]);
    const [snapshot] = found.reason === undefined ? found.keys : [];
    if (snapshot !== undefined && snapshot.entries.length > 0) keys.set(key, snapshot);
  };
  await eachPage(link, link.keyPrefix + prefix, (page) =>
    Promise.all(page.map((key) => read(key.slice(link.keyPrefix.length)))),
  ).catch(() => {});
  return { ...scan, keys };
}

/** Of the keys that have a record and a value. */
async function eachPage(
  link: Bridge,
  prefix: string,
  use: (keys: string[]) => Promise<unknown>,
): Promise<void> {
  const isWanted = (key: string | undefined): key is string =>
    key?.startsWith(prefix) === true && !key.includes(TEST_LOCK_PREFIX) && !key.includes(OWN_PREFIX);
  let cursor = "0";
  do {
    const reply = await link.call("SCAN", cursor, "MATCH", `*${RECORD_SUFFIX}`, "COUNT", 1_000);
    const [next, records] = reply as [unknown, string[]];
    const keys = records.map(keyWithRecord).filter(isWanted);
    const values = await Promise.all(keys.map((key) => link.call("GET", key).catch(() => null)));
    await use(keys.filter((_, at) => values[at] !== null));
    cursor = String(next);
  } while (cursor !== "0");
}
