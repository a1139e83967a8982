/** A TCP proxy that delays, holds, drops or splits traffic without root. One proxy per client and server allows partial partitions. */
import { once } from "node:events";
import { createServer, type Server, type Socket } from "node:net";

import type { Cluster } from "../servers/cluster.ts";
import { freePort, releasePort } from "../machine/ports.ts";
import { Link } from "./proxy-link.ts";
import { harmlessRules, type Lane, type LaneRules } from "./proxy-lane.ts";

export type Proxy = FaultProxy;

/** `up` is from the client to the server. */
type Direction = "up" | "down" | "both";

export async function startProxy(targetPort: number, targetHost = "127.0.0.1"): Promise<Proxy> {
  const proxy = new FaultProxy(await freePort(), { port: targetPort, host: targetHost });
  await proxy.refuse(false);
  return proxy;
}

export function proxied(cluster: Cluster): Promise<Proxy[]> {
  return Promise.all(cluster.nodes.map(({ port, host }) => startProxy(port, host)));
}

class FaultProxy implements AsyncDisposable {
  readonly port: number;
  readonly url: string;
  /** Whether a client has ever connected. */
  wasUsed = false;
  readonly #rules = { up: harmlessRules(), down: harmlessRules() };
  #target: { readonly port: number; readonly host: string };
  readonly #links = new Set<Link>();
  /** Accepted during a black hole, and not connected to the server. */
  readonly #blackholed = new Set<Socket>();
  #server: Server | undefined;
  #blackhole = false;
  #isUnref = false;
  /** `link` is the connection on which the request was seen. */
  #pendingCut: { readonly request: string | undefined; readonly link?: Link } | undefined;
  #catch: { readonly trigger: Trigger; readonly caught: () => void } | undefined;

  constructor(port: number, target: { readonly port: number; readonly host: string }) {
    this.port = port;
    this.url = `redis://127.0.0.1:${port}`;
    this.#target = target;
  }

  get connections(): number {
    return this.#links.size + this.#blackholed.size;
  }

  /** Lets this process exit while the proxy is open. Call it before the first connection. */
  unref(): void {
    this.#isUnref = true;
    this.#server?.unref();
  }

  /** Delays later bytes by `ms` plus at most `jitterMs`, in their order. */
  delay(ms: number, direction?: Direction): void;
  delay(ms: number, jitterMs: number, direction?: Direction): void;
  delay(ms: number, second: number | Direction = 0, third: Direction = "both"): void {
    const [jitterMs, direction] = typeof second === "number" ? [second, third] : [0, second];
    this.#change(direction, { delayMs: ms, jitterMs });
  }

  /** Holds bytes back until `flush` or `pass`. */
  hold(direction: Direction = "both"): void {
    this.#change(direction, { holding: true });
  }

