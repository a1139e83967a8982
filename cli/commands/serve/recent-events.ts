/** What changed from one poll of `serve` to the next, so that the page still shows an incident after it has passed. */
import type { FleetView, LockView, NodeView } from "../../fleet/fleet-view.ts";
import { fleetVerdict } from "../../fleet/verdict.ts";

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

  add(view: FleetView): void {
    const last = this.#last;
    const time = new Date(view.atMs).toISOString();
    const joined = (changes: readonly Change[], earlier: readonly RecentEvent[]) =>
      [...changes.map((change) => ({ time, ...change })), ...earlier].slice(0, EVENTS_MAX);
    this.lists = {
      nodes: joined([...verdictChanges(last, view), ...nodeChanges(last, view)], this.lists.nodes),
      locks: joined(endedLocks(last, view), this.lists.locks),
    };
    this.#last = view;
  }
}

/** Texts are not compared: that of a quarantine counts down. */
function verdictChanges(last: FleetView | undefined, view: FleetView): Change[] {
  const was = last && fleetVerdict(last.nodes);
  const { canLock, level, text } = fleetVerdict(view.nodes);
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

/** A lock also drops out of sight when its nodes stop answering, so the text claims no release. */
function endedLocks(last: FleetView | undefined, view: FleetView): Change[] {
  const idOf = ({ shard, key, holder }: LockView) => JSON.stringify([shard, key, holder]);
  const isHeld = ({ state }: LockView) => state === "held";
  const held = new Set(view.locks.filter(isHeld).map(idOf));
  return (last?.locks ?? [])
    .filter((lock) => isHeld(lock) && !held.has(idOf(lock)))
    .map(({ shard, key, holder, owner = holder, note, fence }) => ({
      level: "good",
      text: `${inShard(shard, key)} was held by ${owner}${note ? ` (${note})` : ""}${fence ? `, fence ${fence}` : ""}`,
    }));
}

function inShard(shard: string, name: string): string {
  return shard === "" ? name : `${shard}/${name}`;
}
