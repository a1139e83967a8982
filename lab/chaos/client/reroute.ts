/**
 * Sentinels and a Redis Cluster announce the servers' own ports, so a user's code would bypass its proxies. A `natMap` cannot be given to
 * an unchanged program, so its sockets are rerouted instead.
 */
import { Socket, type TcpNetConnectOpts } from "node:net";

/** By a server's port on 127.0.0.1: the port of this client's proxy for it. */
export type Routes = Readonly<Record<string, number>>;

export function rerouteSockets(routes: Routes): void {
  const connect = Reflect.get(Socket.prototype, "connect") as (this: Socket, ...args: unknown[]) => Socket;
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    // `net.connect` passes its arguments as one array, which Node.js has marked: it must be changed in place.
    const list = Array.isArray(args[0]) ? (args[0] as unknown[]) : args;
    const options = list[0] as Partial<TcpNetConnectOpts> | undefined;
    const port = options?.host === "127.0.0.1" ? routes[String(options.port)] : undefined;
    if (port !== undefined) list[0] = { ...options, port };
    return connect.apply(this, args);
  };
}