  /** Delivers held bytes and stops holding. */
  flush(direction: Direction = "both"): void {
    this.#change(direction, { holding: false });
    for (const lane of this.#lanes(direction)) lane.flush();
  }

  /** Swallows bytes until `pass`, which resets the connections that lost some. */
  drop(direction: Direction = "both"): void {
    this.#change(direction, { dropping: true });
  }

  chunk(bytes: number): void {
    this.#change("both", { chunkBytes: bytes });
  }

  /** Connects new clients to another server, as behind a name or a virtual address that moves; resets the existing connections. */
  leadTo(port: number, host = "127.0.0.1"): void {
    this.moveTo(port, host);
    this.cut();
  }

  /** As `leadTo`, but the existing connections stay with their server. */
  moveTo(port: number, host = "127.0.0.1"): void {
    this.#target = { port, host };
  }

  /** Resets all connections. The server still executes the commands that have reached it. */
  cut(): void {
    for (const link of this.#links) link.reset();
    for (const socket of this.#blackholed) socket.resetAndDestroy();
  }

  /** Drops the existing connections without telling either end, as a NAT does. New connections work. */
  forget(): void {
    for (const link of this.#links) link.isForgotten = true;
  }

  /**
   * Swallows one reply and resets its client's connection, so that the command is executed and unanswered. The reply is the next one, or the
   * next one after a request that contains the words of `request`.
   */
  cutBeforeReply(request?: string): void {
    this.#pendingCut = { request };
  }

  /** Waits once for the trigger: holds that direction back from then on, and calls `caught`. `flush` lets the bytes go. */
  catchNext(trigger: Trigger, caught: () => void): void {
    this.#catch = { trigger, caught };
  }

  catchNone(): void {
    this.#catch = undefined;
  }

  /** Refuses new connections (ECONNREFUSED). Existing connections stay. */
  async refuse(on: boolean): Promise<void> {
    if (on) {
      this.#server?.close();
      this.#server = undefined;
      return;
    }
    if (this.#server !== undefined) return;
    const server = createServer({ allowHalfOpen: true }, (client) => this.#accept(client));
    this.#server = server.listen(this.port, "127.0.0.1");
    await once(server, "listening");
    if (this.#isUnref) server.unref();
  }

  /** Holds back both directions; new connections are accepted but reach no server. */
  blackhole(on: boolean): void {
    this.#blackhole = on;
    if (on) this.drop();
    else this.#heal();
  }

  /** Restores the network. Connections that lost bytes are reset; a refusing proxy listens again asynchronously. */
  pass(): void {
    this.#blackhole = false;
    this.#pendingCut = undefined;
    this.#catch = undefined;
    this.#change("both", harmlessRules());
    this.#heal();
    this.flush();
    // Fails only if another process took the port, and then the run should fail.
    void this.refuse(false);
  }

  async close(): Promise<void> {
    const server = this.#server;
    const closed = server === undefined ? undefined : once(server, "close");
    await this.refuse(true);
    for (const link of this.#links) link.destroy();
    for (const socket of this.#blackholed) socket.destroy();
    await closed;
    releasePort(this.port);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #accept(client: Socket): void {
    this.wasUsed = true;
    if (this.#isUnref) client.unref();
    if (this.#blackhole) {
      this.#blackholed.add(client);
      client.on("error", () => {}).on("close", () => this.#blackholed.delete(client));
      client.on("end", () => client.destroy()).resume();
      return;
    }
    const link: Link = new Link(
      client,
      {
        ...this.#rules,
        target: this.#target,
        onRequest: (bytes, from) => this.#watch(bytes, from),
        intercepts: (bytes, from) => {
          this.#holdIfTriggered("node", bytes);
          return this.#cutsReply(from);
        },
      },
      () => this.#links.delete(link),
    );
    if (this.#isUnref) link.unref();
    this.#links.add(link);
  }

  #watch(bytes: Buffer, link: Link): void {
    this.#holdIfTriggered("client", bytes);
    const { request } = this.#pendingCut ?? {};
    if (request !== undefined && bytes.includes(request)) this.#pendingCut = { request, link };
  }

  #holdIfTriggered(from: Trigger["from"], bytes: Buffer): void {
    if (this.#catch?.trigger.from !== from) return;
    const { trigger, caught } = this.#catch;
    if (!trigger.mark.test(bytes.toString("latin1"))) return;
    this.#catch = undefined;
    this.hold(trigger.keeps);
    caught();
  }

  #cutsReply(link: Link): boolean {
    const pendingCut = this.#pendingCut;
    if (pendingCut === undefined || (pendingCut.request !== undefined && pendingCut.link !== link))
      return false;
    this.#pendingCut = undefined;
    return true;
  }

  #heal(): void {
    this.#change("both", { dropping: false });
    for (const link of this.#links) if (link.up.broken || link.down.broken) link.reset();
    for (const socket of this.#blackholed) socket.resetAndDestroy();
  }

  #change(direction: Direction, rules: Partial<LaneRules>): void {
    if (direction !== "down") Object.assign(this.#rules.up, rules);
    if (direction !== "up") Object.assign(this.#rules.down, rules);
  }

  #lanes(direction: Direction): Lane[] {
    return [...this.#links].flatMap(({ up, down }) =>
      direction === "both" ? [up, down] : [direction === "up" ? up : down],
    );
  }
}

/** A message with this mark, and the direction to hold back: that of the message, or that of its reply. */
export interface Trigger {
  readonly mark: Pick<RegExp, "test">;
  readonly from: "client" | "node";
  readonly keeps: "up" | "down";
}
