/** One run of a user's command, with every process that it starts: `npm start` and shells put the program in a child. */
import { type ChildProcess, spawn } from "node:child_process";
import { setImmediate } from "node:timers/promises";

import { diesWithUs, killGroupWhenWeDie, undoWhenWeExit } from "../machine/mortality.ts";
import { within } from "../machine/wait-for.ts";
import { readLines } from "./output.ts";

const OUTPUT_CHARACTERS = 4_000;
/** How long the last output is waited for: a process that has left the group may keep the pipes open. */
const DRAIN_MS = 200;

export class ProcessGroup {
  /** Resolves when the command has ended and the rest of its group was killed: to how it failed, or undefined after exit code 0. */
  readonly ended: Promise<string | undefined>;
  readonly #child: ChildProcess;
  #output = "";
  #hasEnded = false;
  /** The rest of the group is killed when the command has ended and this has resolved. */
  #grace: Promise<void> = Promise.resolve();
  #endGrace = (): void => {};

  constructor(
    [program = "", ...args]: readonly string[],
    env: Readonly<Record<string, string>>,
    printed?: (line: string) => void,
  ) {
    const child = spawn(...diesWithUs(program, args), { env: { ...process.env, ...env }, detached: true });
    this.#child = child;
    const dismissWatcher = child.pid === undefined ? undefined : killGroupWhenWeDie(child.pid);
    const killRest = undoWhenWeExit(() => {
      this.signal("SIGKILL");
      dismissWatcher?.();
    });
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text) => (this.#output = (this.#output + String(text)).slice(-OUTPUT_CHARACTERS)));
    if (printed !== undefined) for (const stream of [child.stdout, child.stderr]) readLines(stream, printed);
    child.stdin.on("error", () => {});
    this.ended = this.#untilEnded(killRest);
  }

  async #untilEnded(killRest: () => void): Promise<string | undefined> {
    const child = this.#child;
    const drained = new Promise((resolve) => child.on("close", resolve));
    const failure = await new Promise<string | undefined>((resolve) => {
      child.on("error", (error) => resolve(`could not be started: ${error.message}`));
      child.on("exit", (code, signal) =>
        resolve(code === 0 ? undefined : `ended with ${signal ?? `exit code ${code}`}`),
      );
    });
    await this.#grace;
    killRest();
    this.#hasEnded = true;
    await within(drained, DRAIN_MS);
    // If this process has stalled past the timeout, one more turn reads the last output.
    await setImmediate();
    for (const stream of child.stdio) stream?.destroy();
    return failure;
  }

  get input(): NodeJS.WritableStream | null {
    return this.#child.stdin;
  }

  /** The end of its standard output and error. */
  get output(): string {
    return this.#output.trim();
  }

  /** A failure from `ended`, with the line of the output that explains it. */
  described(failure: string): string {
    return [failure, mostRelevantLine(this.output)].filter(Boolean).join(": ");
  }

  /** Returns whether a process of the group is left. Signal 0 only asks that. */
  signal(signal: NodeJS.Signals | 0): boolean {
    const { pid } = this.#child;
    if (pid === undefined || this.#hasEnded) return false;
    try {
      return process.kill(-pid, signal);
    } catch {
      return false;
    }
  }

  /** Lets the other processes outlive the command until `kill`: a shell script dies at SIGTERM while its program is still shutting down. */
  spareChildren(): void {
    this.#grace = new Promise((resolve) => (this.#endGrace = resolve));
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    this.#endGrace();
    await this.ended;
  }
}

const LINE_CHARACTERS = 300;

/** The line that says most about a failure: Node.js prints an error between its source line and its stack. */
function mostRelevantLine(output: string): string {
  const lines = output.split("\n").map((line) => line.trim());
  const line = lines.findLast((each) => /^[\w.]*(?:Error|Exception)\b/.test(each)) ?? lines.at(-1) ?? "";
  return line.slice(0, LINE_CHARACTERS);
}
