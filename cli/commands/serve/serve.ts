/** `holdfast serve`: a live, read-only web page of the fleet, with metrics. */
import { randomBytes } from "node:crypto";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { type AddressInfo, isIP } from "node:net";

import { type FleetView, FleetWatch, messageOf, shown, variable } from "../../../src/for-cli.ts";
import type { Command } from "../../command.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, parseDuration, requireNodes } from "../../flags.ts";
import { fleetToJson } from "../../fleet/fleet-view.ts";
import type { Terminal } from "../../output/terminal.ts";
import { checkAccess, type Gate, isLoopback } from "./gate.ts";
import { describeFreeKey } from "./key-lookup.ts";
import { renderMetrics } from "./metrics.ts";
import { renderPage, renderTokenPage } from "./page.ts";
import { RecentEvents } from "./recent-events.ts";
import { type LockQuery, parseLockQuery, renderSnapshot } from "./snapshot.ts";

const HELP = `usage: holdfast serve [--port 7379] [--host 127.0.0.1] [--name NAME]
                      [--token TOKEN] [--every 2s] [--nodes ...]

Shows nodes and locks live on a read-only web page. /fleet.json has the same as
JSON, /metrics is for Prometheus. Takes a test lock on each node every 3 s. With
a read-only user it takes none, and reports what it can read. Ctrl-C ends it.
The page keeps the last 100 changes of nodes, and the last 100 former holders.
While too few nodes answer, it keeps the last known locks, marked as old.

  --port 7379    port; 0 for any free one (default 7379)
  --host ADDR    address to listen on (default 127.0.0.1: only this machine)
  --token TOKEN  the access token, required if other machines can connect. ps
                 shows it, but not HOLDFAST_SERVE_TOKEN in the environment. Open
                 /?token=TOKEN in a browser; other clients send the header
                 Authorization: Bearer TOKEN
  --name NAME    accept this host name, besides localhost and IP addresses; for
                 several: --name A --name B
  --every 2s     polling interval (default 2s, at least 100ms)

The page uses HTTP, not HTTPS. For access from other machines, put an HTTPS
proxy in front, or use ssh -L 7379:127.0.0.1:7379.

exit codes: 0 ended by a signal; ${EXIT.failed} cannot listen on this address`;

const EVERY_MS_MIN = 100;
/** A shorter token could be guessed. */
const TOKEN_LENGTH_MIN = 16;
const PORT_MAX = 65_535;

export const serveCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      port: { type: "string", default: "7379" },
      host: { type: "string", default: "127.0.0.1" },
      name: { type: "string", multiple: true, default: [] },
      token: { type: "string" },
      every: { type: "string", default: "2s" },
    });
    if (positionals.length > 0) throw new UsageError(`unexpected ${shown(positionals[0])}`);
    const { host } = values;
    const port = parsePort(values.port);
    const gate: Gate = {
      names: new Set([host, ...values.name].map((each) => each.toLowerCase())),
      token: checkToken(host, values.token ?? variable("HOLDFAST_SERVE_TOKEN")),
    };
    const everyMs = Math.max(EVERY_MS_MIN, parseDuration("--every", values.every));
    await using watch = new FleetWatch(requireNodes(lockerOptions(values)), everyMs);
    return await new FleetServer(gate, watch, out).serve(everyMs, host, port);
  },
};

function parsePort(text: string): number {
  const port = Number(text);
  if (text.trim() === "" || !Number.isInteger(port) || port < 0 || port > PORT_MAX)
    throw new UsageError(`--port must be a number from 0 to ${PORT_MAX}, got ${shown(text)}`);
  return port;
}

function shownHost(host: string): string {
  return isIP(host) === 0 ? shown(host) : host;
}

function checkToken(host: string, token: string | undefined): string | undefined {
  if (token === undefined || token === "") {
    if (isLoopback(host)) return undefined;
    throw new UsageError(
      `other machines can connect to ${shownHost(host)}: give a token (HOLDFAST_SERVE_TOKEN or --token), or listen on 127.0.0.1`,
    );
  }
  if (token.length < TOKEN_LENGTH_MIN || /[\s\p{Cc}]/u.test(token))
    throw new UsageError(
      `the token must have ${TOKEN_LENGTH_MIN} characters or more, and no space or control character`,
    );
  return token;
}

/** Upper bound of open event streams. */
const STREAMS_MAX = 100;
/** Responses cached until the next poll, so that tabs with the same filter share one. */
const CACHED_RESPONSES_MAX = 100;

class FleetServer {
  readonly #gate: Gate;
  readonly #watch: FleetWatch;
  readonly #out: Terminal;
  readonly #streams = new Set<ServerResponse>();
  readonly #responseCache = new Map<string, string>();
  readonly #events = new RecentEvents();
  #view: FleetView | undefined;
  #everyMs = 0;

  constructor(gate: Gate, watch: FleetWatch, out: Terminal) {
    this.#watch = watch;
    this.#gate = gate;
    this.#out = out;
  }

