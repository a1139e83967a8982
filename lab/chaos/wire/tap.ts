/** Reads along on the Redis connections of this process, whichever client library opens them. It changes no byte. */
import { Socket, type TcpNetConnectOpts } from "node:net";

import { Push, RespReader, type Value } from "./resp.ts";

export type OnReply = (reply: Value) => void;

export interface Tap {
  /** Called for every outgoing TCP connection. Returns whether it leads to a server of the scenario. */
  dialled(host: string, port: number): boolean;
  /** Called before a command is sent. The function that it returns gets the reply before the client library does. */
  sent(command: readonly string[], port: number): OnReply | undefined;
}

export function tapSockets(tap: Tap): void {
  const connect = Reflect.get(Socket.prototype, "connect") as (this: Socket, ...args: unknown[]) => Socket;
  Socket.prototype.connect = function (this: Socket, ...args: unknown[]) {
    // `net.connect` passes its arguments as one array.
    const [first, second] = Array.isArray(args[0]) ? (args[0] as unknown[]) : args;
    const { host, port } = (
      typeof first === "object" ? first : { port: first, host: second }
    ) as TcpNetConnectOpts;
    // `connect` resets `write`, so it comes first.
    connect.apply(this, args);
    if (Number(port) > 0 && tap.dialled(typeof host === "string" ? host : "localhost", Number(port)))
      readAlong(this, (command) => tap.sent(command, Number(port)));
    return this;
  };
}

function readAlong(socket: Socket, sent: (command: readonly string[]) => OnReply | undefined): void {
  const [commands, replies] = [new RespReader(), new RespReader()];
  /** By the number of the command. */
  const waiting = new Map<number, OnReply>();
  let [asked, answered, hasSubscribed] = [0, 0, false];
  const heardCommand = (command: readonly string[]): void => {
    // Its confirmations are not one reply.
    if (/subscribe$/i.test(command[0] ?? "")) return void (hasSubscribed = true);
    const onReply = sent(command);
    if (onReply !== undefined) waiting.set(asked, onReply);
    asked++;
  };
  const heardReply = (reply: Value): void => {
    if (reply instanceof Push || (hasSubscribed && Array.isArray(reply))) return;
    const onReply = waiting.get(answered);
    waiting.delete(answered++);
    onReply?.(reply);
  };
  const [write, push] = [
    socket.write.bind(socket) as (...args: unknown[]) => boolean,
    socket.push.bind(socket),
  ];
  socket.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
    const bytes =
      typeof chunk === "string"
        ? Buffer.from(chunk, typeof rest[0] === "string" ? (rest[0] as BufferEncoding) : "utf8")
        : Buffer.from(chunk);
    for (const command of commands.read(bytes)) heardCommand([command].flat().map(String));
    return write(chunk, ...rest);
  };
  socket.push = (chunk: Buffer | null, encoding) => {
    if (chunk !== null) for (const reply of replies.read(chunk)) heardReply(reply);
    return push(chunk, encoding);
  };
}
