/**
 * node-cron runs a task that is given as a file in a child process, and passes that child's questions on to the coordinator. It does not tell
 * the coordinator if the child dies, or stops waiting for the answer, which it does after 5 s. This module learns both from the child itself.
 */
import type { ChildProcess } from "node:child_process";
import { subscribe } from "node:diagnostics_channel";

/** One occurrence that a child has asked about. */
export class ChildRun {
  readonly key: string;
  readonly #begun = Promise.withResolvers<boolean>();
  readonly #ended = Promise.withResolvers<void>();
  /** False if the child gave up or died before it started the task. */
  readonly begun: Promise<boolean> = this.#begun.promise;
  /** Resolves when the child has completed or skipped the occurrence, or has died. */
  readonly ended: Promise<void> = this.#ended.promise;
  isOver = false;

  constructor(key: string) {
    this.key = key;
  }

  begin(): void {
    this.#begun.resolve(true);
  }

  end(): void {
    this.isOver = true;
    this.#begun.resolve(false);
    this.#ended.resolve();
  }
}

/** The parts of node-cron's messages that matter here. */
interface Message {
  readonly type?: string;
  readonly key?: string;
  readonly event?: string;
  readonly context?: { readonly date?: string };
}

const DAEMON = /node-cron.*[/\\]daemon\.c?js$/;

/** Runs whose `shouldRun` message has not reached a coordinator yet, oldest first. */
const unclaimed = new Set<ChildRun>();
let isWatching = false;

/** Watches the children that node-cron starts from now on. One subscription serves the process, and does not keep it alive. */
export function watchChildren(): void {
  if (isWatching) return;
  isWatching = true;
  subscribe("child_process", (message) => {
    const { process: child } = message as { readonly process: ChildProcess };
    child.once("spawn", () => {
      // A listener on another program's child would consume the messages that Node buffers for it.
      if (DAEMON.test(child.spawnargs.at(-1) ?? "")) watch(child);
    });
  });
}

/** The run behind a call of `shouldRun`; undefined if the task is a function. */
export function claimChildRun(key: string): ChildRun | undefined {
  const run = [...unclaimed].find((each) => each.key === key);
  if (run !== undefined) unclaimed.delete(run);
  return run;
}

function watch(child: ChildProcess): void {
  const runs = new Set<ChildRun>();
  const end = (run: ChildRun): void => {
    runs.delete(run);
    unclaimed.delete(run);
    run.end();
  };
  // Before node-cron's own listener, which calls `shouldRun`.
  child.prependListener("message", (message) => {
    const { type, key = "", event, context } = (message ?? {}) as Message;
    if (type === "coordinator:shouldRun") {
      const run = new ChildRun(key);
      runs.add(run);
      unclaimed.add(run);
    }
    const run = [...runs].find((each) => each.key === key || each.key.endsWith(`:${context?.date}`));
    if (run === undefined) return;
    if (type === "coordinator:complete" || event === "execution:started") run.begin();
    if (type === "coordinator:complete" || event === "execution:skipped") end(run);
  });
  // Unlike `exit`, `close` follows the child's last message.
  child.once("close", () => runs.forEach(end));
}
