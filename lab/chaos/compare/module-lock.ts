/**
 * Drives a user's module through the adapter protocol. `acquire` begins a turn and replies when the module calls `holds`. The turn is then
 * prolonged until `release`, so a script places each fault exactly, however short the module's own work is.
 */
import { subscribe } from "node:diagnostics_channel";
import { readSync } from "node:fs";

import { CHANNEL_NAME, createLocker, type HoldfastEvent, type Locker } from "../../../src/index.ts";
import type { Greeting, Request } from "../adapters/messages.ts";
import { remoteResource } from "../client/resource.ts";
import { sleep } from "../machine/wait-for.ts";
import { urlOf } from "../subject/user-module.ts";
import { describeDefect, type HoldTerms, isExpected, workerIn, type WorkerWorld } from "../client/worker.ts";

type Say = (fields?: object) => void;

export interface Handler {
  handle(request: Request, reply: Say): Promise<void>;
}

/** Extra fields in the replies, for the first trial of a module. */
export interface ModuleTraits {
  /** It took a holdfast lease, so it is a worker rather than a lock. */
  readonly isWorker?: boolean;
  /** Calls of `sleep` under the last lock. */
  readonly steps?: number;
}

export class ModuleLock implements Handler {
  readonly #path: string;
  readonly #say: (message: object) => void;
  #greeting: Greeting = { servers: [] };
  #locker: Locker | undefined;
  #turn: Promise<unknown> = Promise.resolve();
  /** Defined until the current acquire has its reply. */
  #reply: Say | undefined;
  /** Defined while the referee wants the lock held. */
  #hold: { wake?: () => void } | undefined;
  #steps = 0;

  constructor(path: string, say: (message: object) => void) {
    this.#path = path;
    this.#say = say;
    subscribe(CHANNEL_NAME, (event) => {
      if ((event as HoldfastEvent).type === "acquired") this.#answer({ isWorker: true });
    });
  }

  async handle(request: Request, reply: Say): Promise<void> {
    if (request.do === "hello") {
      this.#greeting = request;
      const { servers } = (await import(urlOf(this.#path))) as { servers?: unknown };
      return reply({ name: this.#path, version: "local", can: ["fence", "loss"], servers });
    }
    this.#hold?.wake?.();
    this.#hold = undefined;
    await this.#turn;
    if (request.do !== "acquire") return reply({ steps: this.#steps });
    this.#reply = reply;
    this.#turn = workerIn(this.#path)
      .then((worker) => worker(this.#world(request.key, request.keep)))
      .then(() => "its turn ended without a call of holds()", reasonOrExit)
      .then((why) => this.#answer({ ok: false, why }));
  }

  #answer(fields: object): void {
    this.#reply?.(fields);
    this.#reply = undefined;
  }

  #world(key: string, keep: boolean): WorkerWorld {
    const { servers, client: name = "", resource = "" } = this.#greeting;
    // Lazy: the traffic of an unused locker would be mistaken for the module's commands.
    const locker = () => (this.#locker ??= createLocker({ mode: "quorum", nodes: [...servers] }));
    return {
      name,
      key,
      servers,
      get locker() {
        return locker();
      },
      signal: new AbortController().signal,
      sleep: (ms) => this.#sleep(ms, keep),
      holds: (terms = {}) => this.#holds(terms),
      write: (fence) => remoteResource(resource).write({ op: `${name}#unknown`, key, fence }),
    };
  }

  /** A self-extending lock needs its timers, so its turn is prolonged here rather than by blocking. */
  #sleep(ms: number, keep: boolean): Promise<void> {
    const hold = this.#hold;
    if (hold === undefined) return sleep(ms);
    this.#steps++;
    return new Promise((resolve) => {
      hold.wake = resolve;
      if (!keep) setTimeout(resolve, ms);
    });
  }

  #holds({ fence, forMs = Infinity }: HoldTerms): (why?: "lost") => void {
    const grant = { fence, until: forMs < Infinity ? performance.now() + forMs : undefined };
    if (this.#reply === undefined) this.#say({ event: "holds", ...grant });
    else [this.#hold, this.#steps] = [{}, 0];
    this.#answer(grant);
    let hasEnded = false;
    return (why) => {
      if (hasEnded) return;
      hasEnded = true;
      if (why !== "lost" && this.#hold !== undefined) blockUntilInput();
      this.#say({ event: why === "lost" ? "lost" : "done" });
      this.#hold?.wake?.();
      this.#hold = undefined;
    };
  }
}

function reasonOrExit(error: unknown): string {
  if (isExpected(error)) return String(error);
  process.stderr.write(describeDefect("this module", error));
  process.exit(1);
}

/** Blocks the event loop, like synchronous work, until the referee's next request. */
function blockUntilInput(): void {
  const buffer = Buffer.alloc(4_096);
  for (;;)
    try {
      const bytes = buffer.subarray(0, readSync(0, buffer));
      return queueMicrotask(() => process.stdin.unshift(bytes));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EAGAIN") throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5);
    }
}
