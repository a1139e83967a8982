/**
 * Sessions to a URL without options, on Node's own sockets. Loading ioredis would double the time until a new process has its first lock.
 * Trusted: the kernel relies on this file to lead to the server and database that the user named, and to report every reconnect.
 */
import { once } from "node:events";
import { connect, type OnReadOpts, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";

import type { Clock } from "../clock/clock.ts";
import { afterRunning } from "../clock/running-time.ts";
import { resolvable } from "./address/name-lookups.ts";
import type { PlainUrl } from "./address/redis-url.ts";
import { nameIn } from "./address/server-name.ts";
import type { Dialler, DialTerms, Session } from "./connection.ts";
import { addressOf } from "./ioredis/client-options.ts";
import { DirectSocket } from "./session/direct-socket.ts";
import { sendLogin } from "./session/login.ts";
import { destroy, KEEP_ALIVE_MS, prepare } from "./session/sockets.ts";

/** Each piece is parsed before the next is read, so all sockets share it. */
const buffer = Buffer.allocUnsafe(65_536);

export class UrlDialler implements Dialler {
  readonly name: string;
  readonly sharesChannels = true;
  readonly #url: PlainUrl;
  readonly #clock: Clock;

  constructor(url: PlainUrl, clock: Clock) {
    this.name = addressOf(url);
    this.#url = url;
    this.#clock = clock;
  }

  async open(terms: DialTerms): Promise<Session> {
    const { connectTimeoutMs, ended, signal } = terms;
    await resolvable(this.#url, signal);
    signal.throwIfAborted();
    const socket = this.#connect(terms, {
      buffer,
      callback: (length) => (direct.read(buffer, length), true),
    });
    const direct = new DirectSocket(socket);
    socket.on("error", ended).on("close", () => ended("the connection was closed"));
    signal.addEventListener("abort", () => destroy(socket, signal.reason), { once: true });
    const timeout = afterRunning(this.#clock, connectTimeoutMs, () => ended("connect ETIMEDOUT"));
    await once(socket, this.#url.isTls ? "secureConnect" : "connect", { signal }).finally(() =>
      timeout.cancel(),
    );
    prepare(socket.setNoDelay().setKeepAlive(true, KEEP_ALIVE_MS), terms);
    return sessionOn(
      direct,
      sendLogin((args) => direct.ask(args), this.#url, ended),
    );
  }

  #connect({ connectsTo }: DialTerms, onread: OnReadOpts): Socket {
    const { host, port, isTls } = this.#url;
    const socketOptions = { servername: nameIn(host) };
    connectsTo?.({ host, port, isTls, socketOptions });
    const options = { host, port, onread };
    return isTls ? connectTls({ ...options, ...socketOptions }) : connect(options);
  }
}

function sessionOn(direct: DirectSocket, send: Session["send"]): Session {
  const channels = new Map<string, (message: string) => void>();
  return {
    send,
    sendDirectly: direct.send.bind(direct),
    async subscribe(channel, heard) {
      direct.notified ??= (name, message) => channels.get(name)?.(message);
      channels.set(channel, heard);
      await send(["subscribe", channel]);
    },
    unsubscribe: (channel) => (channels.delete(channel), send(["unsubscribe", channel])),
  };
}
