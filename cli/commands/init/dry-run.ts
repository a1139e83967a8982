/** `holdfast init --dry-run`: shows what init would do and which locks it would endanger. Read-only. */
import type { LockerOptions } from "../../../src/index.ts";
import { declines, type Use } from "../../../src/locker/init.ts";
import { printableJson } from "../../../src/support/text.ts";
import { EXIT } from "../../exit.ts";
import { lockerOptions, type NodeFlags } from "../../flags.ts";
import { DryLocker } from "../../fleet/dry-locker.ts";
import { type FleetView, type NodeView, fleetToJson } from "../../fleet/fleet-view.ts";
import { printable, tableLines } from "../../output/layout.ts";
import { lockTable, scanFleet } from "../list.ts";
import { scanWarnings } from "../../output/lock-rows.ts";
import { missingNodes } from "./missing-nodes.ts";
import { isRefusedAdmission } from "../../fleet/verdict.ts";
import type { Terminal } from "../../output/terminal.ts";
import { FAILOVER_WARNING, failoversIn } from "./failovers.ts";

type Flags = NodeFlags & Readonly<Record<"json" | "these-are-all" | "force" | "reset-fences", boolean>>;

export async function dryRun(flags: Flags, out: Terminal): Promise<number> {
  const options = lockerOptions(flags);
  const [view, otherLists, failovers, use] = await Promise.all([
    scanFleet(options, out),
    missingNodes(options),
    failoversIn(options),
    useIn(options),
  ]);
  // A list with one extra node is no risk while all our nodes vote: its quorums overlap ours, and init ends no quarantine.
  const allVote = view.nodes.every(({ state }) => state === "admitted");
  const risks = flags["these-are-all"] ? [] : otherLists.filter(({ mayBeStep }) => !(mayBeStep && allVote));
  const missing = risks.map(({ text }) => text);
  const declined = !flags.force && declines(use, flags["reset-fences"]) ? use.sign : undefined;
  const leavesQuarantine = declined !== undefined && use.hasQuarantine;
  if (flags.json)
    out.line(printableJson({ dryRun: true, missing, failovers, declined, ...fleetToJson(view) }));
  else print(view, { missing, failovers, declined }, out);
  if (!view.isComplete) return EXIT.unreachable;
  const seesAll =
    missing.length + failovers.length === 0 &&
    view.nodes.every((node) => node.isScanned && !mayBeReplaced(node));
  return seesAll && !leavesQuarantine && view.locks.length === 0 ? EXIT.ok : EXIT.failed;
}

async function useIn(options: LockerOptions): Promise<Use> {
  await using locker = new DryLocker(options);
  return await locker.findUse();
}

interface Findings {
  readonly missing: readonly string[];
  readonly failovers: readonly string[];
  /** Why init would declare no node. */
  readonly declined: string | undefined;
}

/** Too few Sentinels confirm it, so the locks may be on another primary. */
function mayBeReplaced(node: NodeView): boolean {
  return node.address !== undefined && isRefusedAdmission(node);
}

function print(view: FleetView, { missing, failovers, declined }: Findings, out: Terminal): void {
  const { paint } = out;
  const columns = [{ title: "node" }, { title: "state now" }, { title: "init would" }];
  const rows = view.nodes.map((node) => [
    printable(node.node),
    node.state,
    declined !== undefined && node.answered ? "change nothing" : describeEffect(node),
  ]);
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

function describeEffect(node: NodeView): string {
  const { answered, state, trouble, detail, quarantine } = node;
  if (!answered) return `not reach it: ${printable(trouble ?? detail)}`;
  if (quarantine?.cause === "failover") return "endanger the locks of the old primary";
  if (isRefusedAdmission(node)) return `not let it vote: ${printable(detail)}`;
  switch (state) {
    case "admitted":
      return "declare it new; it votes already";
    case "quarantined":
      return "end its quarantine";
    case "unadmitted":
    case "connecting":
      return "admit it: it votes at once";
    case "excluded":
    case "unreachable":
      return `not admit it: ${printable(detail)}`;
  }
}
