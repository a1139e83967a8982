/**
 * Finds a command and all its descendants. A signal to the process group misses orphans and processes with their own group
 * (`timeout`, `setsid`, job control). On Linux they are recognised by the inherited HOLDFAST_HOLDER, so a daemon that should
 * outlive the lock must be started without it. A process title overwrites that variable: such a process is found only by its
 * session or its parent.
 */
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";

import type { Variables } from "../../src/for-cli.ts";

/** Only a watchdog has it in its environment. */
export const WATCHDOG_VARIABLE = "HOLDFAST_WATCHDOG";

/** Terminates each entry of HOLDFAST_OUTER_HOLDERS. */
const OUTER_END = "\n";

/**
 * The variables that identify a command's processes. A nested `holdfast run` also lists the outer holders, so that its command
 * stops if an outer lock is lost.
 */
export function holderVariables(
  holder: string,
  { HOLDFAST_HOLDER: around, HOLDFAST_OUTER_HOLDERS: outer = "" }: Variables = process.env,
): Variables {
  const outerHolders = around === undefined ? undefined : outer + around + OUTER_END;
  return { HOLDFAST_HOLDER: holder, HOLDFAST_OUTER_HOLDERS: outerHolders };
}

export interface JobIdentity {
  /** Undefined while the command is being started. */
  readonly pid?: number;
  /** Until then, the pid of holdfast. Only its command is a child of it that is younger than the watchdog. */
  readonly parent?: number;
  /** Whether the command leads its own session and process group. */
  readonly hasOwnGroup: boolean;
  /** The command's HOLDFAST_HOLDER, which is unique. */
  readonly holder: string;
}

interface ProcessInfo {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly session: number;
  /** The start time in ticks since boot; 0 if unknown. */
  readonly started: number;
  readonly isZombie: boolean;
  readonly isStopped: boolean;
}

/** The pid and the start time of each. */
export type Targets = readonly (readonly [number, number])[];

export class JobProcesses {
  readonly #job: JobIdentity;
  /** The start time of the command, or without its pid of the watchdog. */
  readonly #started: number;
  /** The start time by pid of each process that got SIGTERM. Its parent may exit first, and leave no other trace of it. */
  readonly #terminated = new Map<number, number>();

  readonly #onTargets: (targets: Targets) => void;

  /** `onTargets` runs before a SIGTERM. Holdfast and its watchdog tell each other, since either may have to finish the other's work. */
  constructor(job: JobIdentity, onTargets: (targets: Targets) => void = () => {}) {
    this.#job = job;
    this.#onTargets = onTargets;
    this.#started = readProcess(job.pid ?? process.pid)[0]?.started ?? 0;
  }

