/** `holdfast inspect`: who holds a key, node by node. */
import type {
  Inspection,
  Locker,
  LockerOptions,
  NodeInspection,
  SemaphoreInspection,
} from "../../../index.ts";
import { withoutNote } from "../../../node/holder-parts.ts";
import { counted, printableJson } from "../../../text.ts";
import type { Command } from "../../command.ts";
import { EXIT } from "../../exit.ts";
import { NODE_FLAGS, oneKey, parsed, span, withLocker } from "../../flags.ts";
import { fits, printable, table, wrapped } from "../../output/layout.ts";
import type { Terminal } from "../../output/terminal.ts";
import { describedQueue, queueOf, plainQueue } from "./wait-queue.ts";

const HELP = `usage: holdfast inspect KEY [--permits N] [--json] [--nodes ...]

Shows for each node the holder of the key, the rest of its ttl and the largest
fence that the node has accepted, then the waiting clients. Changes nothing.

  held      a majority of the nodes names the same holder
  free      no client holds the lock on a majority of the nodes
  unknown   too many nodes do not answer, or lost their data: a client could
            hold the lock

The largest fence of a node includes failed attempts, so it can exceed the fence
of the holder. In JSON: state, fence, largestFence.

  --permits N   KEY is a semaphore of N permits: shows the holder of each

exit codes: 0 held or free, ${EXIT.unreachable} unknown`;

export const inspectCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsed(args, { ...NODE_FLAGS, permits: { type: "string" } });
    const key = oneKey(positionals);
    if (values.permits !== undefined)
      return withLocker(
        values,
        (locker) => inspectPermits(locker, key, Number(values.permits), values.json, out),
        {
          readOnly: true,
        },
      );
    const look = async (locker: Locker, options: LockerOptions) => {
      const [seen, line] = await Promise.all([locker.inspect(key), queueOf(key, locker, options)]);
      const text = (): string => [described(seen, out, out.columns), ...describedQueue(line, out)].join("\n");
      if (values.json) out.line(printableJson({ ...plain(seen), ...plainQueue(line) }));
      else out.line(wrapped(text(), out.columns).join("\n"));
      return seen.state === "unknown" ? EXIT.unreachable : EXIT.ok;
    };
    return withLocker(values, look, { readOnly: true });
  },
};

async function inspectPermits(
  locker: Locker,
  key: string,
  permits: number,
  isJson: boolean,
  out: Terminal,
): Promise<number> {
  const seen = await locker.semaphore(key, { permits }).inspect();
  if (isJson) out.line(printableJson({ ...seen, slots: seen.slots.map(plain) }));
  else out.line(describedPermits(seen, out));
  return seen.unknown > 0 ? EXIT.unreachable : EXIT.ok;
}

function describedPermits(
  { key, permits, held, unknown, slots }: SemaphoreInspection,
  { paint }: Painter,
): string {
  const rows = slots.map(({ state, holder, remainingMs, fence }, slot) => [
    `  permit ${slot}`,
    state === "unknown" ? paint.bad(state) : state,
    holder === undefined ? "" : printable(holder),
    holder === undefined ? "" : span(remainingMs),
    fence === undefined ? "" : String(fence),
  ]);
  const head = ["  permit", "state", "holder", "for", "fence"].map((text) => paint.dim(text));
  const doubt = unknown === 0 ? "" : `, and ${unknown} unknown because too few nodes answered`;
  return `${printable(key)}  ${held} of ${permits} permits are held${doubt}\n${table([head, ...rows])}`;
}

/** The JSON form: missing and unknown values are both null, and `state` tells them apart. */
export function plain(seen: Inspection): object {
  return {
    ...seen,
    holder: seen.holder ?? null,
    fence: seen.fence ?? null,
    nodes: seen.nodes.map((node) => ({ ...node, holder: node.holder ?? null })),
  };
}

type Painter = Pick<Terminal, "paint">;

/** Shows the nodes as a table, or as a list if the table is too wide. */
export function described(seen: Inspection, out: Painter, columns: number): string {
  const nodes = tabled(seen, out);
  const readers = seen.readers.map(
    ({ holder, remainingMs }) => `  ${printable(holder)}  for ${lifetime(remainingMs)}\n`,
  );
  return `${headline(seen, out)}\n${readers.join("")}${fits(nodes, columns) ? nodes : listed(seen, out)}`;
}

function headline(seen: Inspection, { paint }: Painter): string {
  const { key, state, remainingMs } = seen;
  const states = {
    free: () => paint.good("free"),
    unknown: () => paint.bad(`unknown: ${whyUnknown(seen)}`),
    held: () =>
      `held by ${paint.strong(holderIn(seen))} for ${lifetime(remainingMs)}${seen.fence === undefined ? "" : `, fence ${seen.fence}`}`,
  };
  return `${printable(key)}  ${states[state]()}`;
}

function holderIn({ holder = "", note, readers }: Inspection): string {
  if (readers.length > 0) return counted(readers.length, "reader");
  return printable(note === undefined ? holder : `${withoutNote(holder)} (${note})`);
}

/** A key without a ttl was not written by holdfast, and never expires. */
export function lifetime(remainingMs: number): string {
  return remainingMs === Infinity ? "ever (it has no ttl)" : `${span(remainingMs)} more`;
}

export function whyUnknown({ nodes }: Inspection): string {
  const answers = nodes.filter(({ answered }) => answered).length;
  return 2 * answers <= nodes.length
    ? "too few nodes answered"
    : "some nodes name a holder, and those that do not answer or lost their data could complete a quorum";
}

function tabled(seen: Inspection, out: Painter): string {
  const { paint } = out;
  const head = ["  node", "state", "holder", "for", "largest fence", ""].map((text) => paint.dim(text));
  const rows = seen.nodes.map((node) => [
    `  ${printable(node.node)}`,
    stateOf(node, out),
    holderOf(node, seen, out),
    node.holder === undefined ? "" : span(node.remainingMs),
    node.largestFence === 0 ? "" : String(node.largestFence),
    paint.dim(troubleOf(node)),
  ]);
  return table([head, ...rows]);
}

function listed(seen: Inspection, out: Painter): string {
  const { paint } = out;
  return seen.nodes
    .map((node) => {
      const held = node.holder === undefined ? "" : ` for ${span(node.remainingMs)}`;
      const fence = node.largestFence === 0 ? "" : `\n    largest fence ${node.largestFence}`;
      const trouble = troubleOf(node) === "" ? "" : `\n    ${paint.dim(troubleOf(node))}`;
      const name = printable(node.node);
      return `  ${name}  ${stateOf(node, out)}\n    ${holderOf(node, seen, out)}${held}${fence}${trouble}`;
    })
    .join("\n");
}

function stateOf({ state }: NodeInspection, { paint }: Painter): string {
  return state === "admitted" ? paint.good(state) : paint.bad(state);
}

/** Abbreviates the holder that the headline already names. */
function holderOf({ answered, holder }: NodeInspection, seen: Inspection, { paint }: Painter): string {
  if (!answered) return paint.bad("no answer");
  if (holder === undefined) return "-";
  return holder === seen.holder ? "the same" : printable(holder);
}

function troubleOf({ state, answered, detail }: NodeInspection): string {
  return state === "admitted" && answered ? "" : printable(detail);
}
