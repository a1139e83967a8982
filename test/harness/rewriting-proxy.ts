/** A proxy that rewrites commands and replies, to imitate another server. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";

export type Rewrite = (command: readonly string[]) => readonly string[];

/** `replacements` maps texts in replies to replacements of the same length. */
export async function startRewritingProxy(
  target: string,
  rewrite: Rewrite,
  replacements: Readonly<Record<string, string>> = {},
): Promise<{ readonly url: string; stop(): Promise<void> }> {
  const { hostname, port } = new URL(target);
  const sockets = new Set<Socket>();
  const server = createServer((client) => {
    const upstream = connect(Number(port), hostname);
    for (const [socket, other] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      sockets.add(socket);
      socket.on("error", () => {});
      socket.on("close", () => other.destroy());
    }
    upstream.on("data", (bytes) => client.write(rewriteReply(Buffer.from(bytes), replacements)));
    let pending = Buffer.alloc(0);
    client.on("data", (bytes) => {
      const { commands, rest } = parseCommands(Buffer.concat([pending, Buffer.from(bytes)]));
      pending = rest;
      for (const command of commands) upstream.write(encodeCommand(rewrite(command)));
    });
  });
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  return {
    url: `redis://127.0.0.1:${(server.address() as AddressInfo).port}`,
    stop: async () => {
      for (const socket of sockets) socket.destroy();
      server.close();
      await once(server, "close");
    },
  };
}

function rewriteReply(answer: Buffer, replacements: Readonly<Record<string, string>>): Buffer {
  const text = Object.entries(replacements).reduce((all, [original, other]) => {
    if (original.length !== other.length) throw new Error(`${other} is not as long as ${original}`);
    return all.replaceAll(original, other);
  }, answer.toString("latin1"));
  return Buffer.from(text, "latin1");
}

/** Splits the bytes into complete commands and an incomplete rest. */
function parseCommands(bytes: Buffer): { commands: string[][]; rest: Buffer<ArrayBuffer> } {
  const commands: string[][] = [];
  let done = 0;
  for (;;) {
    let at = done;
    const readNumber = (): number => {
      const end = bytes.indexOf("\r\n", at);
      const found = end < 0 ? Number.NaN : Number(bytes.toString("latin1", at + 1, end));
      at = end + 2;
      return found;
    };
    const count = readNumber();
    const command: string[] = [];
    for (let i = 0; i < count; i++) {
      const length = readNumber();
      if (Number.isNaN(length) || at + length + 2 > bytes.length) break;
      command.push(bytes.toString("latin1", at, at + length));
      at += length + 2;
    }
    if (Number.isNaN(count) || command.length < count)
      return { commands, rest: Buffer.from(bytes.subarray(done)) };
    commands.push(command);
    done = at;
  }
}

function encodeCommand(command: readonly string[]): Buffer {
  const words = command.map((word) => `$${Buffer.byteLength(word, "latin1")}\r\n${word}\r\n`);
  return Buffer.from(`*${command.length}\r\n${words.join("")}`, "latin1");
}
