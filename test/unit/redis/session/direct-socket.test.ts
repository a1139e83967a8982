/** Each command gets its own reply, however the bytes are split into chunks. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";

import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";

import { ConnectionEndedError } from "../../../../src/redis/connection.ts";
import { DirectSocket, ReplyError, ReplyReader } from "../../../../src/redis/session/direct-socket.ts";

type Reply = string | number | null | readonly Reply[];

function encoded(reply: Reply): string {
  if (reply === null) return "$-1\r\n";
  if (typeof reply === "number") return `:${reply}\r\n`;
  if (typeof reply === "string") return `$${Buffer.byteLength(reply)}\r\n${reply}\r\n`;
  return `*${reply.length}\r\n${reply.map(encoded).join("")}`;
}

const { reply } = fc.letrec<{ reply: Reply }>((tie) => ({
  reply: fc.oneof(
    { depthSize: "small" },
    fc.maxSafeInteger(),
    fc.string({ unit: "grapheme" }),
    fc.constantFrom("\r\n", "$3\r\n", "", "é".repeat(40_000)),
    fc.constant(null),
    fc.array(tie("reply"), { maxLength: 4 }),
  ),
}));

test("parses the same replies however the bytes are chunked", async () => {
  await fc.assert(
    fc.property(fc.array(reply, { maxLength: 6 }), fc.array(fc.nat(200_000)), (replies, cuts) => {
      const bytes = Buffer.from(replies.map(encoded).join(""));
      const heard: unknown[] = [];
      const reader = new ReplyReader((each) => heard.push(each));
      const ends = [...new Set([...cuts.map((cut) => cut % (bytes.length + 1)), bytes.length])];
      let from = 0;
      for (const end of ends.sort((a, b) => a - b)) {
        reader.read(bytes.subarray(from, end));
        from = end;
      }
      expect(heard).toEqual(replies);
    }),
    { seed: 1, numRuns: 300 },
  );
});

test("parses status, error and null replies, and rejects anything but RESP 2", () => {
  const heard: unknown[] = [];
  const reader = new ReplyReader((each) => heard.push(each));
  reader.read(Buffer.from("+OK\r\n-NOSCRIPT none\r\n*-1\r\n"));
  expect(heard).toEqual(["OK", new ReplyError("NOSCRIPT none"), null]);
  expect(() => reader.read(Buffer.from("HTTP/1.1 400\r\n"))).toThrow("does not speak RESP 2");
});

async function lineTo(serve: (socket: Socket) => void): Promise<{ line: DirectSocket; socket: Socket }> {
  const server = createServer(serve).listen(0, "127.0.0.1");
  await once(server, "listening");
  const address = server.address();
  const socket = connect(typeof address === "object" ? (address?.port ?? 0) : 0, "127.0.0.1");
  onTestFinished(() => {
    socket.destroy();
    server.close();
  });
  await once(socket, "connect");
  return { line: new DirectSocket(socket), socket };
}

function asked(line: DirectSocket): Promise<unknown> {
  return new Promise((resolve) => line.send("PING\r\n", resolve, resolve));
}

test("a closed connection fails pending and later commands", async () => {
  const { line, socket } = await lineTo((server) => server.once("data", () => server.end("+PONG\r\n")));
  const first = asked(line);
  const second = asked(line);
  expect(await first).toBe("PONG");
  expect(await second).toBeInstanceOf(ConnectionEndedError);
  expect(socket.destroyed).toBe(true);
  expect(await asked(line)).toBeInstanceOf(ConnectionEndedError);
});

test("a subscribed socket delivers channel messages, even if the payload is 'message'", async () => {
  const { line } = await lineTo((socket) => {
    socket.on("data", (command) => {
      expect(String(command)).toBe("*2\r\n$9\r\nSUBSCRIBE\r\n$4\r\nwake\r\n");
      socket.write(encoded(["subscribe", "wake", 1]) + encoded(["message", "wake", "message"]));
      socket.write(encoded(["message", "wake", "k 2"]));
    });
  });
  const heard: string[] = [];
  const all = new Promise<void>((resolve) => {
    line.notified = (channel, message) => channel === "wake" && heard.push(message) === 2 && resolve();
    line.send(
      "*2\r\n$9\r\nSUBSCRIBE\r\n$4\r\nwake\r\n",
      () => {},
      () => {},
    );
  });
  await all;
  expect(heard).toEqual(["message", "k 2"]);
});

test("tolerates a leftover newline from the Redis client after taking over its socket", async () => {
  const { line } = await lineTo((server) => server.once("data", () => server.write("\n+PONG\r\n")));
  expect(await asked(line)).toBe("PONG");
});

test("a deferrable command shares one write with the commands after it", async () => {
  const { line, socket } = await lineTo((server) =>
    server.on("data", (piece) => server.write(String(piece).replaceAll(/./g, "+$&\r\n"))),
  );
  const writes: string[] = [];
  const write = socket.write.bind(socket);
  socket.write = (text: string) => writes.push(text) > 0 && write(text);
  const replies = ["a", "b", "c"].map(
    (command) =>
      new Promise((resolve, reject) =>
        line.send(command, resolve, reject, { mayWait: command === "b", isOnly: false }),
      ),
  );
  expect(await Promise.all(replies)).toEqual(["a", "b", "c"]);
  expect(writes).toEqual(["a", "bc"]);
});
