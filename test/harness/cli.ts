/** Runs the built `holdfast` command in a child process. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath } from "node:url";

import type { CleanUp } from "./clean-up.ts";

export const CLI_MAIN: string = fileURLToPath(new URL("../../build/cli/main.js", import.meta.url));

export interface Ended {
  readonly code: number | null;
  readonly out: string;
  readonly err: string;
}

type Env = Readonly<Record<string, string>>;

export class RunningCli {
  readonly child: ChildProcess;
  readonly #closed: Promise<unknown[]>;
  out = "";
  err = "";

  constructor(args: readonly string[], env: Env = {}, stdin: "ignore" | "pipe" = "ignore") {
    this.child = spawn(process.execPath, [CLI_MAIN, ...args], {
      env: { PATH: process.env["PATH"] ?? "", ...env },
      stdio: [stdin, "pipe", "pipe"],
    });
    this.#closed = once(this.child, "close");
    this.child.stdout?.on("data", (bytes: Buffer) => (this.out += bytes.toString()));
    this.child.stderr?.on("data", (bytes: Buffer) => (this.err += bytes.toString()));
  }

  async end(): Promise<Ended> {
    const [code] = (await this.#closed) as [number | null];
    return { code, out: this.out, err: this.err };
  }
}

/** Killed when the test ends. */
export function startCli(cleanUp: CleanUp, ...args: ConstructorParameters<typeof RunningCli>): RunningCli {
  const cli = new RunningCli(...args);
  cleanUp(() => cli.child.kill("SIGKILL"));
  return cli;
}

export function runCli(args: readonly string[], env: Env = {}): Promise<Ended> {
  return new RunningCli(args, env).end();
}
