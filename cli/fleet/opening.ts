/** Waits for a command's first connections. A locker's own calls wait only briefly for the nodes beyond a quorum, and can miss a distant one. */
import { setTimeout as sleep } from "node:timers/promises";

import { termsOf } from "../../src/for-cli.ts";
import type { Locker, LockerOptions } from "../../src/index.ts";

const POLL_MS = 10;

/** Resolves once each node of a quorum has connected or failed. In the other modes, a call waits for its only node. */
export async function untilContacted(locker: Locker, options: LockerOptions): Promise<void> {
  if (options.mode !== "quorum") return;
  const polls = termsOf(options).openingMs / POLL_MS;
  const isConnecting = () => locker.nodes().some(({ state }) => state === "connecting");
  // Counts polls, so that a pause of this process is not held against a server.
  for (let poll = 0; poll < polls && isConnecting(); poll++) await sleep(POLL_MS);
}

/** Waits for the nodes that are still connecting only if the answer is unknown without them, so that a hung minority delays nothing else. */
export async function inspectWithLateNodes<T>(
  locker: Locker,
  options: LockerOptions,
  inspect: () => Promise<T>,
  isUnknown: (inspection: T) => boolean,
): Promise<T> {
  const first = await inspect();
  if (options.mode !== "quorum" || !isUnknown(first)) return first;
  await untilContacted(locker, options);
  return inspect();
}
