/** What changed from one poll of `serve` to the next, so that the page still shows an incident after it has passed. */
import { type FleetView, type NodeView, type SeenLock } from "../../../src/for-cli.ts";
import { holderName } from "../../output/lock-rows.ts";

export interface RecentEvent {
  /** Of the poll that noticed it, as ISO 8601. */
  readonly time: string;
  readonly level: "good" | "warning" | "bad";
  readonly text: string;
}

/** Upper bound of each list. Locks have their own, or a busy fleet would push an outage out within seconds. */
const EVENTS_MAX = 100;

type Change = Omit<RecentEvent, "time">;

export class RecentEvents {
  /** Newest first. */
  lists: Readonly<Record<"nodes" | "locks", readonly RecentEvent[]>> = { nodes: [], locks: [] };
  #last: FleetView | undefined;
  /** Those that a quorum has named, and that are not known to have ended. */
  #holdings = new Map<string, Holding>();

  add(view: FleetView): void {
    const last = this.#last;
    const time = new Date(view.atMs).toISOString();
    const joined = (changes: readonly Change[], earlier: readonly RecentEvent[]) =>
      [...changes.map((change) => ({ time, ...change })), ...earlier].slice(0, EVENTS_MAX);
    this.lists = {
      nodes: joined([...verdictChanges(last, view), ...nodeChanges(last, view)], this.lists.nodes),
      locks: joined(this.#takeEnded(view).map(describeEnd), this.lists.locks),
    };
    this.#last = view;
  }

  /** A holder is a former one only once the nodes show it: while its key's state is unknown, it may still be at work. */
  #takeEnded({ locks }: FleetView): Holding[] {
    const unknown = new Set(locks.filter(({ state }) => state === "unknown").map(({ key }) => key));
    const earlier = [...this.#holdings.values()];
    const going = [
      ...earlier.filter(({ key }) => unknown.has(key)),
      ...locks.filter(({ state }) => state === "held").flatMap(holdingsIn),
    ];
    this.#holdings = new Map(going.map((each) => [idOf(each), each]));
    return earlier.filter((each) => !this.#holdings.has(idOf(each)));
  }
}

/** Texts are not compared: that of a quarantine counts down. */
function verdictChanges(last: FleetView | undefined, view: FleetView): Change[] {
  const was = last?.verdict;
  const { canLock, level, text } = view.verdict;
  return was?.canLock === canLock && was.level === level ? [] : [{ level, text }];
}

function nodeChanges(last: FleetView | undefined, view: FleetView): Change[] {
  return view.nodes.flatMap((node): Change[] => {
    const was = last?.nodes.find((each) => each.shard === node.shard && each.node === node.node);
    const isNews = was === undefined ? !isHealthy(node) : standingOf(was) !== standingOf(node);
    if (!isNews) return [];
    const text = `${inShard(node.shard, node.node)} ${standingOf(node)}`;
    if (isHealthy(node)) return [{ level: "good", text }];
    return [{ level: node.answered ? "warning" : "bad", text: `${text}: ${node.trouble ?? node.detail}` }];
  });
}

function isHealthy({ answered, votes = false }: NodeView): boolean {
  return answered && votes;
}

/** It includes the address, which changes in a failover. */
function standingOf({ node, address = node, answered, votes, state }: NodeView): string {
  if (!answered) return "does not answer";
  return `${address === node ? "" : `at ${address} `}${votes === true ? "votes" : `does not vote (${state})`}`;
}

interface Holding {
  readonly shard: string;
  readonly key: string;
  readonly holder: string;
  readonly fence: number | undefined;
}

/** Without the shard, whose name changes when a cluster fails over. */
function idOf({ key, holder }: Holding): string {
  return JSON.stringify([key, holder]);
}

function holdingsIn({ shard, key, holder, fence, readers, readerFences }: SeenLock): Holding[] {
  if (readers.length === 0) return [{ shard, key, holder, fence }];
  return readers.map((reader) => ({ shard, key, holder: reader, fence: readerFences?.get(reader) }));
}

function describeEnd({ shard, key, holder, fence }: Holding): Change {
  return {
    level: "good",
    text: `${inShard(shard, key)} was held by ${holderName(holder)}${fence ? `, fence ${fence}` : ""}`,
  };
}

function inShard(shard: string, name: string): string {
  return shard === "" ? name : `${shard}/${name}`;
}
