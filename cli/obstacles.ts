/** Tells a wait for the holder from one that no release can end, which would otherwise look the same for hours. */
import { setTimeout as sleep } from "node:timers/promises";

import type { FleetNodeState, Inspection, Locker } from "../src/index.ts";
import { printable, printableKey } from "./output/layout.ts";

interface Watch {
  readonly locker: Locker;
  readonly keys: readonly string[];
  /** Reports only an obstacle that lasts, and no quarantine, which ends by itself. */
  readonly isQuiet: boolean;
}

interface Obstacle {
  /** Unlike `text`, it stays the same while times run down. */
  readonly id: string;
  readonly text: string;
  readonly isQuarantine: boolean;
}

/** Time for the first connections. */
const FIRST_LOOK_MS = 2_000;
/** Each look costs a request to each node. */
const LOOK_EVERY_MS = 5_000;
/** The default wait. A shorter time would let --quiet report an ordinary failover. */
const LASTING_MS = 10_000;

/** Writes a line for each new obstacle, and one when it is gone, until the returned function is called. */
export function watchObstacles(watch: Watch, write: (line: string) => void): () => void {
  const stop = new AbortController();
  void report(watch, write, stop.signal);
  return () => stop.abort();
}

async function report(
  { locker, keys, isQuiet }: Watch,
  write: (line: string) => void,
  signal: AbortSignal,
): Promise<void> {
  let reported: string | undefined;
  let blockedSince: number | undefined;
  for (let pauseMs = FIRST_LOOK_MS; ; pauseMs = LOOK_EVERY_MS) {
    const inspections = await sleep(pauseMs, undefined, { signal })
      .then(() => Promise.all(keys.map((key) => locker.inspect(key))))
      .catch(() => undefined);
    // An error that fails an inspection also fails the wait, which reports it.
    if (inspections === undefined || signal.aborted) return;
    const obstacle = inspections
      .map(obstacleIn)
      .find((each) => each !== undefined && !(isQuiet && each.isQuarantine));
    blockedSince = obstacle && (blockedSince ?? performance.now());
    const isTooEarly = isQuiet && blockedSince !== undefined && performance.now() - blockedSince < LASTING_MS;
    if (isTooEarly || obstacle?.id === reported) continue;
    reported = obstacle?.id;
    write(lineOn(keys, obstacle));
  }
}

function lineOn(keys: readonly string[], obstacle: Obstacle | undefined): string {
  const what = obstacle ? `cannot be locked: ${obstacle.text}` : "can be locked again";
  return `holdfast: ${keys.map(printableKey).join(", ")} ${what}`;
}

function obstacleIn({ nodes, state, holder = "", remainingMs }: Inspection): Obstacle | undefined {
  const count = (wanted: FleetNodeState["state"]) => nodes.filter((node) => node.state === wanted).length;
  const lacking = Math.floor(nodes.length / 2) + 1 - count("admitted");
  if (lacking > 0) {
    const id = nodes.map((node) => node.state).join();
    return { id, text: describeNonVoters(nodes) ?? "", isQuarantine: count("quarantined") >= lacking };
  }
  if (state !== "held" || remainingMs < Infinity) return undefined;
  const text = `held by ${printable(holder)} without a ttl, so it never expires`;
  return { id: text, text, isQuarantine: false };
}

/** Names the nodes that cannot vote, with reasons; undefined if all can. */
export function describeNonVoters(states: readonly FleetNodeState[]): string | undefined {
  const nonVoters = states.filter(({ state }) => state !== "admitted");
  if (nonVoters.length === 0) return undefined;
  const voters = states.length - nonVoters.length;
  const why = nonVoters.map(({ node, state, detail }) => {
    const reason = state === "quarantined" ? `in quarantine, ${detail}` : detail;
    return printable(`${node} ${reason}`);
  });
  return `${voters} of ${states.length} nodes may vote; ${why.join("; ")}`;
}
