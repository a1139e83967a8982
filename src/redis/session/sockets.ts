/** The beginning and the end of a session's socket, whoever has opened it. */
import type { Socket } from "node:net";

import { afterMicrotasks } from "../../clock/machine-clocks.ts";
import { type DialTerms, SESSION_DONE } from "../connection.ts";

/** TCP keepalive keeps an idle connection in a NAT's table, without sending Redis a command. */
export const KEEP_ALIVE_MS = 30_000;

/** Call once it is connected. */
export function prepare(socket: Socket, { connected, unref }: DialTerms): void {
  const { localAddress, localPort, remoteAddress, remotePort } = socket;
  connected?.(`addr=${endOf(localAddress, localPort)} laddr=${endOf(remoteAddress, remotePort)}`);
  if (unref === true) socket.unref();
  // One write for the first commands. A server that refuses the connection hangs up, and a second write would fail before its reason is read.
  socket.cork();
  afterMicrotasks(() => socket.uncork());
}

function endOf(address = "", port = 0): string {
  return address.includes(":") ? `[${address}]:${port}` : `${address}:${port}`;
}

/** Resets a socket that has failed: after a plain close, the kernel would deliver unsent requests when a partition heals. */
export function destroy(socket: Socket, cause: unknown): void {
  try {
    // Resetting a socket that is shutting down leaks it, and the process never exits. A reset would also wait for a connection under way.
    if (cause === SESSION_DONE || socket.writableEnded || socket.connecting) socket.destroy();
    else socket.resetAndDestroy();
  } catch {
    socket.destroy(); // A TLS socket cannot be reset.
  }
}
