/** `holdfast inspect`: who holds a key, node by node. */
import { counted, formatDuration, holderParts, keyDetails, printableJson } from "../../../src/for-cli.ts";
import type {
  Inspection,
  Locker,
  LockerOptions,
  NodeInspection,
  SemaphoreInspection,
} from "../../../src/index.ts";
import type { Command } from "../../command.ts";
import { EXIT } from "../../exit.ts";
import { NODE_FLAGS, parsedFlags, requireOneKey, withLocker } from "../../flags.ts";
import { waitersToJson } from "../../fleet/fleet-view.ts";
import { inspectWithLateNodes, untilContacted } from "../../fleet/opening.ts";
import { fits, printable, printableKey, table, wrapText } from "../../output/layout.ts";
import { describeLastHolder } from "../../output/lock-rows.ts";
import type { Terminal } from "../../output/terminal.ts";
import { renderQueue } from "./wait-queue.ts";

const HELP = `usage: holdfast inspect KEY [--permits N] [--json] [--nodes ...]

Shows for each node the holder of the key, the rest of its ttl and the largest
fence that the node knows, then the waiting clients. Changes nothing. For a free
key, names the last holder if its lock has expired without a release.

  held      a majority of the nodes names the same holder
  free      no client holds the lock on a majority of the nodes
  unknown   too many nodes do not answer, or lost their data: a client could
            hold the lock

If all nodes answer and none names a holder, the key is free, even if they lost
their data: they look like new ones. Its holder may then still be working.

The largest fence of a node is that of any key, so it can exceed the fence of
the holder. In JSON: state, fence, largestFence, lastHolder.

  --permits N   KEY is a semaphore of N permits: shows the holder of each

exit codes: 0 held or free, ${EXIT.unreachable} unknown`;

export const inspectCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, { ...NODE_FLAGS, permits: { type: "string" } });
    const key = requireOneKey(positionals);
    const inspectPermits = async (locker: Locker, options: LockerOptions) => {
      const semaphore = locker.semaphore(key, { permits: Number(values.permits) });
      const inspection = await inspectWithLateNodes(
        locker,
        options,
        () => semaphore.inspect(),
        ({ unknown }) => unknown > 0,
      );
      const keys = inspection.slots.map((slot) => slot.key);
      const { waiters, ...details } = await keyDetails(options, keys, key);
      const lastHolders = inspection.slots.map(({ state }, slot) =>
        state === "free" ? details.lastHolders[slot] : null,
      );
      const slots = inspection.slots.map((slot, index) => ({
        ...inspectionToJson(slot),
        lastHolder: lastHolders[index],
      }));
      const past = lastHolders.flatMap((last, slot) =>
        last ? wrapText(`  permit ${slot} was ${describeLastHolder(last)}`, out.columns) : [],
      );
      if (values.json) out.line(printableJson({ ...inspection, slots, ...waitersToJson(waiters) }));
      else out.line([renderPermits(inspection, out), ...past, ...renderQueue(waiters, out)].join("\n"));
      return inspection.unknown > 0 ? EXIT.unreachable : EXIT.ok;
    };
    const inspectKey = async (locker: Locker, options: LockerOptions) => {
      const { inspection, waiters, lastHolder } = await readKey(key, locker, options);
      const past = lastHolder ? [`  ${describeLastHolder(lastHolder)}`] : [];
      const text = (): string =>
        [renderInspection(inspection, out, out.columns), ...past, ...renderQueue(waiters, out)].join("\n");
      if (values.json)
        out.line(printableJson({ ...inspectionToJson(inspection), ...waitersToJson(waiters), lastHolder }));
      else out.line(wrapText(text(), out.columns).join("\n"));
      return inspection.state === "unknown" ? EXIT.unreachable : EXIT.ok;
    };
    return withLocker(values, values.permits === undefined ? inspectKey : inspectPermits, { readOnly: true });
  },
};

async function readKey(key: string, locker: Locker, options: LockerOptions) {
  const [inspection, { waiters, lastHolders, nonVoters }] = await Promise.all([
    untilContacted(locker, options).then(() => locker.inspect(key)),
    keyDetails(options, [key]),
  ]);
  const nodes = inspection.nodes.map((node) =>
    node.answered ? { ...node, ...nonVoters.find((each) => each.node === node.node) } : node,
  );
  return {
    inspection: { ...inspection, nodes },
    waiters,
    lastHolder: inspection.state === "free" ? lastHolders[0] : null,
  };
}

