/** Kills child processes on exit. If this process is killed, the kernel does it instead, provided `setpriv` is installed. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";

import { onPath } from "./on-path.ts";

/** Wraps a command so that it dies with this process. setpriv execs, so the process id is the program's. */
export function diesWithUs(program: string, args: readonly string[]): [string, string[]] {
  const setpriv = onPath("setpriv");
  return setpriv === undefined
    ? [program, [...args]]
    : [setpriv, ["--pdeathsig", "KILL", "--", program, ...args]];
}

/**
 * Kills a process group if this process is killed: `diesWithUs` reaches only its leader. The watcher is detached to survive signals to our
 * own group, and acts when our pipe closes without a line. Returns a function that dismisses it.
 */
export function killGroupWhenWeDie(pid: number): () => void {
  const watcher = spawn("sh", ["-c", 'read -r line || kill -s KILL -- "-$1"', "sh", String(pid)], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  // Without a shell, only the leader dies with us.
  watcher.on("error", () => {});
  watcher.stdin.on("error", () => {});
  return () => void watcher.stdin.end("\n");
}

/** Also true for a program that failed to start, which has no process id. */
export function hasEnded(child: ChildProcess): boolean {
  return child.exitCode !== null || child.signalCode !== null || child.pid === undefined;
}

export async function kill(child: ChildProcess): Promise<void> {
  if (hasEnded(child)) return;
  const gone = once(child, "exit");
  child.ref();
  child.kill("SIGKILL");
  await gone;
}

const children = new Set<ChildProcess>();
/** Must be synchronous: they run on exit. */
const cleanUps = new Set<() => void>();

export function killWhenWeExit(child: ChildProcess): void {
  listenForExit();
  children.add(child);
  child.once("exit", () => {
    children.delete(child);
    stopListeningIfIdle();
  });
}

/** Returns a function that removes the folder early. */
export function removeWhenWeExit(folder: string): () => void {
  return undoWhenWeExit(() => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
}

/** Returns a function that runs the clean-up early. */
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

/** Signals skip the exit event. A program that has its own signal listeners decides for itself when to exit. */
const signalHandlers = Object.entries(EXIT_CODES).map(([signal, code]) => {
  const end = () => process.listenerCount(signal) === 1 && process.exit(code);
  return { signal, end };
});

function listenForExit(): void {
  if (children.size + cleanUps.size > 0) return;
  process.on("exit", cleanUp);
  for (const { signal, end } of signalHandlers) process.on(signal, end);
}

function stopListeningIfIdle(): void {
  if (children.size + cleanUps.size > 0) return;
  process.off("exit", cleanUp);
  for (const { signal, end } of signalHandlers) process.off(signal, end);
}

function cleanUp(): void {
  for (const child of children) child.kill("SIGKILL");
  for (const undo of cleanUps) undo();
}
