/** What `doctor` asks of a server besides a test lock. */
import { stuckSlots } from "../../cluster/open-slots.ts";
import { slotOf } from "../../cluster/slots.ts";
import { machine } from "../../locker/environment.ts";
import type { Settings } from "../../options/settings.ts";
import { isWatchedBySentinels } from "../../redis/address/route.ts";
import { Link } from "../../redis/link.ts";
import type { SentinelReport } from "../../redis/sentinel/report.ts";
import { type Trouble, troubleOf } from "../../redis/trouble.ts";
import type { Info } from "../../single/reading.ts";
import type { RedisVoter } from "../../single/redis-voter.ts";
import { FIELDS, mayHoldOwnData, noticeChannel } from "../../table/names.ts";
import type { Member } from "../onlooker.ts";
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

/** How far a server's clock is ahead of this one, and how well that is known. */
export interface ClockReading {
  readonly offsetMs: number;
  readonly uncertaintyMs: number;
}

/** The commands that a test lock doesn't need, as an ACL names them. */
export type Permission = "hget" | "hlen" | "hscan" | "client|info" | "pubsub|channels";

export interface Visited extends Member {
  /** Undefined if it could not be read. */
  readonly info: Info | undefined;
  readonly clock: ClockReading;
  /** Undefined unless Sentinels name the server. */
  readonly sentinels: SentinelReport | undefined;
  /** Whether Sentinels watch a server that the options name by its address. */
  readonly isWatched?: boolean;
  readonly keySample?: KeySample | undefined;
  readonly denied?: readonly Permission[];
  /** The hash slots that it has left half moved (M8). */
  readonly stuckSlots?: readonly number[];
  /** Absent if it has granted no lock, or notices are off. */
  readonly notice?: { readonly trouble: Trouble | undefined } | undefined;
}

export async function visit({ voter, health }: Member, settings: Settings): Promise<Visited> {
  const [{ link }, { low, high }] = [voter, voter.clock];
  const clock = { offsetMs: (low + high) / 2_000, uncertaintyMs: (high - low) / 2_000 };
  const isReached = link.isReady && !["unreachable", "connecting"].includes(health.state);
  const seen = { voter, health, clock, info: isReached ? voter.info : undefined };
  const sentinels = await link.sentinels?.report();
  if (seen.info === undefined) return { ...seen, sentinels };
  const isCluster = settings.mode === "cluster";
  const isByAddress = !isCluster && sentinels === undefined;
  const [trouble, keySample, denied, isWatched, stuck] = await Promise.all([
    settings.notify && health.state === "admitted" && noticeTrouble(voter, settings),
    sampleKeys(voter, isCluster),
    deniedOn(voter, isByAddress && settings.isGuarded),
    isByAddress && isWatchedBySentinels(link),
    isCluster ? stuckSlots(() => link.call("CLUSTER", "NODES"), machine.servers().clock(), -Infinity) : [],
  ]);
  const notice = trouble === false ? undefined : { trouble };
  return { ...seen, sentinels, notice, keySample, denied, isWatched, stuckSlots: stuck };
}

async function deniedOn(voter: RedisVoter, probesAddress: boolean): Promise<Permission[]> {
  const table = voter.tableOf(undefined);
  const commands: [Permission, string, ...string[]][] = [
    ["hget", "HGET", table, FIELDS.mark],
    ["hlen", "HLEN", table],
    ["hscan", "HSCAN", table, "0", "COUNT", "1"],
    ["pubsub|channels", "PUBSUB", "CHANNELS", noticeChannel("")],
  ];
  if (probesAddress) commands.push(["client|info", "CLIENT", "INFO"]);
  const denials = commands.map(([permission, ...words]) =>
    voter.link.call(...words).then(
      () => [],
      (error: unknown) => (troubleOf(error).cause === "no-permission" ? [permission] : []),
    ),
  );
  return (await Promise.all(denials)).flat();
}

/** Undefined if the user may not scan. It reads no other program's value. */
async function sampleKeys(voter: RedisVoter, isCluster: boolean): Promise<KeySample | undefined> {
  const { link } = voter;
  try {
    const [, names] = (await link.call("SCAN", 0, "COUNT", SAMPLE_KEYS)) as [string, string[]];
    const unknown = names.filter(
      (name) =>
        !name.startsWith("holdfast:") &&
        !name.startsWith(`${link.keyPrefix}holdfast:`) &&
        !mayHoldOwnData(name),
    );
    const byTable = Map.groupBy(unknown, (name) => voter.tableOf(isCluster ? slotOf(name) : undefined));
    const replies = [...byTable].map(([table, fields]) => link.call("HMGET", table, ...fields));
    const entries = (await Promise.all(replies)).flat();
    return { size: names.length, others: entries.filter((entry) => entry === null).length };
  } catch {
    return undefined;
  }
}

/** Undefined if a message on a waiter's channel arrives. A subscriber can send nothing else, so it has a connection of its own. */
async function noticeTrouble(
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
