/** A redis-server process that can be killed, paused and wiped. It keeps its port and folder across restarts. */
import { type ChildProcess, spawn } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { finished } from "node:stream/promises";

import type { Redis } from "ioredis";

import { diesWithUs, hasEnded, kill, killWhenWeExit } from "../machine/mortality.ts";
import { releasePort } from "../machine/ports.ts";
import { makeScratch } from "../machine/scratch.ts";
import { CLI_TIMEOUT_MS, connectedTo, type DumpedKey, dumpOf } from "./connected.ts";
import { clockShimEnv, NodeClock } from "./node-clock.ts";
import { allowDebug, findRedisServer } from "./redis-binary.ts";
import { sleep } from "../machine/wait-for.ts";

export interface ClusterOptions {
  /** More arguments for every server. */
  readonly args?: readonly string[];
  /** Whether this process may exit while the server runs, which kills the server. */
  readonly unref?: boolean;
  /** The lines of a config file, which the server may rewrite. */
  readonly config?: readonly string[];
  /** Whether to keep an append-only file, so that every acknowledged write survives a kill. */
  readonly aof?: boolean;
  /** Whether every server has a wall clock of its own: `node.clock`. */
  readonly clockShim?: boolean;
}

/** The host of a server: this machine, or a host of its own. */
export interface ServerPlace {
  readonly host: string;
  /** Wraps a command to run on the host, preserving its process id. */
  readonly enter: (program: string, args: readonly string[]) => [string, string[]];
  /** Drops this percentage of the packets from and to the host; 0 heals. */
  readonly losePackets?: (percent: number) => Promise<void>;
}

const HERE: ServerPlace = { host: "127.0.0.1", enter: (program, args) => [program, [...args]] };

/** `up` answers, `paused` is stopped by a signal, `dead` has no process. */
export type ServerState = "up" | "paused" | "dead";

const START_TIMEOUT_MS = 10_000;
const LOG_CHARACTERS = 4_000;

/** A local process, a process in a namespace, or a container. */
export type ChaosNode = Pick<ServerNode, Exclude<keyof ServerNode, "pause" | "resume">> & {
  /** Asynchronous, since pausing a container takes a request. */
  pause(): void | Promise<void>;
  resume(): void | Promise<void>;
};

/** Servers that were started together, and stop together. */
export interface Servers {
  readonly nodes: readonly ChaosNode[];
  stop(): Promise<void>;
}

export type StartServers = (size: number, options: ClusterOptions) => Promise<Servers>;

export class ServerNode {
  readonly port: number;
  readonly host: string;
  readonly url: string;
  /** Keeps its offset across restarts. */
  readonly clock: NodeClock | undefined;
  /** Used by `cli`. Cleared on restart, like a password set with CONFIG. */
  password: string | undefined;
  readonly #folder: string;
  readonly #removeFolder: () => void;
  readonly #options: ClusterOptions;
  readonly #place: ServerPlace;
  #process: ChildProcess | undefined;
  #paused = false;
  #log = "";

