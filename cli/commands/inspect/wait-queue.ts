/** Formats the queue of one key for `inspect`. */
import { formatDuration, type Waiter } from "../../../src/for-cli.ts";
import { tableLines } from "../../output/layout.ts";
import { waiterName } from "../../output/lock-rows.ts";
import type { Terminal } from "../../output/terminal.ts";

/** Applies to the table only; --json lists more. */
const SHOWN_MAX = 10;

export function renderQueue(waiters: readonly Waiter[], { paint }: Terminal): string[] {
  if (waiters.length === 0) return [];
  const shown = waiters.slice(0, SHOWN_MAX);
  const rows = shown.map((each) => [waiterName(each), formatDuration(each.waitedMs)]);
  const more = waiters.length - shown.length;
  const [head = "", ...lines] = tableLines([{ title: "waits" }, { title: "for" }], rows, Infinity, "  ");
  return [paint.dim(head), ...lines, ...(more > 0 ? [paint.dim(`  and ${more} more`)] : [])];
}
