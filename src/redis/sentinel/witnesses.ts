/**
 * What Sentinels reply, and when their replies confirm a primary (M4).
 * Kernel: one holder depends on this file.
 */
import { quorumOf } from "../../rules.ts";

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** As the Sentinels announce it, before `natMap`. */
export interface Primary extends Address {
  /** Sentinel's `config-epoch`. */
  readonly epoch: number;
}

/** One Sentinel's replies to one poll. */
export interface SentinelView {
  /** Undefined if the Sentinel hides its identity, its epoch or the size of its set. Its view then confirms nothing. */
  readonly id: string | undefined;
  readonly primary: Primary;
  /** The process that the Sentinel last found at that address, if it has looked. */
  readonly runId: string | undefined;
  /** How many Sentinels monitor the primary, this one and dead ones included. */
  readonly setSize: number;
}

/** From the replies to SENTINEL GET-MASTER-ADDR-BY-NAME and SENTINEL MASTER. Undefined if the Sentinel knows no such primary. */
export function viewIn(id: string | undefined, address: unknown, details: unknown): SentinelView | undefined {
  const [host, portText] = Array.isArray(address) ? (address as unknown[]) : [];
  if (typeof host !== "string") return undefined;
  const port = Number(portText);
  const fields = fieldsIn(details);
  const epoch = Number(fields.get("config-epoch"));
  const others = Number(fields.get("num-other-sentinels"));
  if (!Number.isSafeInteger(epoch) || !Number.isSafeInteger(others))
    return { id: undefined, primary: { host, port, epoch: 0 }, runId: undefined, setSize: 1 };
  // While a Sentinel leads a failover, it names the new primary, but its details still describe the old one.
  const isDescribed = fields.get("ip") === host && Number(fields.get("port")) === port;
  const runId = isDescribed ? fields.get("runid") : undefined;
  return { id, primary: { host, port, epoch }, runId, setSize: others + 1 };
}

/** Sentinel describes a server as a flat list of names and values. */
export function fieldsIn(reply: unknown): ReadonlyMap<string, string> {
  const list = Array.isArray(reply) ? reply.map(String) : [];
  const fields = new Map<string, string>();
  for (let index = 0; index < list.length; index += 2) fields.set(list[index] ?? "", list[index + 1] ?? "");
  return fields;
}

export function isSamePrimary(one: Primary, other: Primary | undefined): boolean {
  return one.host === other?.host && one.port === other.port && one.epoch === other.epoch;
}

/** Several addresses may lead to one Sentinel, which counts once. `listed` has the last view of each address, if any. */
export function countListed(listed: readonly (SentinelView | undefined)[]): number {
  return new Set(listed.map((view, index) => view?.id ?? index)).size;
}

/** One view for each Sentinel that shows its id. */
function distinctSentinels(views: readonly SentinelView[]): SentinelView[] {
  const byId = new Map(views.map((view) => [view.id, view]));
  byId.delete(undefined);
  return [...byId.values()];
}

/** Whether a Sentinel names this primary. One that spells its address differently does if it found the same process there. */
export function confirms(view: SentinelView, primary: Primary, runId: string): boolean {
  return (
    isSamePrimary(view.primary, primary) || (view.runId === runId && view.primary.epoch === primary.epoch)
  );
}

/** What a client knows about the size of the set, besides what the witnesses report. */
export interface SizeBounds {
  /** From `countListed`. A Sentinel that restarted with its first configuration names the first primary, and believes that it is alone. */
  readonly listed: number;
  /** The largest count of any Sentinel that is connected, or has replied lately. */
  readonly largest: number;
}

export interface Tally {
  readonly count: number;
  readonly setSize: number;
  readonly isMajority: boolean;
}

/**
 * Whether the witnesses, the Sentinels that name one primary, are a majority. Sentinels never forget a dead one, so after replacements the
 * oldest counts more than ever ran together. The size of the set is therefore the witnesses' upper median, which at least two of them do
 * not exceed. Two majorities still overlap if all running Sentinels know each other, except that one, just added or reset, may know nobody:
 *
 * Suppose that A and B are disjoint, and that the exception is in A. Two members of A see A as a majority, and one of them knows all of A
 * and B, so |A| > |B|. A member of B knows all of them but the exception, so |B| > |A| - 1. Both cannot hold.
 *
 * A single witness could be the exception, so its own count is not enough. Against one that nobody knows yet, only the user's list helps.
 */
export function tally(views: readonly SentinelView[], { listed, largest }: SizeBounds): Tally {
  const sizes = distinctSentinels(views)
    .map(({ setSize }) => setSize)
    .sort((a, b) => a - b);
  const count = sizes.length;
  const setSize = Math.max(listed, sizes[Math.floor(count / 2)] ?? 0, count < 2 ? largest : 0);
  return { count, setSize, isMajority: count >= quorumOf(setSize) };
}
