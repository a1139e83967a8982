/**
 * Why a first connection fails without a word. A TLS port hangs up on plain commands, and so do twemproxy and a proxy without a server;
 * a plain port ignores a TLS handshake. Connections of our own tell these apart. They send no credentials.
 */
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Cause } from "../../support/cause.ts";
import type { Clock, Instant } from "../../clock/clock.ts";
import { Latch } from "../../clock/latch.ts";
import { afterRunning } from "../../clock/running-time.ts";
import { nameIn } from "../address/server-name.ts";
import type { ConnectionTimes, Endpoint } from "../connection.ts";
import type { Trouble } from "../trouble.ts";

/** Some TLS servers reply to plain text with an alert. */
const NO_REPLY: readonly Cause[] = ["hung-up", "not-redis", "dial-given-up"];
const NO_HANDSHAKE: readonly Cause[] = ["connect-timeout", "no-handshake", "dial-given-up"];

const EXPECTS_TLS: Trouble = {
  cause: "expects-tls",
  detail: "this port expects TLS, and the connection was made without it",
};
const EXPECTS_NO_TLS: Trouble = {
  cause: "expects-no-tls",
  detail: "this port answers without TLS, and the connection was made with it",
};
const LIMITED_PROXY: Trouble = {
  cause: "limited-proxy",
  detail:
    "a proxy such as twemproxy is at this address: it answers PING, and hangs up at other commands that holdfast needs",
};

const BY_PROXY =
  " at the first command (a proxy does that if it has no server, or does not pass the command on)";
export const MAY_BE_FULL = " (over TLS, a server at maxclients hangs up like this)";

/** Dials fail every second. Their diagnosis is repeated less often. */
const FINDING_MS = 5_000;

const PING = "*1\r\n$4\r\nPING\r\n";
const TIME = "*1\r\n$4\r\nTIME\r\n";

/** The reason of a failed dial if nothing more is known. */
export function undiagnosed(trouble: Trouble, endpoint: Endpoint | undefined): Trouble {
  const byProxy = trouble.cause === "hung-up" ? BY_PROXY : "";
  return { ...trouble, detail: trouble.detail + byProxy + (mayBeFull(trouble, endpoint) ? MAY_BE_FULL : "") };
}

/** Redis turns a client away before the handshake, so its error is never sent. */
export function mayBeFull({ cause }: Trouble, endpoint: Endpoint | undefined): boolean {
  return endpoint?.isTls === true && (cause === "no-handshake" || cause === "hung-up");
}

export class Diagnosis {
  readonly #clock: Clock;
  readonly #times: ConnectionTimes;
  #last: { readonly at: Instant; readonly of: string; readonly finding: Trouble | undefined } | undefined;

  constructor(clock: Clock, times: ConnectionTimes) {
    this.#clock = clock;
    this.#times = times;
  }

  static canExplain(cause: Cause, { isTls }: Endpoint): boolean {
    return (isTls ? NO_HANDSHAKE : NO_REPLY).includes(cause);
  }

  /** A better reason, within half a connect timeout. Never rejects. */
  async explain(trouble: Trouble, endpoint: Endpoint, signal: AbortSignal): Promise<Trouble> {
    const [at, of] = [this.#clock.coarseNow(), `${endpoint.host} ${endpoint.port} ${endpoint.isTls}`];
    if (this.#last?.of !== of || at - this.#last.at > FINDING_MS)
      this.#last = { at, of, finding: await this.#examine(endpoint, signal) };
    return this.#last.finding ?? undiagnosed(trouble, endpoint);
  }

  async #examine({ host, port, isTls }: Endpoint, signal: AbortSignal): Promise<Trouble | undefined> {
    const latch = new Latch(this.#clock, this.#times.connectTimeoutMs / 2, [signal], afterRunning);
    const sockets: Socket[] = [];
    let isOver = false;
    const own = (socket: Socket): Socket => {
      sockets.push(socket.on("error", () => {}));
      return this.#times.unref === true ? socket.unref() : socket;
    };
    const find = async (): Promise<Trouble | undefined> => {
      const plain = own(connect({ host, port }));
      const pong = await replyTo(PING, plain);
      if (isTls) return /^[-+]/.test(pong) ? EXPECTS_NO_TLS : undefined;
      // After other errors, such as that of a full server, Redis itself hangs up.
      if (/^(\+PONG|-NOAUTH)/.test(pong))
        return (await replyTo(TIME, plain)) === "" ? LIMITED_PROXY : undefined;
      if (isOver) return undefined;
      // Nothing is sent after the handshake, so the certificate does not matter.
      const secure = connectTls({ host, port, rejectUnauthorized: false, servername: nameIn(host) });
      return (await shakesHands(own(secure))) ? EXPECTS_TLS : undefined;
    };
    const finding = await Promise.race([latch.settled, find().catch(() => undefined)]);
    isOver = true;
    latch.settle();
    for (const socket of sockets) socket.destroy();
    return finding;
  }
}

/** The start of the reply; empty if the connection ends instead. */
export function replyTo(command: string, socket: Socket): Promise<string> {
  return new Promise((resolve) => {
    socket.once("data", (reply: Buffer) => resolve(reply.toString("latin1", 0, 64)));
    socket.once("close", () => resolve(""));
    socket.write(command);
  });
}

/** An alert, such as that for a missing client certificate, is TLS too. */
function shakesHands(socket: Socket): Promise<boolean> {
  return new Promise((resolve) => {
    socket.once("secureConnect", () => resolve(true));
    socket.once("error", (error) => resolve(/\balert\b/.test(error.message)));
    socket.once("close", () => resolve(false));
  });
}
