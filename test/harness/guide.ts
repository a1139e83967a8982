/** Runs a program of the manual, as printed and with default options, in several processes on real servers. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

import { type ClientProcess, spawnClient } from "../../lab/chaos/machine/processes.ts";
import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { Cluster } from "../../lab/chaos/servers/cluster.ts";
import { startFleet } from "./fleet.ts";
import { Gate } from "./gate.ts";
import { pagesOf } from "./manual.ts";
import { compile, HANG_MS } from "./program.ts";

const root = fileURLToPath(new URL("../..", import.meta.url));

/** Runs in the test's process, and plays the world outside the program. Arguments and result travel as JSON. */
type Stub = (machine: Machine, ...args: never[]) => unknown;

export interface GuideOptions {
  /** Async global functions, for those that the page leaves to its reader. */
  readonly stubs?: Readonly<Record<string, Stub>>;
  /** Runs in each process before the program, and may use the stubs. */
  readonly setup?: string;
  /** What the program imports, such as `db` for "./db.ts". */
  readonly modules?: Readonly<Record<string, string>>;
  readonly env?: Readonly<Record<string, string>>;
  /** More than one make a quorum; default 1. */
  readonly servers?: number;
}

/** The program that the manual prints under this name, which is its path in examples/. */
export function programIn(name: string): string {
  const [code] = pagesOf(root).flatMap(
    ([, text]) => text.split(`\`\`\`ts [${name}]\n`)[1]?.split("```", 1) ?? [],
  );
  if (code === undefined) throw new Error(`the manual prints no program named ${name}`);
  return code;
}

/** No process runs until `start`. */
export async function deployGuide(name: string, options: GuideOptions = {}): Promise<Deployment> {
  const code = programIn(name).replaceAll(/"(\.\/[\w-]+)\.ts"/g, '"$1.mjs"');
  const folder = mkdtempSync(join(root, "build", "program-"));
  await compile(folder, {
    ...options.modules,
    stubs: stubsModule(Object.keys(options.stubs ?? {})),
    setup: options.setup ?? "",
    program: `import { serve } from "./stubs.mjs"; import "./setup.mjs"; serve((code) => eval(code));\n${code}\nserve.ended();`,
  });
  return new Deployment(folder, await startFleet(options.servers ?? 1), options);
}

const stubsModule = (names: readonly string[]) => `
import { serveClient } from ${JSON.stringify(join(root, "build/tested/lab/chaos/machine/processes.js"))};
const open = new Map();
let [evaluate, calls] = [undefined, 0];
const ended = new Promise((resolve) => (serve.ended = resolve));
const send = serveClient({
  run: (code) => ended.then(() => evaluate(code)),
  answer(id, { value, error }) {
    const [resolve, reject] = open.get(id);
    open.delete(id);
    if (error === undefined) resolve(value);
    else reject(new Error(error));
  },
});
export function serve(given) { evaluate = given; }
for (const name of ${JSON.stringify(names)})
  globalThis[name] = (...args) => new Promise((...settle) => {
    open.set(++calls, settle);
    send("stub", [calls, name, args]);
  });
`;

/** One process of the program. */
export class Machine {
  readonly process: ClientProcess;
  isKilled = false;
  /** Its stdout and stderr so far. */
  output = "";
  hasEnded = false;
  isTerminated = false;

  constructor(file: string, env: Record<string, string>, stubs: Readonly<Record<string, Stub>>) {
    this.process = spawnClient(file, [], env, (stream) => {
      stream.on("data", (chunk) => (this.output += String(chunk))).on("close", () => (this.hasEnded = true));
    });
    const answer = async ([id, name, args]: [number, string, never[]]): Promise<void> => {
      if (this.isKilled) return;
      const reply = await (async () => ({ value: await stubs[name]?.(this, ...args) }))().catch(
        (error: Error) => ({ error: error.message }),
      );
      await this.process.call("answer", id, reply).catch(() => {}); // `until` reports a crash.
    };
    this.process.on("stub", (call) => void answer(call as Parameters<typeof answer>[0]));
  }

  /** Evaluates JavaScript in the program's scope, once its last line has run. Rejects if that throws or the process ends. */
  run<T = unknown>(code: string): Promise<T> {
    return this.process.call("run", code) as Promise<T>;
  }

