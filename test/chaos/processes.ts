/** Reads the process table of Linux. */
import { readdirSync, readFileSync } from "node:fs";

export function childrenOf(parent: number | undefined): number[] {
  const ids = readdirSync("/proc").flatMap((name) => (/^\d+$/.test(name) ? [Number(name)] : []));
  return ids.filter((pid) => statusOf(pid)?.parent === parent);
}

export function descendantsOf(parent: number | undefined): number[] {
  return childrenOf(parent).flatMap((pid) => [pid, ...descendantsOf(pid)]);
}

/** A zombie does not count. */
export function isRunning(pid: number): boolean {
  return (statusOf(pid)?.state ?? "Z") !== "Z";
}

export function isStopped(pid: number): boolean {
  return statusOf(pid)?.state === "T";
}

/** Undefined if there is no such process. */
function statusOf(pid: number): { state: string | undefined; parent: number } | undefined {
  try {
    // `id (name) state parent …`: a name may contain anything, even a parenthesis.
    const [state, parent] = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ").at(-1)?.split(" ") ?? [];
    return { state, parent: Number(parent) };
  } catch {
    return undefined;
  }
}
