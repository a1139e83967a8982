/** What `doctor` asks of a server besides a test lock: whether its locks share their database, and whether a waiter hears of a release. */
import { machine } from "../../locker/environment.ts";
import type { Settings } from "../../options/settings.ts";
import { Link } from "../../redis/link.ts";
import { type Trouble, troubleOf } from "../../redis/trouble.ts";
import type { RedisVoter } from "../../single/redis-voter.ts";
import { mayHoldOwnData, noticeChannel, TABLE } from "../../table/names.ts";
import { within } from "../time.ts";

/** COUNT of the one SCAN. More would find a few other keys among many locks, and take longer. */
const SAMPLE_KEYS = 1_000;
/** A notice takes half a round trip. The rest allows for a busy host. */
const NOTICE_MS = 1_000;

export interface KeySample {
  readonly size: number;
  /** How many are neither holdfast's data nor its locks. */
  readonly others: number;
}

/** Undefined if the user may not scan. It reads no other program's value. */
export async function sampleKeys({ link }: RedisVoter): Promise<KeySample | undefined> {
  try {
    const [, names] = (await link.call("SCAN", 0, "COUNT", SAMPLE_KEYS)) as [string, string[]];
    const unknown = names.filter(
      (name) =>
        !name.startsWith("holdfast:") &&
        !name.startsWith(`${link.keyPrefix}holdfast:`) &&
        !mayHoldOwnData(name),
    );
    const entries = unknown.length === 0 ? [] : ((await link.call("HMGET", TABLE, ...unknown)) as unknown[]);
    return { size: names.length, others: entries.filter((entry) => entry === null).length };
  } catch {
    return undefined;
  }
}

/** Undefined if a message on a waiter's channel arrives. A subscriber can send nothing else, so it has a connection of its own. */
export async function noticeTrouble(
  { link }: RedisVoter,
  { connectTimeoutMs }: Settings,
): Promise<Trouble | undefined> {
  const subscriber = new Link(machine.servers(), link.input, { ...link.times, isExclusive: true });
  const [channel, heard] = [noticeChannel(machine.entropy.unique()), Promise.withResolvers<true>()];
  const listen = async (): Promise<true> => {
    await new Promise((up) => subscriber.open({ up, down: up }));
    await subscriber.server?.connection.subscribe(channel, () => heard.resolve(true));
    await link.call("PUBLISH", channel, "");
    return heard.promise;
  };
  try {
    const isHeard = await within(connectTimeoutMs + NOTICE_MS, listen());
    return isHeard ? undefined : { cause: "other", detail: `no notification within ${NOTICE_MS} ms` };
  } catch (error) {
    return troubleOf(error);
  } finally {
    await subscriber.close();
  }
}
