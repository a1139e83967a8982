/**
 * No process may outlive the test run that started it. On exit, this process kills its children; if it is killed itself, the kernel kills
 * them, if `setpriv` can request that.
 */
import type { ChildProcess } from "node:child_process";
import { rmSync } from "node:fs";

import { onPath } from "./on-path.ts";

/**
 * A command line with which the kernel ends the program together with this process. setpriv execs, so that the process id is the program's.
 */
export function diesWithUs(program: string, args: readonly string[]): [string, string[]] {
  const setpriv = onPath("setpriv");
  return setpriv === undefined
    ? [program, [...args]]
    : [setpriv, ["--pdeathsig", "KILL", "--", program, ...args]];
}

/** Whether the process has ended, or never began: a program that cannot be started has no process id. */
export function hasEnded(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
}

const living = new Set<ChildProcess>();
/** Further clean-up at exit, synchronous. */
const cleanUps = new Set<() => void>();

export function killWhenWeExit(child: ChildProcess): void {
  listenForExit();
  living.add(child);
  child.once("exit", () => {
    living.delete(child);
    stopListeningIfIdle();
  });
}

/** Makes a temporary folder, removed at exit. Answers with a function that removes it earlier. */
export function removeWhenWeExit(folder: string): () => void {
  return undoWhenWeExit(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
}

/** Registers a clean-up for the exit. Answers with a function that runs it earlier. */
export function undoWhenWeExit(undo: () => void): () => void {
  listenForExit();
  cleanUps.add(undo);
  return () => {
    if (cleanUps.delete(undo)) undo();
    stopListeningIfIdle();
  };
}

/** Shells exit with 128 + the number of the signal. */
const EXIT_CODES = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 } as const;

/** A signal would end this process without an exit event. A program with its own listeners for the signal ends in its own way. */
const endings = Object.entries(EXIT_CODES).map(([signal, code]) => {
  const end = () => process.listenerCount(signal) === 1 && process.exit(code);
  return { signal, end };
});

function listenForExit(): void {
  if (living.size + cleanUps.size > 0) return;
  process.on("exit", cleanUp);
  for (const { signal, end } of endings) process.on(signal, end);
}

function stopListeningIfIdle(): void {
  if (living.size + cleanUps.size > 0) return;
  process.off("exit", cleanUp);
  for (const { signal, end } of endings) process.off(signal, end);
}

function cleanUp(): void {
  for (const child of living) child.kill("SIGKILL");
  for (const undo of cleanUps) undo();
}
