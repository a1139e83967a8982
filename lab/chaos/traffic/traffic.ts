/** Makes the copies of a program contend: gives each a port and sends it the user's requests, or runs the user's load tool. */
import { once, setMaxListeners } from "node:events";
import {
  createServer,
  type IncomingMessage,
  request,
  type RequestOptions,
  type Server,
  type ServerResponse,
} from "node:http";
import { type AddressInfo, connect } from "node:net";
import { pipeline } from "node:stream";
import { setTimeout } from "node:timers/promises";

import type { Work } from "../definition/scenario.ts";
import { monotonicMs } from "../machine/monotonic.ts";
import { freePort, releasePort } from "../machine/ports.ts";
import { within } from "../machine/wait-for.ts";
import { ProcessGroup } from "../program/process-group.ts";
import type { ClientNote } from "../run/notes.ts";
import { requestFrom } from "./requests.ts";

/** The name of the load tool in notes and output. */
export const LOAD = "load";
/** Requests in flight to each copy, and the rest after each. More would measure the machine, not the locks. */
const [SENDERS, REST_MS] = [2, 25];
const RETRY_MS = 200;
/** After this time without a reply, a sender goes on, so that it keeps contending. The request stays open: closing it could abort its call. */
const REPLY_MS = 10_000;
/** How long the load tool waits for all copies to listen: if it needs their address, and if it may be feeding a queue. */
const [SERVICE_START_MS, START_MS] = [20_000, 5_000];
const DRAIN_MS = 2_000;
/** Reaches a copy on 127.0.0.1 or on ::1. */
const HOST = { host: "localhost", autoSelectFamily: true } as const;

export interface TrafficTerms {
  readonly work: Work;
  readonly clients: readonly string[];
  /** Whether a fault has stopped or killed the copy. */
  readonly isAway: (client: string) => boolean;
  readonly noted: (note: ClientNote) => void;
  readonly printed: (line: string) => void;
}

interface Copy {
  readonly client: string;
  readonly port: number;
  readonly replies: Map<string, number>;
}

export class Traffic {
  readonly #terms: TrafficTerms;
  readonly #copies: readonly Copy[];
  /** No new request begins after the first; the second aborts those in flight. */
  readonly #ending = new AbortController();
  readonly #closing = new AbortController();
  #running: Promise<unknown> = Promise.resolve();
  #tool: ProcessGroup | undefined;
  #balancer: Server | undefined;
  #turns = 0;