function renderPermits(
  { key, permits, held, unknown, slots }: SemaphoreInspection,
  { paint }: Painter,
): string {
  const rows = slots.map(({ state, holder, remainingMs, fence }, slot) => [
    `  permit ${slot}`,
    state === "unknown" ? paint.bad(state) : state,
    holder === undefined ? "" : printable(holder),
    holder === undefined ? "" : formatDuration(remainingMs),
    fence === undefined ? "" : String(fence),
  ]);
  const head = ["  permit", "state", "holder", "for", "fence"].map((text) => paint.dim(text));
  const doubt = unknown === 0 ? "" : `, and ${unknown} unknown because too few nodes answered`;
  return `${printableKey(key)}  ${held} of ${permits} permits are held${doubt}\n${table([head, ...rows])}`;
}

/** The JSON form: missing and unknown values are both null, and `state` tells them apart. */
export function inspectionToJson(inspection: Inspection): object {
  return {
    ...inspection,
    holder: inspection.holder ?? null,
    fence: inspection.fence ?? null,
    nodes: inspection.nodes.map((node) => ({ ...node, holder: node.holder ?? null })),
  };
}

type Painter = Pick<Terminal, "paint">;

/** Shows the nodes as a table, or as a list if the table is too wide. */
export function renderInspection(inspection: Inspection, out: Painter, columns: number): string {
  const nodes = renderNodeTable(inspection, out);
  const readers = inspection.readers.map(
    ({ holder, remainingMs }) => `  ${printable(holder)}  for ${formatRemaining(remainingMs)}\n`,
  );
  return `${headline(inspection, out)}\n${readers.join("")}${fits(nodes, columns) ? nodes : renderNodeList(inspection, out)}`;
}

function headline(inspection: Inspection, { paint }: Painter): string {
  const { key, state, remainingMs } = inspection;
  const states = {
    free: () => paint.good("free"),
    unknown: () => paint.bad(`unknown: ${whyUnknown(inspection)}`),
    held: () =>
      `held by ${paint.strong(describeHolder(inspection))} for ${formatRemaining(remainingMs)}${inspection.fence === undefined ? "" : `, fence ${inspection.fence}`}`,
  };
  return `${printableKey(key)}  ${states[state]()}`;
}

function describeHolder({ holder = "", note, readers }: Inspection): string {
  if (readers.length > 0) return counted(readers.length, "reader");
  return printable(note === undefined ? holder : `${holderParts(holder).withoutNote} (${note})`);
}

/** A key without a ttl was not written by holdfast, and never expires. */
export function formatRemaining(remainingMs: number): string {
  return remainingMs === Infinity ? "ever (it has no ttl)" : `${formatDuration(remainingMs)} more`;
}

export function whyUnknown({ nodes }: Inspection): string {
  const answers = nodes.filter(({ answered }) => answered).length;
  return 2 * answers <= nodes.length
    ? "too few nodes answered"
    : "some nodes name a holder, and those that do not answer or lost their data could complete a quorum";
}

function renderNodeTable(inspection: Inspection, out: Painter): string {
  const { paint } = out;
  const head = ["  node", "state", "holder", "for", "largest fence", ""].map((text) => paint.dim(text));
  const rows = inspection.nodes.map((node) => [
    `  ${printable(node.node)}`,
    stateCell(node, out),
    holderCell(node, inspection, out),
    node.holder === undefined ? "" : formatDuration(node.remainingMs),
    node.largestFence === 0 ? "" : String(node.largestFence),
    paint.dim(problemCell(node)),
  ]);
  return table([head, ...rows]);
}

function renderNodeList(inspection: Inspection, out: Painter): string {
  const { paint } = out;
  return inspection.nodes
    .map((node) => {
      const held = node.holder === undefined ? "" : ` for ${formatDuration(node.remainingMs)}`;
      const fence = node.largestFence === 0 ? "" : `\n    largest fence ${node.largestFence}`;
      const trouble = problemCell(node) === "" ? "" : `\n    ${paint.dim(problemCell(node))}`;
      const name = printable(node.node);
      return `  ${name}  ${stateCell(node, out)}\n    ${holderCell(node, inspection, out)}${held}${fence}${trouble}`;
    })
    .join("\n");
}

function stateCell({ state }: NodeInspection, { paint }: Painter): string {
  return state === "admitted" ? paint.good(state) : paint.bad(state);
}

/** Abbreviates the holder that the headline already names. */
function holderCell(
  { answered, holder }: NodeInspection,
  inspection: Inspection,
  { paint }: Painter,
): string {
  if (!answered) return paint.bad("no answer");
  if (holder === undefined) return "-";
  return holder === inspection.holder ? "the same" : printable(holder);
}

function problemCell({ state, answered, detail }: NodeInspection): string {
  return state === "admitted" && answered ? "" : printable(detail);
}
