/** A command's own connection to a server. It is a `Link`, so it finds the server, logs in and reconnects as a locker does. */
import { machine } from "../locker/environment.ts";
import { clientName } from "../node/client-name.ts";
import type { Settings } from "../options/settings.ts";
import { ConnectionEndedError, type NodeInput } from "../redis/connection.ts";
import { Link } from "../redis/link.ts";
import { TroubleError } from "../redis/trouble.ts";
import { READER } from "./onlookers.ts";
import { sleep } from "./time.ts";

/** A server that is silent for longer counts as unreachable, unless `nodeTimeoutMs` allows it more. */
export const TIMEOUT_MS = 2_000;

export type LinkSettings = Pick<Settings, "connectTimeoutMs" | "nodeTimeoutMs">;

/** An error that the server replied with, as opposed to a lost connection. */
export function isRefusal(error: unknown): boolean {
  return !(error instanceof NotConnectedError);
}

class NotConnectedError extends TroubleError {}

export class ServerLink extends Link implements AsyncDisposable {
  /** Resolves when the first dial has succeeded or failed. */
  readonly opened: Promise<void>;

  /** Shares its connection with no locker: a test lock that blocks must not block reads, and a subscriber can send nothing else. */
  constructor(input: NodeInput, { connectTimeoutMs, nodeTimeoutMs }: LinkSettings) {
    const silenceMs = Math.max(TIMEOUT_MS, nodeTimeoutMs);
    super(machine.servers(), input, {
      connectTimeoutMs,
      silenceMs,
      clientName: clientName(READER),
      isExclusive: true,
    });
    this.opened = new Promise((resolve) => this.open({ up: () => resolve(), down: () => resolve() }));
  }

  /** Rejects with the server's error, or with the reason why the connection is down. */
  override call(command: string, ...args: (string | number)[]): Promise<unknown> {
    return this.#explained(super.call(command, ...args));
  }

  /** Lasts until `session` changes. */
  subscribe(channel: string, heard: (message: string) => void): Promise<void> {
    const subscribing = this.server?.connection.subscribe(channel, heard);
    return this.#explained(subscribing ?? Promise.reject(new ConnectionEndedError()));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #explained<T>(reply: Promise<T>): Promise<T> {
    try {
      return await reply;
    } catch (error) {
      if (!(error instanceof ConnectionEndedError)) throw error;
      // A request can notice the closed socket before the connection has the reason.
      if (this.isReady) await sleep(0);
      throw new NotConnectedError(this.isReady ? error.trouble : this.lastError);
    }
  }
}
