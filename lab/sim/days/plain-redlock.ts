/** The Redlock algorithm as redis.io describes it: SET NX on every server, a majority, and no queue. It is the yardstick of a day. */
import type { Network, Stream } from "../network.ts";
import type { SimProcess } from "../process.ts";
import { quorumOf } from "../promised.ts";
import type { SimServer } from "../server.ts";

const TTL_MS = 10_000;
/** Ends a split vote beside a hung server. It outlasts a stall, and leaves most of the ttl. */
const GIVE_UP_MS = 3_000;

export class PlainRedlock {
  readonly #process: SimProcess;
  readonly #clock: Network["clock"];
  readonly #links: readonly { readonly server: SimServer; readonly out: Stream; readonly back: Stream }[];
  #tries = 0;

  constructor(process: SimProcess, servers: readonly SimServer[], network: Network) {
    this.#process = process;
    this.#clock = network.clock;
    this.#links = servers.map((server) => ({
      server,
      out: network.stream(process.name, server.name),
      back: network.stream(server.name, process.name),
    }));
  }

  /** One try. Runs `body` if it gets the lock. */
  async tryUsing(key: string, body: () => Promise<void>): Promise<void> {
    const value = `${this.#process.name}-${++this.#tries}`;
    if (await this.#set(key, value)) await body();
    for (const { server, out } of this.#links)
      out.send(this.#process.localNow, () => server.perform(() => server.deleteIfEqual(key, value)));
  }

  #set(key: string, value: string): Promise<boolean> {
    const process = this.#process;
    const quorum = quorumOf(this.#links.length);
    let [grants, refusals] = [0, 0];
    return new Promise((resolve) => {
      const count = (isGranted: boolean): void => {
        if (isGranted ? ++grants >= quorum : ++refusals > this.#links.length - quorum) resolve(isGranted);
      };
      process.after(GIVE_UP_MS, () => resolve(false));
      for (const { server, out, back } of this.#links) {
        const reply = (isGranted: boolean) =>
          back.send(this.#clock.now(), () => process.deliver(() => count(isGranted)));
        out.send(process.localNow, () => {
          if (server.state === "dead") reply(false);
          else server.perform(() => reply(server.setIfAbsent(key, value, TTL_MS)));
        });
      }
    });
  }
}
