/**
 * Picks ports below the ephemeral range. An ephemeral port could be taken by an outgoing connection while its server is down, and
 * a reconnecting client could even connect to itself.
 *
 * The port of a killed server looks free to other runs on this machine, whose clients would then meet ours on one server. So a port is
 * reserved by binding the UDP port of the same number. That leaves TCP alone, and ends with this process.
 */
import { randomInt } from "node:crypto";
import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { createServer } from "node:net";

const FIRST = 12_000;
const END = 32_000;
const TRIES = 50;

/** The UDP sockets, by the port that `freePort` returned. */
const reservations = new Map<number, readonly Socket[]>();

/** Reserves the port, and the one at offset `alsoAbove`, until `releasePort`. */
export async function freePort(alsoAbove = 0): Promise<number> {
  for (let tries = 0; tries < TRIES; tries++) {
    const port = randomInt(FIRST, END - alsoAbove);
    if (await reservePort(port, alsoAbove)) return port;
  }
  throw new Error(`no free port found between ${FIRST} and ${END} in ${TRIES} tries`);
}

/** Resolves to false if one of the ports is reserved or in use. */
export async function reservePort(port: number, alsoAbove = 0): Promise<boolean> {
  const sockets: Socket[] = [];
  for (const each of new Set([port, port + alsoAbove])) {
    const socket = createSocket("udp4").unref();
    sockets.push(socket);
    if ((await binds(socket, each)) && (await isFree(each))) continue;
    for (const bound of sockets) bound.close();
    return false;
  }
  reservations.set(port, sockets);
  return true;
}

export function releasePort(port: number): void {
  for (const socket of reservations.get(port) ?? []) socket.close();
  reservations.delete(port);
}

/** Where UDP is forbidden, ports are used without a reservation. */
function binds(socket: Socket, port: number): Promise<boolean> {
  return new Promise((resolve) => {
    socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code !== "EADDRINUSE"));
    socket.bind({ port, address: "127.0.0.1", exclusive: true }, () => resolve(true));
  });
}

async function isFree(port: number): Promise<boolean> {
  const server = createServer();
  try {
    server.listen(port, "127.0.0.1");
    await once(server, "listening");
  } catch {
    return false;
  }
  server.close();
  await once(server, "close");
  return true;
}
