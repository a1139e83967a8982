/** `holdfast watch`: inspects one key at an interval, and shows each change. */
import { setTimeout as sleep } from "node:timers/promises";

import { whenStopped } from "../../lab/usage.ts";
import { formatDuration, holderParts, printableJson } from "../../src/for-cli.ts";
import type { Inspection, Locker } from "../../src/index.ts";
import type { Command } from "../command.ts";
import { EXIT } from "../exit.ts";
import { NODE_FLAGS, parsedFlags, parseDuration, requireOneKey, withLocker } from "../flags.ts";
import { printable, printableKey } from "../output/layout.ts";
import type { Screen, Terminal } from "../output/terminal.ts";
import { formatRemaining, inspectionToJson, renderInspection, whyUnknown } from "./inspect/inspect.ts";

const HELP = `usage: holdfast watch KEY [--every 1s] [--json] [--nodes ...]

On a terminal, shows live what each node reports about the key. Without a
terminal, writes a line for each change: the lock is acquired, extended or
released, or has a new holder. Ctrl-C ends it.

  --every 1s   polling interval (default 1s)
  --json       one JSON object for each change

exit code: ${EXIT.interrupted}, since you end it with Ctrl-C`;

export const watchCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      every: { type: "string", default: "1s" },
    });
    const key = requireOneKey(positionals);
    const everyMs = Math.max(20, parseDuration("--every", values.every));
    const interrupted = new AbortController();
    whenStopped(() => interrupted.abort());
    const watch = async (locker: Locker) => {
      const display =
        out.isTerminal && !values.json ? screenDisplay(key, out) : lineDisplay(values.json, out);
      try {
        await poll(() => inspectWithFence(locker, key), everyMs, interrupted.signal, display.show);
      } finally {
        display.close();
      }
      return EXIT.interrupted;
    };
    return withLocker(values, watch, { readOnly: true });
  },
};

/** A quorum learns a new lease's fence within about 150 ms (C4). */
const FENCE_MS = 200;

/** Without the wait, the one line on a new holder would often lack its fence. */
async function inspectWithFence(locker: Locker, key: string): Promise<Inspection> {
  const first = await locker.inspect(key);
  if (first.fence !== undefined || holderParts(first.holder ?? "").kind !== "lease") return first;
  await sleep(FENCE_MS);
  const second = await locker.inspect(key);
  return second.holder === first.holder ? second : first;
}

/** Polls until the signal aborts, without waiting for an inspection in flight. */
async function poll(
  inspect: () => Promise<Inspection>,
  everyMs: number,
  signal: AbortSignal,
  show: (inspection: Inspection) => void,
): Promise<void> {
  const ended = new Promise<undefined>((resolve) => {
    signal.addEventListener("abort", () => resolve(undefined), { once: true });
    if (signal.aborted) resolve(undefined);
  });
  for (;;) {
    const watch = inspect();
    // An abandoned inspection rejects when the locker closes.
    watch.catch(() => {});
    const inspection = await Promise.race([watch, ended]);
    if (inspection === undefined) return;
    show(inspection);
    await sleep(everyMs, undefined, { signal }).catch(() => {});
  }
}

interface Display {
  readonly show: (inspection: Inspection) => void;
  readonly close: () => void;
}

function screenDisplay(key: string, out: Terminal): Display {
  const screen: Screen = out.screen();
  screen.show(() => `${printableKey(key)}  ${out.paint.dim("asking the nodes")}`);
  return {
    show: (inspection) => screen.show(({ columns }) => renderInspection(inspection, out, columns)),
    close: () => screen.close(),
  };
}

function lineDisplay(json: boolean, out: Terminal): Display {
  let last: Inspection | undefined;
  return {
    show: (inspection) => {
      const change = describeChange(inspection, last);
      last = inspection;
      if (change === undefined) return;
      const time = new Date().toISOString();
      out.line(json ? printableJson({ time, ...inspectionToJson(inspection) }) : `${time}  ${change}`);
    },
    close: () => {},
  };
}

const isSameHold = (one: Inspection, other: Inspection): boolean =>
  one.state === other.state && one.holder === other.holder;

function describeChange(inspection: Inspection, last: Inspection | undefined): string | undefined {
  const { state, holder = "", remainingMs, fence } = inspection;
  if (last !== undefined && isSameHold(last, inspection)) {
    const isExtended = state === "held" && remainingMs > last.remainingMs;
    return isExtended ? `extended, for ${formatDuration(remainingMs)} more` : undefined;
  }
  if (state === "unknown") return `unknown: ${whyUnknown(inspection)}`;
  if (state === "free") return last?.state === "held" ? "released or expired" : "free";
  const fenced = fence === undefined ? "" : `, fence ${fence}`;
  return `held by ${printable(holder)} for ${formatRemaining(remainingMs)}${fenced}`;
}
