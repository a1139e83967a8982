/** Real Redis servers for a user's own test, each behind a network that the test can break. */
import { proxied, type Proxy } from "./network/proxy.ts";
import { startCluster } from "./servers/cluster.ts";
import { flushAll } from "./servers/commands.ts";
import { clockShimUnavailable, type NodeClock } from "./servers/node-clock.ts";
import type { ServerNode } from "./servers/server-node.ts";

export interface TestNodesOptions {
  /** Whether a server keeps its data over a restart, in an append-only file. Default false. */
  readonly aof?: boolean | undefined;
  /** More arguments for redis-server. */
  readonly args?: readonly string[] | undefined;
  /** Whether every server has a wall clock of its own, `stepClock`. Needs Linux and a C compiler. Default false. */
  readonly clocks?: boolean | undefined;
}

/** A disposable array of servers: `await using nodes = await startNodes(3)`. */
export interface TestNodes extends ReadonlyArray<TestNode>, AsyncDisposable {
  /** The addresses, for `createLocker({ nodes: nodes.urls })`. */
  readonly urls: string[];
  /** Ends the servers and removes their files. The exit of this process does so, too, and they do not prevent it. */
  stop(): Promise<void>;
}

/**
 * Starts real servers on free ports: `HOLDFAST_REDIS_SERVER`, or the redis-server or valkey-server on PATH.
 *
 * @example
 * import { startNodes } from "holdfast/chaos";
 *
 * await using nodes = await startNodes(3);
 * await nodes[1]?.kill();
 */
export async function startNodes(size: number = 3, options: TestNodesOptions = {}): Promise<TestNodes> {
  if (!Number.isSafeInteger(size) || size < 1)
    throw new RangeError(`startNodes needs a whole number above 0, got ${String(size)}`);
  const { aof = false, args = [], clocks = false } = options;
  const reason = clocks ? clockShimUnavailable() : undefined;
  if (reason !== undefined) throw new Error(`servers cannot have clocks of their own: ${reason}`);
  const cluster = await startCluster(size, { aof, args, clockShim: clocks, unref: true });
  const proxies = await proxied(cluster).catch(async (error: unknown) => {
    await cluster.stop();
    throw error;
  });
  for (const proxy of proxies) proxy.unref();
  const nodes = cluster.nodes.map((server, index) => new TestNode(server, proxies[index] as Proxy));
  const stop = async (): Promise<void> => {
    await Promise.all(proxies.map((proxy) => proxy.close()));
    await cluster.stop();
  };
  return Object.assign(nodes, { urls: nodes.map(({ url }) => url), stop, [Symbol.asyncDispose]: stop });
}

/** One server, and the network to it. */
export class TestNode {
  /** The address for clients. It stays the same over restarts. */
  readonly url: string;
  readonly #server: ServerNode;
  readonly #network: Proxy;

  /** @internal */
  constructor(server: ServerNode, network: Proxy) {
    this.#server = server;
    this.#network = network;
    this.url = network.url;
  }

  /** `up`, `paused` or `dead`. */
  get state(): "up" | "paused" | "dead" {
    return this.#server.state;
  }

  /** Ends the server at once (SIGKILL), with nothing saved. */
  kill(): Promise<void> {
    return this.#server.kill();
  }

  /** Starts the server again, with what is on its disk: nothing, without `aof`. */
  restart(): Promise<void> {
    return this.#server.restart();
  }

  /** Starts the server again with a new disk. */
  restartEmpty(): Promise<void> {
    return this.#server.restartEmpty();
  }

  /** Stops the process (SIGSTOP): connections stay open, and nothing answers until `resume`. */
  pause(): void {
    this.#server.pause();
  }

  resume(): void {
    this.#server.resume();
  }

  /** Deletes all data, as an operator could. */
  flush(): Promise<void> {
    return flushAll(this.#server);
  }

  /** Loses everything that is sent: `requests` to the server, its `replies`, or both. `heal` ends this. */
  cutOff(what: "both" | "requests" | "replies" = "both"): void {
    this.#network.drop(what === "both" ? "both" : what === "requests" ? "up" : "down");
  }

  /** Delays requests and replies by `ms` each, until `heal`. */
  delay(ms: number): void {
    this.#network.delay(ms);
  }

  /** Ends all connections. Clients may connect again at once. */
  resetConnections(): void {
    this.#network.cut();
  }

  /** Repairs the network. Connections that have lost something are reset. */
  heal(): void {
    this.#network.pass();
  }

  /** Sets the server's wall clock forward or, with a negative number, back. Needs the option `clocks`. */
  stepClock(ms: number): void {
    this.#clock.step(ms);
  }

  /** Restores the server's wall clock. */
  resetClock(): void {
    this.#clock.reset();
  }

  /** Runs a command directly, bypassing network faults. */
  command(name: string, ...args: (string | number)[]): Promise<unknown> {
    return this.#server.cli(name, ...args);
  }

  get #clock(): NodeClock {
    const { clock } = this.#server;
    if (clock === undefined)
      throw new Error("this server has no clock of its own: startNodes(3, { clocks: true })");
    return clock;
  }
}
