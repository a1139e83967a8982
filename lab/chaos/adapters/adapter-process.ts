/** A running adapter: one process, one request at a time. The offset of its clock is measured once, to convert its times. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { createInterface } from "node:readline";

import { monotonicMs } from "../machine/monotonic.ts";
import { diesWithUs, hasEnded, kill, killWhenWeExit } from "../machine/mortality.ts";
import { within } from "../machine/wait-for.ts";
import {
  type Greeting,
  type Hello,
  type Notice,
  messageIn,
  PROTOCOL,
  type Reply,
  type Request,
} from "./messages.ts";

export interface AdapterOptions {
  /** Added to the environment of this process. */
  readonly env?: Readonly<Record<string, string>>;
  /** Receives protocol violations, which are otherwise ignored. */
  readonly onProblem?: (problem: string) => void;
}

interface Waiter {
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: Error) => void;
}

const STDERR_CHARACTERS = 2_000;
const CLOCK_SAMPLES = 10;

export class AdapterProcess {
  readonly #child: ChildProcess;
  readonly #waiting = new Map<number, Waiter>();
  readonly #onNotice: ((notice: Notice) => void)[] = [];
  readonly #onProblem: (problem: string) => void;
  #requests = 0;
  #log = "";
  #offset = 0;
  /** The error bound of a converted time: half of the shortest round trip. */
  offsetErrorMs: number = Infinity;
  #failure: string | undefined;

  constructor(command: readonly string[], { env = {}, onProblem = () => {} }: AdapterOptions = {}) {
    const [program = "", ...args] = command;
    this.#onProblem = onProblem;
    const child = spawn(...diesWithUs(program, args), {
      stdio: ["pipe", "pipe", "pipe"],
      env: { ...process.env, ...env },
    });
    this.#child = child;
    killWhenWeExit(child);
    createInterface({ input: child.stdout }).on("line", (line) => this.#hear(line));
    child.stderr.on("data", (chunk) => (this.#log = (this.#log + String(chunk)).slice(-STDERR_CHARACTERS)));
    // A write fails if the program has just exited; the exit rejects the request.
    child.stdin.on("error", () => {});
    child.on("error", (error) => this.#end(`could not be started: ${error.message}`));
    child.on("close", (code, signal) => this.#end(`ended (${signal ?? `exit code ${code}`})`));
  }

  get pid(): number | undefined {
    return hasEnded(this.#child) ? undefined : this.#child.pid;
  }

  /** The tail of its standard error. */
  get log(): string {
    return this.#log.trim();
  }

  async hello(greeting: Greeting): Promise<Hello> {
    return (await this.request({ do: "hello", protocol: PROTOCOL, ...greeting })) as Hello;
  }

  /** Rejects when the process ends before it answers. The times in the reply are the adapter's. */
  request(request: Request): Promise<Reply> {
    if (this.#failure !== undefined) return Promise.reject(new Error(this.#failure));
    const id = ++this.#requests;
    return new Promise((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject });
      this.#child.stdin?.write(`${JSON.stringify({ id, ...request })}\n`);
    });
  }

  /** Measures the clock offset, using the sample with the shortest round trip. */
  async calibrate(): Promise<void> {
    for (let sample = 0; sample < CLOCK_SAMPLES; sample++) {
      const sent = monotonicMs();
      const { at } = await this.request({ do: "clock" });
      const received = monotonicMs();
      const error = (received - sent) / 2;
      if (error < this.offsetErrorMs)
        [this.#offset, this.offsetErrorMs] = [(sent + received) / 2 - at, error];
    }
  }

  /** Converts an adapter time to this process's clock. */
  toOurs(at: number): number {
    return at + this.#offset;
  }

  onNotice(listener: (notice: Notice) => void): void {
    this.#onNotice.push(listener);
  }

  pause(): void {
    this.#child.kill("SIGSTOP");
  }

  resume(): void {
    this.#child.kill("SIGCONT");
  }

  kill(): Promise<void> {
    return kill(this.#child);
  }

  /** Closes its standard input, which asks it to end. Resolves to whether it did in time. */
  async close(patienceMs: number): Promise<boolean> {
    if (hasEnded(this.#child)) return true;
    const gone = once(this.#child, "exit");
    this.#child.stdin?.end();
    if ((await within(gone, patienceMs)) !== undefined) return true;
    await this.kill();
    return false;
  }

  #hear(line: string): void {
    const message = messageIn(line);
    if ("problem" in message) this.#onProblem(message.problem);
    else if ("notice" in message) for (const listener of this.#onNotice) listener(message.notice);
    else this.#settle(message.reply);
  }

  #settle(reply: Reply): void {
    const waiter = this.#waiting.get(reply.id);
    if (!this.#waiting.delete(reply.id))
      this.#onProblem(`it answered request ${reply.id}, which was never sent or was already answered`);
    waiter?.resolve(reply);
  }

  #end(how: string): void {
    this.#failure ??= `the adapter ${how}${this.log === "" ? "" : `; it wrote: ${this.log}`}`;
    for (const { reject } of this.#waiting.values()) reject(new Error(this.#failure));
    this.#waiting.clear();
  }
}
