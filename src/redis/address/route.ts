/**
 * What lies between this client and its server, and whether Sentinels watch that server (M5).
 * Trusted: the kernel relies on this file to call no address fixed that a name, a proxy or a NAT can move.
 */
import { isIP } from "node:net";

import type { Route } from "../connection.ts";
import type { Link } from "../link.ts";
import type { Query } from "../reader.ts";
import { addressesOf, hostIn } from "./name-lookups.ts";

const OWN_CONNECTION: Query<unknown> = {
  name: "CLIENT INFO",
  ask: (server) => server.call("CLIENT", "INFO"),
};
const HELLO_CHANNEL: Query<unknown> = {
  name: "Sentinels",
  ask: (server) => server.call("PUBSUB", "CHANNELS", "__sentinel__:hello"),
};

/** Compares both ends of the connection, as the client and the server see them. Without those, only another port shows a proxy. */
export async function routeOf(link: Link, serversPort: number): Promise<Route> {
  const { endpoint, ends } = link.server?.connection.way ?? {};
  const seen = /\baddr=\S+ laddr=\S+/.exec(String(await link.read(OWN_CONNECTION).catch(() => "")))?.[0];
  if (endpoint === undefined) return "direct";
  if (ends === undefined || seen === undefined) return endpoint.port === serversPort ? "direct" : "forwarded";
  if (seen.replaceAll(/\[::ffff:([\d.]+)\]/g, "$1") !== ends) return "forwarded";
  return isIP(endpoint.host) !== 0 || endpoint.host === "localhost" ? "fixed" : "direct";
}

/** Whether the name has none of the addresses that it had when the session was dialled. False if it wasn't resolved then. */
export function resolvesElsewhere({ name, probe }: Link): boolean {
  const [before = [], now] = [probe?.addresses, addressesOf(hostIn(name))];
  return (
    before.length > 0 &&
    now.length > 0 &&
    !before.some((one) => now.some(({ address }) => address === one.address))
  );
}

/** Whether it names a host other than this machine. A local port, as of a sidecar or a tunnel, has no meaning for other clients. */
export function isRemote({ name }: Link): boolean {
  return /^(?!(?:localhost|127\.[\d.]+|\[?::1\]?):\d)[^/]+:\d+(?:\/\d+)?$/.test(name);
}

/** False if the server hides its channels. */
export async function isWatchedBySentinels(link: Link): Promise<boolean> {
  const channels = await link.read(HELLO_CHANNEL).catch(() => []);
  return Array.isArray(channels) && channels.length > 0;
}