  private constructor(terms: TrafficTerms, copies: readonly Copy[]) {
    this.#terms = terms;
    this.#copies = copies;
    setMaxListeners(0, this.#ending.signal, this.#closing.signal);
  }

  /** Undefined if the work has no use for ports. */
  static async open(terms: TrafficTerms): Promise<Traffic | undefined> {
    const { requests, load, env = {} } = terms.work;
    if ((requests ?? load) === undefined && !Object.values(env).some((value) => value.includes("{port}")))
      return undefined;
    const copies = terms.clients.map(async (client) => ({
      client,
      port: await freePort(),
      replies: new Map(),
    }));
    return new Traffic(terms, await Promise.all(copies));
  }

  portOf(client: string): number | undefined {
    return this.#copies.find((copy) => copy.client === client)?.port;
  }

  /** `env`: the variables of the load tool. */
  start(env: Readonly<Record<string, string>>): void {
    const { work, noted } = this.#terms;
    const { requests, load } = work;
    if ((requests ?? load) === undefined) return;
    for (const copy of this.#copies) noted({ type: "served", ...copy });
    const senders = this.#copies.flatMap((copy) =>
      requests ? Array.from({ length: SENDERS }, (_, first) => this.#send(copy, requests, first)) : [],
    );
    // Each rejects when the traffic ends.
    this.#running = Promise.allSettled([
      ...senders,
      ...(load === undefined ? [] : [this.#runTool(load, env)]),
    ]);
  }

  /** Lets the requests in flight finish. */
  async end(): Promise<void> {
    this.#ending.abort();
    this.#tool?.signal("SIGTERM");
    await within(this.#running, DRAIN_MS);
    await this.#tool?.kill();
  }

  async close(): Promise<void> {
    this.#ending.abort();
    this.#closing.abort();
    await this.#tool?.kill();
    await this.#running;
    this.#balancer?.close().closeAllConnections();
    for (const { port } of this.#copies) releasePort(port);
  }

  #sleep(ms: number): Promise<void> {
    return setTimeout(ms, undefined, { signal: this.#ending.signal });
  }

  /** Every copy goes through the same list, so they want the same keys. */
  async #send(copy: Copy, requests: readonly string[], first: number): Promise<never> {
    for (let turn = first; ; turn++) {
      const { body, ...options } = requestFrom(
        requests[turn % requests.length] ?? "",
        this.#terms.work.headers ?? [],
      );
      const wasAnswered = await new Promise<boolean>((resolve) => {
        const sent = this.#request(copy, { ...options, timeout: REPLY_MS });
        sent.on("timeout", () => resolve(true));
        sent.on("response", (reply) => reply.resume().on("error", () => {}));
        sent.on("close", () => resolve(copy.replies.size > 0)).end(body);
      });
      // Jitter keeps the copies from taking turns without ever meeting.
      await this.#sleep(wasAnswered ? 2 * REST_MS * Math.random() : RETRY_MS);
    }
  }

  #request({ port, replies }: Copy, options: RequestOptions): ReturnType<typeof request> {
    return request({ ...options, ...HOST, port, agent: false, signal: this.#closing.signal })
      .on("error", () => {})
      .on("response", ({ statusCode }) =>
        replies.set(`${statusCode}`, (replies.get(`${statusCode}`) ?? 0) + 1),
      );
  }

  async #runTool(command: string, env: Readonly<Record<string, string>>): Promise<never> {
    const { noted, printed } = this.#terms;
    this.#balancer = createServer((incoming, outgoing) => this.#forward(incoming, outgoing));
    await once(this.#balancer.listen(0, "127.0.0.1"), "listening");
    const url = `http://127.0.0.1:${(this.#balancer.address() as AddressInfo).port}`;
    const urls = this.#copies.map(({ port }) => `http://localhost:${port}`).join(",");
    const end = monotonicMs() + (/\{url\}|CHAOS_URL/.test(command) ? SERVICE_START_MS : START_MS);
    for (const { port } of this.#copies)
      while (monotonicMs() < end && !(await accepts(port))) await this.#sleep(RETRY_MS);
    noted({ type: "load", client: LOAD });
    for (; ; await this.#sleep(RETRY_MS)) {
      this.#ending.signal.throwIfAborted();
      const words = ["sh", "-c", command.replaceAll("{url}", url)];
      const tool = (this.#tool = new ProcessGroup(
        words,
        { ...env, CHAOS_URL: url, CHAOS_URLS: urls },
        printed,
      ));
      const failure = await tool.ended;
      if (failure !== undefined && !this.#ending.signal.aborted)
        noted({ type: "load", client: LOAD, failure: tool.described(failure) });
    }
  }

  /** Like a load balancer, gives each request to the next copy that runs, also within one connection. */
  #forward(incoming: IncomingMessage, outgoing: ServerResponse): void {
    const running = this.#copies.filter(({ client }) => !this.#terms.isAway(client));
    const copy = running[this.#turns++ % running.length];
    if (copy === undefined) return void outgoing.writeHead(503).end();
    const { connection: _, ...headers } = incoming.headers;
    const sent = this.#request(copy, { method: incoming.method, path: incoming.url, headers });
    sent.on("error", () => (outgoing.headersSent ? outgoing.destroy() : outgoing.writeHead(502).end()));
    sent.on("response", (reply) => {
      // The caller has left, so `pipeline` would throw.
      if (outgoing.destroyed) return void reply.destroy();
      const { connection: __, ...own } = reply.headers;
      pipeline(reply, outgoing.writeHead(reply.statusCode ?? 502, own), () => {});
    });
    incoming.on("error", () => sent.destroy()).pipe(sent);
  }
}

function accepts(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ ...HOST, port }, () => resolve(Boolean(socket.destroy())));
    socket.on("error", () => resolve(false));
  });
}
