/**
 * Counts consecutive round trips, whatever CPU time the client spends between them. Replies are delayed, so a request
 * that doesn't depend on a reply arrives before it, and belongs to the same round trip.
 */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

/** Shorter would count a request that a busy client sends late as another round trip. Longer only takes more time. */
const DELAY_MS = 150;

export interface CountingProxy {
  readonly url: string;
  /** The longest chain of a request, its reply, a later request and so on that any connection has completed. */
  roundTrips(): number;
  close(): void;
}

export async function startCountingProxy(target: { host: string; port: number }): Promise<CountingProxy> {
  const sockets: Socket[] = [];
  let longest = 0;
  const listener = createServer({ noDelay: true }, (client) => {
    const server = connect({ host: target.host, port: target.port, noDelay: true });
    for (const socket of [client, server]) sockets.push(socket.on("error", () => {}));
    let begun = 0;
    let completed = 0;
    client.on("data", (request) => {
      begun = completed + 1;
      server.write(request);
    });
    server.on("data", (reply) => {
      const roundTrip = begun;
      setTimeout(() => {
        completed = roundTrip;
        longest = Math.max(longest, completed);
        client.write(reply);
      }, DELAY_MS);
    });
  });
  await once(listener.listen(0, "127.0.0.1"), "listening");
  return {
    url: `redis://127.0.0.1:${(listener.address() as AddressInfo).port}`,
    roundTrips: () => longest,
    close() {
      listener.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}