  /** Sends SIGTERM, as a deploy does. */
  terminate(): void {
    this.isTerminated = true;
    process.kill(this.process.pid as number, "SIGTERM");
  }

  kill(): Promise<void> {
    this.isKilled = true;
    return this.process.kill();
  }
}

export class Deployment implements AsyncDisposable {
  readonly servers: Cluster;
  /** The most calls that were in `work` at once, by key. */
  readonly mostAtOnce = new Map<string, number>();
  readonly #folder: string;
  readonly #options: GuideOptions;
  readonly #machines: Machine[] = [];
  readonly #working = new Set<{ readonly machine: Machine; readonly key: string }>();
  #trap: ((machine: Machine) => Promise<void>) | undefined;

  constructor(folder: string, servers: Cluster, options: GuideOptions) {
    this.#folder = folder;
    this.servers = servers;
    this.#options = options;
  }

  /** Those that the test has neither killed nor terminated. */
  get machines(): Machine[] {
    return this.#machines.filter(({ isKilled, isTerminated }) => !isKilled && !isTerminated);
  }

  start(count = 1, more: Readonly<Record<string, string>> = {}): Machine[] {
    const { urls } = this.servers;
    const mode = urls.length === 1 ? "single" : "quorum";
    const env = { HOLDFAST_MODE: mode, HOLDFAST_NODES: urls.join(","), ...this.#options.env, ...more };
    const file = join(this.#folder, "program.mjs");
    const started = Array.from({ length: count }, () => new Machine(file, env, this.#options.stubs ?? {}));
    this.#machines.push(...started);
    return started;
  }

  /** Rejects as soon as a process has ended by itself. */
  async until(what: string, isIt: () => boolean | Promise<boolean>): Promise<void> {
    const check = () => {
      const crashed = this.machines.find(({ hasEnded }) => hasEnded);
      if (crashed !== undefined) throw new Error(`a process ended before ${what}:\n${crashed.output}`);
      return isIt();
    };
    await waitFor(check, { what, timeoutMs: HANG_MS, pollMs: 20 });
  }

  /** A stub awaits this as its work under the lock of `key`. The faults strike here, and it never returns to a killed machine. */
  async work(machine: Machine, key = "", ms = 20): Promise<void> {
    const [entry, trap] = [{ machine, key }, this.#trap];
    this.#trap = undefined;
    this.#working.add(entry);
    const atOnce = [...this.#working].filter((each) => each.key === key && !each.machine.isKilled).length;
    this.mostAtOnce.set(key, Math.max(atOnce, this.mostAtOnce.get(key) ?? 0));
    await (trap?.(machine) ?? sleep(ms));
    this.#working.delete(entry);
    if (machine.isKilled) await new Gate().opened;
  }

  /** Keeps the next machine that calls `work` in it until `fault` has ended. Call this before that work can begin. */
  async duringWork(fault: (holder: Machine) => Promise<unknown>): Promise<Machine> {
    const ended = new Gate();
    const caught: Machine[] = [];
    this.#trap = (machine) => {
      caught.push(machine);
      return ended.opened;
    };
    await this.until("a machine is at work", () => caught.length > 0);
    const holder = caught[0] as Machine;
    await fault(holder).finally(ended.open);
    return holder;
  }

  /** Kills the next machine at work. */
  killHolder(): Promise<Machine> {
    return this.duringWork((holder) => holder.kill());
  }

  /** Restarts the servers under the next machine at work, which stays there long enough for a second holder to show. */
  restartUnderHolder(first?: () => Promise<unknown>): Promise<Machine> {
    return this.duringWork(async () => {
      await first?.();
      await this.restartServers();
      await sleep(2_000);
    });
  }

  /** All of them, without their data. */
  async restartServers(whileDown: () => Promise<unknown> = () => sleep(1_000)): Promise<void> {
    await Promise.all(this.servers.nodes.map((node) => node.kill()));
    await whileDown();
    await Promise.all(this.servers.nodes.map((node) => node.restartEmpty()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#machines.map((machine) => machine.kill()));
    await this.servers.stop();
    rmSync(this.#folder, { recursive: true });
  }
}
