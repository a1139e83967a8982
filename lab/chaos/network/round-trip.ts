/** Puts a server at a given distance. */
import { once } from "node:events";
import { connect } from "node:net";

import type { Proxy } from "./proxy.ts";

const PINGS = 200;

/** Delays replies by `ms` less the proxy's own round trip, which matters below a millisecond. */
export async function setRoundTrip(proxy: Proxy, ms: number): Promise<void> {
  const socket = connect({ port: proxy.port, host: "127.0.0.1", noDelay: true });
  let ownMs = Infinity;
  try {
    for (let ping = 0; ping < PINGS; ping++) {
      const sentAt = performance.now();
      socket.write("PING\r\n");
      await once(socket, "data");
      ownMs = Math.min(ownMs, performance.now() - sentAt);
    }
  } finally {
    socket.destroy();
  }
  proxy.delay(Math.max(0, ms - ownMs), "down");
}
