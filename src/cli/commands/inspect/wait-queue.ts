/** Reads and formats the queue of one key for `inspect`. */
import type { Locker, LockerOptions } from "../../../index.ts";
import { span } from "../../flags.ts";
import { FleetReader } from "../../fleet/fleet-reader.ts";
import { plainWaiter, waitingIn, type WaitQueue } from "../../fleet/fleet-view.ts";
import { tableLines } from "../../output/layout.ts";
import { waiterName } from "../../output/lock-rows.ts";
import type { Terminal } from "../../output/terminal.ts";

const EMPTY: WaitQueue = { waiting: 0, waiters: [] };
/** Applies to the table only; --json lists more. */
const SHOWN_MAX = 10;

export async function queueOf(key: string, locker: Locker, options: LockerOptions): Promise<WaitQueue> {
  if (options.mode === "memory") return EMPTY;
  await using reader = await FleetReader.of(locker, options);
  await reader.opened();
  return waitingIn(await reader.readings(key, locker.shardOf(key)));
}

export function describedQueue({ waiting, waiters }: WaitQueue, { paint }: Terminal): string[] {
  if (waiting === 0) return [];
  const shown = waiters.slice(0, SHOWN_MAX);
  const rows = shown.map((each) => [waiterName(each), span(each.waitedMs)]);
  const more = waiting - shown.length;
  const [head = "", ...lines] = tableLines([{ title: "waits" }, { title: "for" }], rows, Infinity, "  ");
  return [paint.dim(head), ...lines, ...(more > 0 ? [paint.dim(`  and ${more} more`)] : [])];
}

export function plainQueue({ waiting, waiters }: WaitQueue): object {
  return { waiting, waiters: waiters.map(plainWaiter) };
}
