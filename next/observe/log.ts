/** Events as log lines. They are for people: a program reads the events. */
import { writeSync } from "node:fs";

import { warnOfUnknownOptions } from "../call-forms.ts";
import { syncResult, warn } from "../support/callbacks.ts";
import { wallTime } from "../clock/machine-clocks.ts";
import type { LossCause, NodeReport } from "../errors.ts";
import { type HoldfastEvent, type Observer, ORDINARY_CODES } from "../events.ts";
import { counted, printable, shownName, textOf } from "../support/text.ts";

/** Options of `logObserver`. */
export interface LogOptions {
  /** Receives each line, without a line break, and its event. Default: stderr, with a timestamp. */
  readonly write?: ((line: string, event: HoldfastEvent) => void) | undefined;
  /** Whether to log every event. Default false: only failures, losses, node states and clock problems, not contention or aborts. */
  readonly all?: boolean | undefined;
}

/**
 * An observer that logs failures, losses and node states. HOLDFAST_DEBUG=1 logs all events of all lockers without a code change.
 *
 * @example
 * import { createLocker, logObserver } from "holdfast";
 *
 * const observer = logObserver({ write: (line) => console.warn(line) });
 * const locker = createLocker({ mode: "memory", observer });
 * await locker.close();
 */
export function logObserver(options: LogOptions = {}): Observer {
  warnOfUnknownOptions("logObserver", options, ["write", "all"]);
  const { write = toStderr, all = false } = options;
  return (event) => {
    if (!all && !isLoggedByDefault(event)) return;
    const sentenceOf = SENTENCES[event.type] as (event: HoldfastEvent) => string;
    // Callers usually drop an observer's result, so the rejection of an async `write` is handled here.
    syncResult<unknown>(write(printable(`holdfast: ${sentenceOf(event)}`), event), (error) =>
      warn(`the function "write" given to logObserver failed: ${textOf(error)}`, "HOLDFAST_OBSERVER"),
    );
  };
}

/** The observer for a value of HOLDFAST_DEBUG. */
export function debugObserver(variable: string | undefined): Observer | undefined {
  const isOff = ["", "0", "false", "no", "off"].includes((variable ?? "").trim().toLowerCase());
  return isOff ? undefined : logObserver({ all: true });
}

const STDERR = 2;

/** Avoids `process.stderr`, where several writes to a closed pipe end the process. */
function toStderr(line: string): void {
  try {
    writeSync(STDERR, `${wallTime()} ${line}\n`);
  } catch {
    // The pipe is closed or full: drop the line.
  }
}

function isLoggedByDefault(event: HoldfastEvent): boolean {
  switch (event.type) {
    case "acquired":
    case "extended":
    case "wanted":
    case "node-clock":
      return false;
    case "acquire-failed":
      return !ORDINARY_CODES.has(event.code);
    case "released":
      return event.outcome === "expired" || event.outcome === "uncertain";
    case "node":
      return event.state !== "connecting";
    default:
      return true;
  }
}

const SENTENCES: {
  readonly [Type in HoldfastEvent["type"]]: (event: Extract<HoldfastEvent, { type: Type }>) => string;
} = {
  acquired: ({ keys, waitedMs, attempts, fence, remainingMs, holder }) =>
    `acquired ${keyList(keys)} after ${duration(waitedMs)} (${counted(attempts, "attempt")}): fence ${fence}, valid for ${duration(remainingMs)}, holder ${holder}`,
  "acquire-failed": ({ keys, waitedMs, attempts, code, nodes }) =>
    `did not acquire ${keyList(keys)} after ${duration(waitedMs)} (${counted(attempts, "attempt")}): ${code}${nodeReplies(nodes)}`,
  extended: ({ keys, durationMs, remainingMs, fence }) =>
    `extended ${keyList(keys)} in ${duration(durationMs)}: valid for ${duration(remainingMs)}, fence ${fence}`,
  wanted: ({ waiters, keys, fence }) => `${waiters} waiting for ${keyList(keys)}, fence ${fence}`,
  "extension-failed": ({ keys, outcome, remainingMs, fence, nodes }) =>
    `could not extend ${keyList(keys)} (${outcome}): ${duration(remainingMs)} of its validity left, fence ${fence}${nodeReplies(nodes)}`,
  lost: ({ keys, cause, marginMs, fence }) =>
    `LOST ${keyList(keys)} (${LOSSES[cause]}): signaled ${margin(marginMs)}, fence ${fence}`,
  released: ({ keys, outcome, heldMs, durationMs, fence }) =>
    `release of ${keyList(keys)} (${outcome}): held for ${duration(heldMs)}, the release took ${duration(durationMs)}, fence ${fence}`,
  node: ({ node, state, detail }) => `node ${node} is ${state}: ${detail}`,
  "node-clock": ({ node, skewMs }) =>
    `clock of node ${node} is ${duration(Math.abs(skewMs))} ${skewMs < 0 ? "behind" : "ahead of"} the median of the nodes`,
  "mixed-options": ({ node, own, others }) =>
    `node ${node} was admitted by a client with other options, and the weaker ones count: own ${own}, others' ${others}`,
  "clock-jump": ({ jumpMs }) =>
    `the clocks of this machine jumped ahead by ${duration(jumpMs)}: leases end that much earlier`,
  "clock-rate": ({ rate }) =>
    rate === 1
      ? "the nodes' clocks run as fast as this machine's again"
      : `the nodes' clocks run ${rate.toFixed(3)} times as fast as this machine's: leases end that much earlier`,
  "clock-dropped": ({ clock, detail }) => `the ${clock} clock is no longer used: ${detail}`,
};

const LOSSES: Readonly<Record<LossCause, string>> = {
  expired: "not extended in time",
  gone: "deleted, evicted or flushed on a quorum",
  "max-hold": "held for maxHoldMs",
  closed: "the locker was closed",
  released: "released while work went on under it",
};

function margin(ms: number): string {
  return ms > 0 ? `${duration(ms)} before its validity ends` : "after its validity had ended";
}

function keyList(keys: readonly string[]): string {
  return keys.map((key) => shownName(key)).join(", ");
}

function nodeReplies(nodes: readonly NodeReport[]): string {
  return nodes.map(({ node, detail }) => `; ${node}: ${detail}`).join("");
}

function duration(ms: number): string {
  if (ms < 1_000) return `${ms < 10 ? Number(ms.toFixed(1)) : Math.round(ms)} ms`;
  return `${(ms / 1_000).toFixed(1)} s`;
}
