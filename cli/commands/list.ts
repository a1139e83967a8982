/** `holdfast list`: every lock on the fleet. */
import { counted, type FleetView, printableJson, scanFleet, shown } from "../../src/for-cli.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, requireNodes } from "../flags.ts";
import { fleetToJson, type Order, ORDERS, sortLocks } from "../fleet/fleet-view.ts";
import { printable, tableLines, truncate } from "../output/layout.ts";
import {
  groupBySemaphore,
  lockCells,
  lockColumns,
  lockRemarks,
  permitCells,
  permitRemarks,
  scanWarnings,
} from "../output/lock-rows.ts";
import type { Terminal } from "../output/terminal.ts";

const HELP = `usage: holdfast list [--prefix TEXT] [--owner NAME] [--sort age] [--json]
                     [--nodes ...]

Shows every lock on your nodes: owner, age, rest of the ttl, fence, number of
waiting clients, and nodes that disagree. Changes nothing. Scans the nodes in
small steps, which do not block other clients.

  --prefix TEXT   only keys that begin with TEXT
  --owner NAME    only locks of this owner; * matches any text ('web-3:*')
  --sort ORDER    ${ORDERS.join(", ")} (default age: the oldest first)
  --json          one JSON object with all details

Locks of other Redlock libraries look like any other data, and are not listed:
use holdfast inspect KEY.

exit codes: 0 the list is complete; ${EXIT.unreachable} too few nodes answered, and locks may be
missing; 2 wrong arguments`;

export const FILTER_FLAGS = { prefix: { type: "string" }, owner: { type: "string" } } as const;

export const listCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      ...FILTER_FLAGS,
      sort: { type: "string", default: "age" },
    });
    if (positionals.length > 0)
      throw new UsageError(`unexpected ${shown(positionals[0])}; one key is for inspect`);
    const order = parseOrder(values.sort);
    const options = requireNodes(lockerOptions(values));
    const view = await scanFleet(options, values);
    if (values.json) out.line(printableJson(fleetToJson({ ...view, locks: sortLocks(view.locks, order) })));
    else print(view, order, out);
    return view.isComplete ? EXIT.ok : EXIT.unreachable;
  },
};

function parseOrder(text: string): Order {
  const order = ORDERS.find((each) => each === text);
  if (order === undefined)
    throw new UsageError(`--sort must be one of ${ORDERS.join(", ")}, got ${shown(text)}`);
  return order;
}

function print(view: FleetView, order: Order, out: Terminal): void {
  const { paint } = out;
  for (const line of lockTable(view, order, out)) out.line(line);
  const { length } = view.locks;
  const shards = new Set(view.nodes.map(({ shard }) => shard)).size;
  const all = view.nodes.length;
  const scanned = view.nodes.filter(({ isScanned }) => isScanned).length;
  const nodes = view.isComplete ? counted(all, "node") : `the ${scanned} of ${all} nodes that were scanned`;
  const where = `${nodes}${shards > 1 ? ` of ${shards} shards` : ""}`;
  const summary = `${length === 0 ? "no locks" : counted(length, "lock")} on ${where}`;
  out.line(
    paint.dim(scanned === 0 && length === 0 ? "the locks are unknown: no node could be scanned" : summary),
  );
  const warnings = scanWarnings(view);
  for (const line of warnings) out.error(view.isComplete ? line : paint.bad(line));
  for (const failover of view.failovers)
    out.error(`Locks that only the old primary had are not listed: ${printable(failover)}.`);
}

/** Truncates to the width of the terminal, if there is one. */
export function lockTable({ locks }: Pick<FleetView, "locks">, order: Order, out: Terminal): string[] {
  if (locks.length === 0) return [];
  const { paint, columns: width } = out;
  const shown = groupBySemaphore(sortLocks(locks, order)).map((group) => {
    const [lock] = group;
    const isLock = lock !== undefined && lock.permit === undefined;
    return isLock
      ? { cells: lockCells(lock), remarks: lockRemarks(lock) }
      : { cells: permitCells(group), remarks: permitRemarks(group) };
  });
  const cells = shown.map((row) => row.cells);
  const [head = "", ...rows] = tableLines(lockColumns(paint), cells, width);
  return [
    paint.dim(head),
    ...shown.flatMap(({ remarks }, index) => [
      rows[index] ?? "",
      ...remarks.map(({ text, isBad }) => {
        const line = truncate(`  ${text}`, width);
        return isBad ? paint.bad(line) : paint.dim(line);
      }),
    ]),
  ];
}