  constructor(port: number, options: ClusterOptions, place: ServerPlace = HERE) {
    this.port = port;
    this.host = place.host;
    this.#place = place;
    this.url = `redis://${place.host}:${port}`;
    this.#options = options;
    const scratch = makeScratch("redis");
    this.#folder = scratch.folder;
    this.#removeFolder = scratch.remove;
    mkdirSync(this.dataFolder);
    // Outside the data folder, which restartEmpty deletes.
    if (options.config !== undefined) writeFileSync(this.#configFile, `${options.config.join("\n")}\n`);
    if (options.clockShim === true) this.clock = new NodeClock(join(this.#folder, "clock"));
  }

  get dataFolder(): string {
    return join(this.#folder, "data");
  }

  get #configFile(): string {
    return join(this.#folder, "redis.conf");
  }

  get #snapshotFolder(): string {
    return join(this.#folder, "snapshot");
  }

  get state(): ServerState {
    if (this.#process === undefined || hasEnded(this.#process)) return "dead";
    return this.#paused ? "paused" : "up";
  }

  get pid(): number | undefined {
    return this.state === "dead" ? undefined : this.#process?.pid;
  }

  get log(): string {
    return this.#log;
  }

  async start(): Promise<void> {
    if (this.state !== "dead") throw new Error(`the server on port ${this.port} is already running`);
    const [command, args] = diesWithUs(...this.#place.enter(findRedisServer(), this.#arguments()));
    const env =
      this.clock === undefined
        ? {}
        : { ...clockShimEnv(this.clock.controlFile), HOLDFAST_CLOCK_OF_SERVER: "1" };
    const child = spawn(command, args, {
      stdio: ["ignore", "pipe", "pipe"],
      env: { ...process.env, ...env },
      // Linux schedules by session; sharing ours would starve the server among its many clients.
      detached: true,
    });
    this.#process = child;
    this.#paused = false;
    this.password = passwordOf(this.#options.args);
    this.#log = "";
    const listen = (chunk: unknown): void => {
      this.#log = (this.#log + String(chunk)).slice(-LOG_CHARACTERS);
    };
    child.stdout.on("data", listen);
    child.stderr.on("data", listen);
    child.on("error", listen);
    killWhenWeExit(child);
    if (this.#options.unref === true)
      for (const each of [child, child.stdout, child.stderr]) (each as Socket).unref();
    await this.#answers(child);
  }

  async kill(): Promise<void> {
    if (this.#process !== undefined) await kill(this.#process);
  }

  /** Kills the server if need be, and starts it with its data on disk. */
  async restart(): Promise<void> {
    await this.kill();
    await this.start();
  }

  async restartEmpty(): Promise<void> {
    await this.kill();
    rmSync(this.dataFolder, { recursive: true, force: true });
    mkdirSync(this.dataFolder);
    await this.start();
  }

  /** Restarts as after a power failure: the append-only file lacks its last bytes. Needs `aof`. */
  async powerLoss(lostBytes = 200): Promise<void> {
    await this.kill();
    // Redis 6.2 has one file, later versions a folder of them.
    const files = readdirSync(this.dataFolder, { recursive: true, encoding: "utf8" });
    for (const name of files.filter((file) => /\.incr\.aof$|^appendonly\.aof$/.test(file))) {
      const path = join(this.dataFolder, name);
      truncateSync(path, Math.max(0, statSync(path).size - lostBytes));
    }
    await this.start();
  }

  /** Saves the data on disk for `restoreSnapshot`. Needs `aof`. */
  keepSnapshot(): void {
    rmSync(this.#snapshotFolder, { recursive: true, force: true });
    cpSync(this.dataFolder, this.#snapshotFolder, { recursive: true });
  }

  async restoreSnapshot(): Promise<void> {
    await this.kill();
    rmSync(this.dataFolder, { recursive: true, force: true });
    cpSync(this.#snapshotFolder, this.dataFolder, { recursive: true });
    await this.start();
  }

  /** Sends SIGSTOP: connections stay open and the kernel accepts new ones, but the server answers none. */
  pause(): void {
    this.#process?.kill("SIGSTOP");
    this.#paused = true;
  }

  resume(): void {
    this.#process?.kill("SIGCONT");
    this.#paused = false;
  }

  /** Drops this percentage of the server's packets. Needs a network namespace. */
  async losePackets(percent: number): Promise<void> {
    if (this.#place.losePackets === undefined)
      throw new Error("packet loss needs a server in a network namespace");
    await this.#place.losePackets(percent);
  }

  cli(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.connected((redis) => redis.call(command, ...args));
  }

  dump(): Promise<Record<string, DumpedKey>> {
    return this.connected(dumpOf);
  }

  connected<T>(work: (redis: Redis) => Promise<T>, timeoutMs: number = CLI_TIMEOUT_MS): Promise<T> {
    return connectedTo(this, work, timeoutMs);
  }

  async dispose(): Promise<void> {
    await this.kill();
    this.clock?.close();
    this.#removeFolder();
    releasePort(this.port);
  }

  #arguments(): string[] {
    const { aof = false, args = [], config } = this.#options;
    // With "everysec", Redis acknowledges a write before appending it while a sync is slow. With "no" it always
    // appends first, and the page cache survives a kill.
    const persistence = aof ? ["--appendonly", "yes", "--appendfsync", "no"] : ["--appendonly", "no"];
    const address = ["--port", String(this.port), "--bind", this.host, "--protected-mode", "no"];
    const storage = ["--dir", this.dataFolder, "--save", "", ...persistence];
    return [...(config ? [this.#configFile] : []), ...address, ...storage, ...allowDebug(), ...args];
  }

  async #answers(child: ChildProcess): Promise<void> {
    const deadline = performance.now() + START_TIMEOUT_MS;
    while (!(await this.#isAnsweredBy(child, deadline - performance.now()))) {
      // Killed during start-up.
      if (child.killed && child.signalCode === "SIGKILL") return;
      if (hasEnded(child)) {
        // The exit may be reported before the output, which says whether another port would help.
        if (child.stdout !== null) await finished(child.stdout).catch(() => {});
        throw new Error(`redis-server on port ${this.port} ended at once:\n${this.#log}`);
      }
      if (performance.now() > deadline) {
        await this.kill();
        throw new Error(
          `redis-server on port ${this.port} did not answer in ${START_TIMEOUT_MS} ms:\n${this.#log}`,
        );
      }
      await sleep(10);
    }
  }

  /** Compares the process id: another server may answer on the port while this one is about to fail on it. */
  async #isAnsweredBy(child: ChildProcess, timeoutMs: number): Promise<boolean> {
    try {
      const info = await this.connected(
        (redis) => redis.ping().then(() => redis.info("server")),
        Math.max(1, timeoutMs),
      );
      return info.includes(`process_id:${child.pid}\r\n`);
    } catch {
      return false;
    }
  }
}

function passwordOf(args: readonly string[] = []): string | undefined {
  const flag = args.indexOf("--requirepass");
  return flag === -1 ? undefined : args[flag + 1];
}
