/**
 * Picks ports below the ephemeral range. An ephemeral port could be taken by an outgoing connection while its server is down, and
 * a reconnecting client could even connect to itself.
 */
import { randomInt } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";

const FIRST = 12_000;
const END = 32_000;
const TRIES = 50;

/** The port at offset `alsoAbove` is also free. */
export async function freePort(alsoAbove = 0): Promise<number> {
  for (let tries = 0; tries < TRIES; tries++) {
    const port = randomInt(FIRST, END - alsoAbove);
    if ((await isFree(port)) && (alsoAbove === 0 || (await isFree(port + alsoAbove)))) return port;
  }
  throw new Error(`no free port found between ${FIRST} and ${END} in ${TRIES} tries`);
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
