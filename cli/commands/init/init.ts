/** `holdfast init`: declares a fleet new. */
import { setTimeout as sleep } from "node:timers/promises";

import type { FleetNodeState, InitOptions, Locker } from "../../../src/index.ts";
import { printableJson, shown } from "../../../src/support/text.ts";
import type { Command } from "../../command.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, withLocker } from "../../flags.ts";
import { dryRun } from "./dry-run.ts";
import { FAILOVER_WARNING, failoversIn } from "./failovers.ts";
import { printable, table } from "../../output/layout.ts";
import { confirmNodes, missingNodes } from "../../fleet/part-of-fleet.ts";

/** Quarantines end by the nodes' clocks, and this client's estimate lags by a few ms. Poll for up to 200 ms. */
const POLLS_MAX = 40;
const POLL_MS = 5;

async function initAndAwaitAdmission(
  locker: Locker,
  options: InitOptions,
): Promise<readonly FleetNodeState[]> {
  let states = await locker.init(options);
  for (let i = 0; i < POLLS_MAX && states.some(({ state }) => state === "quarantined"); i++) {
    await sleep(POLL_MS);
    states = locker.nodes();
  }
  return states;
}

const MISSING_NODES_WARNING =
  "If the others are still in use, name them, too: a lock that is held there can get a second holder.";

const HELP = `usage: holdfast init [--yes] [--dry-run] [--reset-fences] [--these-are-all]
                     [--force] [--json] [--nodes ...]

Declares that no lock is held on these nodes, which ends their quarantine. Use
it once for new nodes, or if no lock was held for the longest ttl because all
clients were stopped. If a node shows that locks are in use, or has just replaced
a primary that was in use, init changes nothing: the quarantine ends by itself.
It cannot see a holder that has reached no node since they all lost their data,
so keep it out of deploy scripts.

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
                   This also ends the warnings about earlier lists

exit codes: 0 all nodes may vote; ${EXIT.failed} some may not; ${EXIT.unreachable} a majority may not.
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
    if (values["dry-run"]) return dryRun(values, out);
    const options = lockerOptions(values);
    const [missing, failovers] = await Promise.all([
      values["these-are-all"] ? [] : missingNodes(options),
      options.mode === "memory" ? [] : failoversIn(options),
    ]);
    for (const text of failovers) out.error(`holdfast: ${printable(text)}. ${FAILOVER_WARNING}`);
    for (const { text } of missing) out.error(`holdfast: ${text}. ${MISSING_NODES_WARNING}`);
    // Asked before the locker exists, which would admit the nodes with this list.
    const where = failovers.length > 0 ? "on these nodes, or on the old primary" : "on these nodes";
    const isConfirmed = values.yes || (await out.ask(`Is it certain that no client holds a lock ${where}?`));
    if (isConfirmed === undefined)
      throw new UsageError("cannot ask for confirmation without a terminal: give --yes");
    if (!isConfirmed) return EXIT.failed;
    if (values["these-are-all"]) await confirmNodes(options);
    return withLocker(values, async (locker) => {
      const nodes = await initAndAwaitAdmission(locker, {
        resetFences: values["reset-fences"],
        force: values.force,
      });
      const rows = nodes.map(({ node, state, detail }) => [
        printable(node),
        state === "admitted" ? out.paint.good(state) : out.paint.bad(state),
        out.paint.dim(printable(detail)),
      ]);
      out.line(values.json ? printableJson({ nodes }) : table(rows));
      const admitted = nodes.filter(({ state }) => state === "admitted").length;
      if (admitted === nodes.length) return EXIT.ok;
      return 2 * admitted > nodes.length ? EXIT.failed : EXIT.unreachable;
    });
  },
};
