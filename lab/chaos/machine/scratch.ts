/** Temporary folders. They are removed after use, on exit, by a watcher if this process is killed, or else by the next run. */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, readlinkSync, rmSync } from "node:fs";
import { hostname, tmpdir } from "node:os";
import { join } from "node:path";

import { removeWhenWeExit } from "./mortality.ts";

export interface Scratch {
  readonly folder: string;
  /** Removes the folder; idempotent. */
  readonly remove: () => void;
}

/** The parent of this process's folders. */
let run: (Scratch & { readonly dismiss: () => void }) | undefined;
const open = new Set<string>();

export function makeScratch(purpose: string): Scratch {
  run ??= beginRun();
  const folder = mkdtempSync(join(run.folder, `${purpose}-`));
  open.add(folder);
  return { folder, remove: () => removeScratch(folder) };
}

function removeScratch(folder: string): void {
  if (!open.delete(folder)) return;
  rmSync(folder, { recursive: true, force: true });
  if (open.size > 0 || run === undefined) return;
  run.remove();
  run.dismiss();
  run = undefined;
}

function beginRun() {
  removeStaleFolders();
  const folder = mkdtempSync(join(tmpdir(), `${prefix()}${process.pid}-`));
  return { folder, remove: removeWhenWeExit(folder), dismiss: removeWhenWeDie(folder) };
}

/**
 * The watcher waits for our pipe to close, then removes the folder twice, in case a dying server writes late. It is detached to
 * survive signals to our process group. Returns a function that stops it.
 */
export function removeWhenWeDie(folder: string): () => void {
  // A detached shell, where there is one, would open a window. The next run removes the folder.
  if (process.platform === "win32") return () => {};
  const watcher = spawn("sh", ["-c", 'cat; rm -rf "$1"; sleep 1; rm -rf "$1"', "sh", folder], {
    stdio: ["pipe", "ignore", "ignore"],
    detached: true,
  });
  // Without a shell, the next run removes the folder.
  watcher.on("error", () => {});
  watcher.stdin.on("error", () => {});
  watcher.unref();
  (watcher.stdin as unknown as { unref?: () => void }).unref?.();
  return () => watcher.stdin.end();
}

/** Removes the folders of runs whose process has ended. */
function removeStaleFolders(): void {
  const own = prefix();
  for (const name of readdirSync(tmpdir())) {
    if (!name.startsWith(own)) continue;
    const pid = Number.parseInt(name.slice(own.length), 10);
    if (pid > 0 && !isAlive(pid)) rmSync(join(tmpdir(), name), { recursive: true, force: true });
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    // The process exists, but belongs to another user.
    return (error as NodeJS.ErrnoException).code !== "ESRCH";
  }
}

/** Process ids are unique per namespace only: containers may share a folder, but not the namespace. */
function prefix(): string {
  let space = hostname();
  try {
    space += readlinkSync("/proc/self/ns/pid");
  } catch {
    // Not Linux: there are no namespaces.
  }
  return `holdfast-run-${createHash("sha256").update(space).digest("hex").slice(0, 8)}-`;
}
