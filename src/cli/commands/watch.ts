/** `holdfast watch`: repeats `inspect`. */
import { setTimeout as sleep } from "node:timers/promises";

import type { Inspection, Locker } from "../../index.ts";
import { printableJson } from "../../text.ts";
import { whenStopped } from "../../lab/usage.ts";
import type { Command } from "../command.ts";
import { EXIT } from "../exit.ts";
import { duration, NODE_FLAGS, oneKey, parsed, span, withLocker } from "../flags.ts";
import { described, lifetime, plain, whyUnknown } from "./inspect/inspect.ts";
import { printable } from "../output/layout.ts";
import type { Screen, Terminal } from "../output/terminal.ts";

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
    const { values, positionals } = parsed(args, { ...NODE_FLAGS, every: { type: "string", default: "1s" } });
    const key = oneKey(positionals);
    const everyMs = Math.max(20, duration("--every", values.every));
    const interrupted = new AbortController();
    whenStopped(() => interrupted.abort());
    const look = async (locker: Locker) => {
      const shown = out.isTerminal && !values.json ? onScreen(key, out) : asLines(values.json, out);
      try {
        await looking(() => locker.inspect(key), everyMs, interrupted.signal, shown.show);
      } finally {
        shown.close();
      }
      return EXIT.interrupted;
    };
    return withLocker(values, look, { readOnly: true });
  },
};

/** Polls until the signal aborts, without waiting for an inspection in flight. */
async function looking(
  inspect: () => Promise<Inspection>,
  everyMs: number,
  signal: AbortSignal,
  show: (seen: Inspection) => void,
): Promise<void> {
  const ended = new Promise<undefined>((resolve) => {
    signal.addEventListener("abort", () => resolve(undefined), { once: true });
    if (signal.aborted) resolve(undefined);
  });
  for (;;) {
    const look = inspect();
    // An abandoned inspection rejects when the locker closes.
    look.catch(() => {});
    const seen = await Promise.race([look, ended]);
    if (seen === undefined) return;
    show(seen);
    await sleep(everyMs, undefined, { signal }).catch(() => {});
  }
}

interface Shown {
  readonly show: (seen: Inspection) => void;
  readonly close: () => void;
}

function onScreen(key: string, out: Terminal): Shown {
  const screen: Screen = out.screen();
  screen.show(() => `${printable(key)}  ${out.paint.dim("asking the nodes")}`);
  return {
    show: (seen) => screen.show(({ columns }) => described(seen, out, columns)),
    close: () => screen.close(),
  };
}

function asLines(json: boolean, out: Terminal): Shown {
  let last: Inspection | undefined;
  return {
    show: (seen) => {
      const what = changeOf(seen, last);
      last = seen;
      if (what === undefined) return;
      const time = new Date().toISOString();
      out.line(json ? printableJson({ time, ...plain(seen) }) : `${time}  ${what}`);
    },
    close: () => {},
  };
}

function changeOf(seen: Inspection, last: Inspection | undefined): string | undefined {
  const { state, holder = "", remainingMs, fence } = seen;
  if (last !== undefined && last.state === state && last.holder === seen.holder) {
    const isExtended = state === "held" && remainingMs > last.remainingMs;
    return isExtended ? `extended, for ${span(remainingMs)} more` : undefined;
  }
  if (state === "unknown") return `unknown: ${whyUnknown(seen)}`;
  if (state === "free") return last?.state === "held" ? "released or expired" : "free";
  const fenced = fence === undefined ? "" : `, fence ${fence}`;
  return `held by ${printable(holder)} for ${lifetime(remainingMs)}${fenced}`;
}
