/** `holdfast init`: declares a fleet new. */

import { initFleet, type InitOutcome, type InitRisks, printableJson, shown } from "../../../src/for-cli.ts";
import type { Command } from "../../command.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, requireNodes } from "../../flags.ts";
import { printable, table } from "../../output/layout.ts";
import type { Terminal } from "../../output/terminal.ts";
import { dryRun, FAILOVER_WARNING } from "./dry-run.ts";

/** A quarantine that init leaves on purpose ends by itself, so it must not keep `holdfast init && app` from starting the application. */
function exitCodeOf({ nodes, declined }: InitOutcome, resetsFences: boolean): number {
  const isLeft = declined !== undefined;
  const fit = nodes.filter(({ state }) => state === "admitted" || (isLeft && state === "quarantined")).length;
  if (2 * fit <= nodes.length) return EXIT.unreachable;
  return fit < nodes.length || (isLeft && resetsFences) ? EXIT.failed : EXIT.ok;
}

function print({ nodes, declined }: InitOutcome, isJson: boolean, out: Terminal): void {
  if (isJson) return out.line(printableJson({ nodes, declined }));
  const rows = nodes.map(({ node, state, detail }) => [
    printable(node),
    state === "admitted" ? out.paint.good(state) : out.paint.bad(state),
    out.paint.dim(printable(detail)),
  ]);
  out.line(table(rows));
  if (declined !== undefined) out.line(`init has declared no node new, since ${declined}.`);
}

const MISSING_NODES_WARNING =
  "If the others are still in use, name them, too: a lock that is held there can get a second holder.";

const HELP = `usage: holdfast init [--yes] [--dry-run] [--reset-fences] [--these-are-all]
                     [--force] [--json] [--nodes ...]

Declares that no lock is held on these nodes, which ends their quarantine. Use
it once, for new nodes. If a node shows that locks are in use, or that it was
flushed or promoted, or has restarted in its cluster, init declares nothing: the
quarantine ends by itself. It cannot see a holder that has reached no node since
they all restarted empty, so keep it out of deploy scripts.

Name all nodes of the fleet. If a program with more nodes has used one of them,
init says so: a lock may be held on the others.

  --yes            skip the confirmation
  --dry-run        change nothing; show what init would do, and the held locks
  --force          end the quarantine although locks seem to be in use. If a
                   client does hold a lock, a second one can acquire it
  --reset-fences   also reset fences that are in the future, after the clocks of
                   the nodes were ahead. Later fences can then be smaller than
                   earlier ones, and a resource that checks fences rejects them
  --these-are-all  declare that no client uses another list of nodes any more.
                   Clients with this list then need not wait for those to lapse

exit codes: 0 all nodes may vote, now or after a quarantine that init has left in
place; ${EXIT.failed} some may not, or the fences were not reset; ${EXIT.unreachable} a majority may not.
With --dry-run: 0 all nodes answer, none is missing and no lock is in danger;
${EXIT.failed} otherwise; ${EXIT.unreachable} too few nodes answer`;

export const initCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      yes: { type: "boolean", default: false },
      force: { type: "boolean", default: false },
      "reset-fences": { type: "boolean", default: false },
      "dry-run": { type: "boolean", default: false },
      "these-are-all": { type: "boolean", default: false },
    });
    if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])}`);
    const options = lockerOptions(values);
    const terms = {
      force: values.force,
      resetFences: values["reset-fences"],
      areAllNodes: values["these-are-all"],
    };
    if (values["dry-run"]) return dryRun(requireNodes(options), terms, values.json, out);
    const outcome = await initFleet(options, terms, (risks) => confirm(risks, values.yes, out));
    if (outcome === undefined) return EXIT.failed;
    print(outcome, values.json, out);
    return exitCodeOf(outcome, terms.resetFences);
  },
};

async function confirm({ missing, failovers }: InitRisks, yes: boolean, out: Terminal): Promise<boolean> {
  for (const text of failovers) out.error(`holdfast: ${printable(text)}. ${FAILOVER_WARNING}`);
  for (const text of missing) out.error(`holdfast: ${text}. ${MISSING_NODES_WARNING}`);
  const where = failovers.length > 0 ? "on these nodes, or on the old primary" : "on these nodes";
  const isConfirmed = yes || (await out.ask(`Is it certain that no client holds a lock ${where}?`));
  if (isConfirmed === undefined)
    throw new UsageError("cannot ask for confirmation without a terminal: give --yes");
  return isConfirmed;
}
