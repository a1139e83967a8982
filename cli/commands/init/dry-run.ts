/** `holdfast init --dry-run`: shows what init would do and which locks it would endanger. Read-only. */
import { type InitPlan, type InitTerms, planInit, printableJson } from "../../../src/for-cli.ts";
import type { LockerOptions } from "../../../src/index.ts";
import { EXIT } from "../../exit.ts";
import { fleetToJson } from "../../fleet/fleet-view.ts";
import { printable, tableLines } from "../../output/layout.ts";
import { scanWarnings } from "../../output/lock-rows.ts";
import type { Terminal } from "../../output/terminal.ts";
import { lockTable } from "../list.ts";

export const FAILOVER_WARNING: string =
  "Do not run init now, unless all clients have been stopped for a whole quarantine: a client may still hold a lock that " +
  "only the old primary had, and a second one could acquire it.";

export async function dryRun(
  options: LockerOptions,
  terms: InitTerms,
  isJson: boolean,
  out: Terminal,
): Promise<number> {
  const plan = await planInit(options, terms);
  const { view, missing, failovers, declined } = plan;
  if (isJson) out.line(printableJson({ dryRun: true, missing, failovers, declined, ...fleetToJson(view) }));
  else print(plan, out);
  if (!view.isComplete) return EXIT.unreachable;
  return plan.isClear ? EXIT.ok : EXIT.failed;
}

function print({ view, missing, failovers, declined, effects }: InitPlan, out: Terminal): void {
  const { paint } = out;
  const columns = [{ title: "node" }, { title: "state now" }, { title: "init would" }];
  const rows = view.nodes.map(({ node, state }, index) => [node, state, effects[index] ?? ""].map(printable));
  const [head = "", ...lines] = tableLines(columns, rows);
  out.line([paint.dim(head), ...lines, ""].join("\n"));
  for (const line of lockTable(view, "age", out)) out.line(line);
  const { length } = view.locks;
  out.line(
    length === 0
      ? "No lock is visible. Locks that a node lost, or of a client that cannot reach the nodes, are not visible either."
      : paint.bad(
          `${length === 1 ? "This lock is" : `These ${length} locks are`} on the nodes: after init --force, a second client could acquire ${length === 1 ? "it" : "each"} while it is held.`,
        ),
  );
  if (declined !== undefined) out.line(`init would end no quarantine, since ${declined}.`);
  for (const line of missing) out.line(paint.bad(`${line}: locks on the other nodes are not visible here.`));
  if (missing.length > 0) out.line(NAME_ALL_NODES_ADVICE);
  for (const line of failovers) out.line(paint.bad(`Wait: ${printable(line)}.`));
  if (failovers.length > 0) out.line(FAILOVER_WARNING);
  for (const line of scanWarnings(view)) out.error(line);
}

const NAME_ALL_NODES_ADVICE =
  "Name all nodes of the fleet: after init of a part, a second client could acquire a held lock. If the others are no longer in use, give --these-are-all.";