  async serve(everyMs: number, host: string, port: number): Promise<number> {
    this.#everyMs = everyMs;
    const server = createServer((request, response) => this.#handle(request, response));
    try {
      await listen(server, host, port);
    } catch (error) {
      this.#out.error(
        `holdfast serve: ${messageOf(error).replace(host, () => shownHost(host))}; choose another --port or --host`,
      );
      return EXIT.failed;
    }
    const { port: boundPort } = server.address() as AddressInfo;
    this.#out.line(`http://${host.includes(":") ? `[${host}]` : host}:${boundPort}/`);
    const stop = (): void => this.#watch.stop();
    for (const signal of SIGNALS) process.on(signal, stop);
    try {
      await this.#watch.run((view) => this.#publish(view));
    } finally {
      for (const signal of SIGNALS) process.off(signal, stop);
      server.closeAllConnections();
      await new Promise((resolve) => server.close(resolve));
    }
    return EXIT.ok;
  }

  #publish(view: FleetView): void {
    this.#view = view;
    this.#events.add(view);
    this.#responseCache.clear();
    if (this.#streams.size === 0) return;
    const event = renderEvent(view);
    // A slow client skips this event.
    for (const each of this.#streams) if (!each.writableNeedDrain) each.write(event);
  }

  #handle(request: IncomingMessage, response: ServerResponse): void {
    const url = parseUrl(request);
    const { host, authorization, cookie } = request.headers;
    const path = url.pathname;
    const query = url.search;
    const verdict = checkAccess(
      { method: request.method, path, host, authorization, cookie, query },
      this.#gate,
    );
    for (const [name, value] of HEADERS) response.setHeader(name, value);
    switch (verdict.kind) {
      case "refused":
        if (verdict.status === 401 && path === "/") return sendPage(response, 401, renderTokenPage);
        return sendText(response, verdict.status, `${verdict.reason}\n`);
      case "cookie":
        response.setHeader("set-cookie", verdict.cookie);
        response.writeHead(303, { location: "/" }).end();
        return;
      case "welcome":
        if (path === "/events" && request.headers.accept === JSON_TYPE)
          return this.#sendSnapshot(url.searchParams, response);
        return this.#route(path, response);
    }
  }

  #route(path: string, response: ServerResponse): void {
    const view = this.#view;
    if (path === "/") return sendPage(response, 200, renderPage);
    if (path === "/events") return this.#openStream(response);
    if (path !== "/fleet.json" && path !== "/metrics") return sendText(response, 404, "not found\n");
    if (view === undefined)
      return sendText(response, 503, "the first poll of the nodes has not finished: retry in a second\n");
    if (path === "/metrics") return sendText(response, 200, renderMetrics(view), "text/plain; version=0.0.4");
    sendText(
      response,
      200,
      `${JSON.stringify({ ...fleetToJson(view), events: this.#events.lists })}\n`,
      JSON_TYPE,
    );
  }

  /** The page polls instead of streaming: a browser's six connections per host would allow only six tabs. */
  #sendSnapshot(query: URLSearchParams, response: ServerResponse): void {
    const view = this.#view;
    if (view === undefined) return void response.writeHead(204).end();
    const lockQuery = parseLockQuery(query);
    const name = JSON.stringify(lockQuery);
    const answer = this.#responseCache.get(name) ?? this.#snapshot(view, lockQuery);
    if (this.#responseCache.size < CACHED_RESPONSES_MAX) this.#responseCache.set(name, answer);
    sendText(response, 200, answer, JSON_TYPE);
  }

  #snapshot(view: FleetView, query: LockQuery): string {
    const events = this.#events.lists;
    const freeKey = describeFreeKey(query.filter, view, this.#watch);
    return renderSnapshot(view, query, { everyMs: this.#everyMs, events, freeKey });
  }

  #openStream(response: ServerResponse): void {
    if (this.#streams.size >= STREAMS_MAX)
      return sendText(response, 503, "too many open event streams: close one, or poll /fleet.json\n");
    response.writeHead(200, { "content-type": "text/event-stream; charset=utf-8" });
    this.#streams.add(response);
    response.on("close", () => this.#streams.delete(response)).on("error", () => response.destroy());
    response.write(this.#view === undefined ? ": asking the nodes\n\n" : renderEvent(this.#view));
  }
}

const JSON_TYPE = "application/json";
const SIGNALS: readonly NodeJS.Signals[] = ["SIGINT", "SIGTERM", "SIGHUP"];

/** Forbids caching, framing, referrers and cross-origin reads. */
const HEADERS: readonly (readonly [string, string])[] = [
  ["cache-control", "no-store"],
  ["x-content-type-options", "nosniff"],
  ["x-frame-options", "DENY"],
  ["referrer-policy", "no-referrer"],
  ["cross-origin-resource-policy", "same-origin"],
];

function sendText(response: ServerResponse, status: number, body: string, type = "text/plain"): void {
  response.writeHead(status, { "content-type": `${type}; charset=utf-8` }).end(body);
}

function sendPage(response: ServerResponse, status: number, render: (nonce: string) => string): void {
  const nonce = randomBytes(16).toString("base64");
  response.setHeader(
    "content-security-policy",
    `default-src 'none'; script-src 'nonce-${nonce}'; style-src 'nonce-${nonce}'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'`,
  );
  sendText(response, status, render(nonce), "text/html");
}

/** An invalid URL maps to a path that gives 404. */
function parseUrl({ url = "" }: IncomingMessage): URL {
  try {
    return new URL(url, "http://page");
  } catch {
    return new URL("http://page/unreadable");
  }
}

function renderEvent(view: FleetView): string {
  return `data: ${renderSnapshot(view, { filter: "", order: "age" })}\n\n`;
}

function listen(server: Server, host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen(port, host, () => {
      server.off("error", reject);
      resolve();
    });
  });
}