  /** Undefined once another process has that pid, as it may while the command's children go on. */
  get #pid(): number | undefined {
    const { pid } = this.#job;
    const started = pid === undefined ? undefined : readProcess(pid)[0]?.started;
    return this.#started > 0 && (started ?? 0) > this.#started ? undefined : pid;
  }

  /** Signals the command and its group, as a terminal would. */
  send(signal: NodeJS.Signals): void {
    const pid = this.#pid;
    if (pid !== undefined) sendTo(this.#job.hasOwnGroup ? -pid : pid, signal);
  }

  /** Sends the signal once to each process. */
  sendToAll(signal: NodeJS.Signals): void {
    const { pid, hasOwnGroup } = this.#job;
    const others = this.living().filter((info) => info.pid !== pid && !(hasOwnGroup && info.group === pid));
    if (signal === "SIGTERM") {
      this.remember(others.map((info) => [info.pid, info.started]));
      this.#onTargets([...this.#terminated]);
    }
    this.send(signal);
    for (const other of others) sendTo(other.pid, signal);
  }

  remember(targets: Targets): void {
    for (const [pid, started] of targets) this.#terminated.set(pid, started);
  }

  /** A service manager signals one control group, which a process may have left (`systemd-run --scope`, `su -l`). */
  sendOutsideService(signal: NodeJS.Signals): void {
    const own = readControlGroup(process.pid);
    for (const { pid } of this.living()) if (readControlGroup(pid) !== own) sendTo(pid, signal);
  }

  /** For Ctrl-Z. The watchdog of a nested `holdfast run` goes on, since that lease can end meanwhile. */
  pause(): void {
    this.send("SIGSTOP");
    haltAll(() => this.living((pid) => !isWatchdog(pid)).map(({ pid }) => pid), "SIGSTOP", PAUSE_ROUNDS_MAX);
  }

  resume(): void {
    this.sendToAll("SIGCONT");
  }

  /** Continues the processes that are suspended. False if the command and all its processes have exited. */
  keepRunning(): boolean {
    const living = this.living();
    for (const { pid, isStopped } of living) if (isStopped) sendTo(pid, "SIGCONT");
    return living.length > 0 || this.#isCommandAlive();
  }

  /** Whether the command's work is over. */
  haveEnded(): boolean {
    return !this.#isCommandAlive() && this.leftBehind().length === 0;
  }

  /** Asks the kernel, since there may be no process table, or one that hides another user's `sudo`. */
  #isCommandAlive(): boolean {
    const pid = this.#pid;
    if (pid === undefined || readProcess(pid)[0]?.isZombie === true) return false;
    try {
      return process.kill(pid, 0);
    } catch (error) {
      return (error as NodeJS.ErrnoException).code === "EPERM";
    }
  }

  /** Kills the youngest first: the kernel continues a stopped process group once its parent is dead. The pause hides their end from the others. */
  kill(): void {
    this.pause();
    const youngestFirst = () => this.living().toSorted((a, b) => b.started - a.started || b.pid - a.pid);
    haltAll(() => youngestFirst().map(({ pid }) => pid), "SIGKILL");
    this.send("SIGKILL");
  }

  terminateLeftBehind(): void {
    for (const pid of this.leftBehind())
      for (const signal of ["SIGTERM", "SIGCONT"] as const) sendTo(pid, signal);
  }

  killLeftBehind(): void {
    haltAll(() => this.leftBehind(), "SIGKILL");
  }

  /** The processes that count as the command's work once it has exited: all but those that were exempted. */
  leftBehind(): readonly number[] {
    return this.living((pid) => !isExempt(pid)).map(({ pid }) => pid);
  }

  living(counts: (pid: number) => boolean = () => true): readonly ProcessInfo[] {
    const find = () => this.#scan().filter(({ pid }) => counts(pid));
    const found = find();
    // A scan misses a process that starts another and exits meanwhile.
    return found.length > 0 ? found : find();
  }

  #scan(): readonly ProcessInfo[] {
    const all = processTable();
    const children = new Map<number, ProcessInfo[]>();
    for (const info of all) children.set(info.parent, [...(children.get(info.parent) ?? []), info]);
    const first = this.#pid;
    const found = new Set(all.filter((info) => this.#isOurs(info, first)));
    for (const { pid } of found) for (const child of children.get(pid) ?? []) found.add(child);
    return [...found].filter(({ isZombie }) => !isZombie);
  }

  #isOurs({ pid, parent, group, session, started }: ProcessInfo, first: number | undefined): boolean {
    const { hasOwnGroup, holder } = this.#job;
    if (pid === first || (hasOwnGroup && (group === first || session === first))) return true;
    if (started < this.#started) return false;
    if (started > this.#started && parent === this.#job.parent) return true;
    if (started > 0 && this.#terminated.get(pid) === started) return true;
    const environment = readEnvironment(pid);
    if (environment.includes(`HOLDFAST_HOLDER=${holder}\0`)) return true;
    return environment.includes("HOLDFAST_HOLDER=") && environment.includes(`${holder}${OUTER_END}`);
  }
}

/** Started with `env -u HOLDFAST_HOLDER`. After `env -i` or a new process title, the other variables are gone too. */
function isExempt(pid: number): boolean {
  const environment = readEnvironment(pid);
  return environment.includes("HOLDFAST_FENCE=") && !environment.includes("HOLDFAST_HOLDER=");
}

function isWatchdog(pid: number): boolean {
  return readEnvironment(pid).split("\0").includes(`${WATCHDOG_VARIABLE}=1`);
}

function readEnvironment(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/environ`, "utf8");
  } catch {
    return ""; // The process has exited or belongs to another user, or there is no /proc.
  }
}

/** A watchdog continues a command in its grace period, which may then start processes faster than they are found. */
const PAUSE_ROUNDS_MAX = 3;

/** Repeats until no new process appears. A halted process may stay listed, but runs no more code. */
function haltAll(find: () => readonly number[], signal: "SIGSTOP" | "SIGKILL", roundsMax = Infinity): void {
  const halted = new Set<number>();
  for (let rounds = 0; rounds < roundsMax; rounds++) {
    const others = find().filter((pid) => !halted.has(pid));
    if (others.length === 0) return;
    for (const pid of others) {
      halted.add(pid);
      sendTo(pid, signal);
    }
  }
}

function sendTo(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal);
  } catch {
    // The process has exited or belongs to another user.
  }
}

function readControlGroup(pid: number): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/cgroup`, "latin1");
  } catch {
    return undefined;
  }
}

function processTable(): readonly ProcessInfo[] {
  if (process.platform === "linux") return readProcesses();
  const { stdout } = spawnSync("ps", ["-A", "-o", "pid=,ppid=,pgid=,stat="], { encoding: "utf8" });
  return (stdout ?? "").split("\n").flatMap((line) => {
    const [pid = 0, parent = 0, group = 0] = line.trim().split(/\s+/).map(Number);
    const state = { isZombie: /Z\S*$/.test(line), isStopped: /T\S*\s*$/.test(line) };
    return pid > 0 ? [{ pid, parent, group, session: 0, started: 0, ...state }] : [];
  });
}

/** So that a machine that keeps starting processes can't delay a signal. */
const LISTINGS_MAX = 8;

/** Lists /proc again until it has nothing new, since a process that was gone when its turn came may have left a child. */
function readProcesses(): readonly ProcessInfo[] {
  const byName = new Map<string, readonly ProcessInfo[]>();
  for (let listings = 0; listings < LISTINGS_MAX; listings++) {
    const names = readdirSync("/proc").filter((name) => !byName.has(name));
    if (names.length === 0) break;
    for (const name of names) byName.set(name, readProcess(Number(name)));
  }
  return [...byName.values()].flat();
}

/** The index of `starttime` in /proc/PID/stat, counted after the program name. */
const START_TIME_FIELD = 19;

/** Empty if the entry of /proc is not a process, or the process has just exited. */
function readProcess(pid: number): readonly ProcessInfo[] {
  if (!Number.isInteger(pid)) return [];
  try {
    const text = readFileSync(`/proc/${pid}/stat`, "latin1");
    // The program name is in parentheses and may itself contain any character.
    const fields = text.slice(text.lastIndexOf(")") + 2).split(" ", START_TIME_FIELD + 1);
    const [parent = 0, group = 0, session = 0] = fields.slice(1).map(Number);
    const started = Number(fields[START_TIME_FIELD]);
    return [
      {
        pid,
        parent,
        group,
        session,
        started,
        isZombie: "ZX".includes(fields[0] ?? ""),
        isStopped: fields[0] === "T",
      },
    ];
  } catch {
    return [];
  }
}
