/** The subscriptions of a process to one server's release notices. A missed notice only costs time. */
import type { ConnectionEvents } from "./connection.ts";
import type { DialledConnection } from "./session/dialled-connection.ts";

export interface Channel {
  readonly name: string;
  readonly heard: (message: string) => void;
  /** Called whenever the subscription begins: earlier messages were missed. */
  readonly ready: () => void;
  isListening?: boolean;
}

export class Notices {
  readonly #connect: (events: ConnectionEvents) => DialledConnection;
  readonly #sharesChannels: boolean;
  readonly #channels = new Map<Channel, DialledConnection>();

  /** Without `sharesChannels`, each channel needs its own connection. */
  constructor(connect: (events: ConnectionEvents) => DialledConnection, sharesChannels: boolean) {
    this.#connect = connect;
    this.#sharesChannels = sharesChannels;
  }

  add(channel: Channel): void {
    const [shared] = this.#sharesChannels ? this.#channels.values() : [];
    const connection = shared ?? this.#newConnection();
    this.#channels.set(channel, connection); // Before the dial, which may move the channel's locker to another server.
    if (shared === undefined) connection.open();
    else if (connection.isReady) void this.#subscribe(channel, connection);
  }

  remove(channel: Channel | undefined): void {
    if (channel === undefined) return;
    const connection = this.#channels.get(channel);
    this.#channels.delete(channel);
    channel.isListening = false;
    if (this.#sharesChannels && this.#channels.size > 0) connection?.unsubscribe(channel.name);
    else void connection?.close();
  }

  reconnect(): void {
    for (const connection of this.#channels.values()) connection.break("given up");
  }

  #newConnection(): DialledConnection {
    const own = () => [...this.#channels.keys()].filter((each) => this.#channels.get(each) === connection);
    const connection: DialledConnection = this.#connect({
      up: () => own().forEach((channel) => void this.#subscribe(channel, connection)),
      down: () => own().forEach((channel) => (channel.isListening = false)),
    });
    return connection;
  }

  async #subscribe(channel: Channel, connection: DialledConnection): Promise<void> {
    const { session } = connection;
    try {
      await connection.subscribe(channel.name, channel.heard);
    } catch {
      // NOPERM, for example. Waiters poll meanwhile.
      return connection.redial();
    }
    if (session !== connection.session || !connection.isReady || !this.#channels.has(channel)) return;
    channel.isListening = true;
    channel.ready();
  }
}
