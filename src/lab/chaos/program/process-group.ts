/** One life of a user's command, with every process that it starts: `npm start` and shells put the program in a child. */
import { type ChildProcess, spawn } from "node:child_process";

import { diesWithUs, undoWhenWeExit } from "../machine/mortality.ts";

const OUTPUT_CHARACTERS = 4_000;

export class ProcessGroup {
  /** Resolves when the command has ended and the rest of its group was killed: to how it failed, or undefined after exit code 0. */
  readonly ended: Promise<string | undefined>;
  readonly #child: ChildProcess;
  #output = "";
  #hasEnded = false;

  constructor([program = "", ...args]: readonly string[], env: Readonly<Record<string, string>>) {
    const child = spawn(...diesWithUs(program, args), { env: { ...process.env, ...env }, detached: true });
    this.#child = child;
    const killRest = undoWhenWeExit(() => this.signal("SIGKILL"));
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text) => (this.#output = (this.#output + String(text)).slice(-OUTPUT_CHARACTERS)));
    child.stdin.on("error", () => {});
    this.ended = new Promise((resolve) => {
      const end = (failure: string | undefined): void => {
        killRest();
        this.#hasEnded = true;
        // One more turn delivers the last output. A process outside the group could keep the pipes open for ever.
        setImmediate(() => {
          for (const stream of child.stdio) stream?.destroy();
          resolve(failure);
        });
      };
      child.on("error", (error) => end(`could not be started: ${error.message}`));
      child.on("exit", (code, signal) =>
        end(code === 0 ? undefined : `ended with ${signal ?? `exit code ${code}`}`),
      );
    });
  }

  get input(): NodeJS.WritableStream | null {
    return this.#child.stdin;
  }

  /** The end of its standard output and error. */
  get output(): string {
    return this.#output.trim();
  }

  signal(signal: NodeJS.Signals): void {
    const { pid } = this.#child;
    if (pid === undefined || this.#hasEnded) return;
    try {
      process.kill(-pid, signal);
    } catch {
      // No process of the group is left.
    }
  }

  async kill(): Promise<void> {
    this.signal("SIGKILL");
    await this.ended;
  }
}

const LINE_CHARACTERS = 300;

/** The line that says most about a failure: Node.js prints an error between its source line and its stack. */
export function lastWords(output: string): string {
  const lines = output.split("\n").map((line) => line.trim());
  const line = lines.findLast((each) => /^[\w.]*(?:Error|Exception)\b/.test(each)) ?? lines.at(-1) ?? "";
  return line.slice(0, LINE_CHARACTERS);
}
