/** Runs each client in a child process, so that its faults affect no other client. A client exits with its parent. */
import { type ChildProcess, fork } from "node:child_process";
import { EventEmitter } from "node:events";
import type { Readable } from "node:stream";
import { fileURLToPath } from "node:url";

import { diesWithUs, hasEnded, kill, killWhenWeExit } from "./mortality.ts";

/** The compiled path of a script; build/ mirrors the source tree. */
export function builtScript(path: string, from: string): string {
  const js = new URL(path, from).href.replace(/\.ts$/, ".js");
  return fileURLToPath(from.endsWith(".ts") ? js.replace(/\/lab\/(?!.*\/lab\/)/, "/build/lab/") : js);
}

interface Call {
  readonly id: number;
  readonly method: string;
  readonly args: readonly unknown[];
}

interface Reply {
  readonly id: number;
  readonly value?: unknown;
  readonly error?: string;
}

interface ClientEvent {
  readonly event: string;
  readonly value: unknown;
}

type Methods = Record<string, (...args: unknown[]) => unknown>;

interface Caller {
  readonly resolve: (value: unknown) => void;
  readonly reject: (error: Error) => void;
}

export interface ClientProcess {
  readonly pid: number | undefined;
  /** Calls a method. Rejects with the error of the method, or when the process ends first. */
  call(method: string, ...args: unknown[]): Promise<unknown>;
  on(event: string, listener: (value: unknown) => void): void;
  pause(): void;
  resume(): void;
  kill(): Promise<void>;
}

/** `script`: a built JavaScript file that calls `serveClient`. `env` is added to this process's own environment. With `read`, its output is piped, not inherited. */
export function spawnClient(
  script: string,
  args: readonly string[] = [],
  env: Record<string, string> = {},
  read?: (output: Readable) => void,
): ClientProcess {
  const [execPath, execArgv] = diesWithUs(process.execPath, []);
  const child = fork(script, [...args], {
    env: { ...process.env, ...env },
    execPath,
    execArgv,
    silent: read !== undefined,
  });
  for (const stream of [child.stdout, child.stderr]) if (stream !== null) read?.(stream);
  killWhenWeExit(child);
  const open = new Map<number, Caller>();
  const events = new EventEmitter();
  child.on("message", (message) => hear(message as Reply | ClientEvent, open, events));
  const end = (how: unknown): void => {
    for (const { reject } of open.values()) reject(new Error(`the client process ended (${String(how)})`));
    open.clear();
  };
  child.on("error", end);
  child.on("exit", (code, signal) => end(signal ?? code));
  let questions = 0;
  return {
    pid: child.pid,
    call: (method, ...callArgs) => ask(child, open, { id: questions++, method, args: callArgs }),
    on: (event, listener) => void events.on(`client:${event}`, listener),
    pause: () => void child.kill("SIGSTOP"),
    resume: () => void child.kill("SIGCONT"),
    kill: () => kill(child),
  };
}

function ask(child: ChildProcess, open: Map<number, Caller>, question: Call): Promise<unknown> {
  return new Promise((resolve, reject) => {
    // The exit rejects all open calls; the channel may close a little later.
    if (hasEnded(child) || !child.connected) {
      reject(new Error(`the client process has ended, ${question.method} cannot be called`));
      return;
    }
    open.set(question.id, { resolve, reject });
    // Sending fails if the process has just ended: the exit event then rejects the open calls.
    child.send(question, () => {});
  });
}

function hear(message: Reply | ClientEvent, open: Map<number, Caller>, events: EventEmitter): void {
  if ("event" in message) {
    // Prefixed, since an event named "error" without listeners would be thrown.
    events.emit(`client:${message.event}`, message.value);
    return;
  }
  const caller = open.get(message.id);
  open.delete(message.id);
  if (message.error === undefined) caller?.resolve(message.value);
  else caller?.reject(new Error(message.error));
}

/** Serves the parent's calls until it disconnects. Returns a function that sends it events. */
export function serveClient(methods: Methods): (event: string, value?: unknown) => void {
  process.on("disconnect", () => process.exit());
  process.on("message", (message) => void answer(methods, message as Call));
  return (event, value) => {
    const news: ClientEvent = { event, value };
    process.send?.(news);
  };
}

async function answer(methods: Methods, { id, method, args }: Call): Promise<void> {
  let reply: Reply;
  try {
    const work = methods[method];
    if (work === undefined) throw new Error(`this client has no method ${method}`);
    reply = { id, value: await work(...args) };
  } catch (error) {
    reply = { id, error: error instanceof Error ? (error.stack ?? error.message) : String(error) };
  }
  process.send?.(reply);
}
