/** Each command gets its own reply, however the bytes are split into chunks. */
import { once } from "node:events";
import { connect, createServer, type Socket } from "node:net";
import { Duplex } from "node:stream";

import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";

import { ConnectionEndedError } from "../../../../src/redis/connection.ts";
import { DirectSocket } from "../../../../src/redis/session/direct-socket.ts";
import { Words } from "../../../../src/table/words.ts";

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

/** Without a server: the test gives it the replies. */
function offline() {
  const writes: string[] = [];
  const socket = new Duplex({
    read() {},
    write: (piece, _, done) => (writes.push(String(piece)), done()),
  }).on("error", () => {});
  return { line: new DirectSocket(socket as Socket), socket, writes };
}

test("parses the same replies however the bytes are chunked", async () => {
  await fc.assert(
    fc.property(fc.array(reply, { maxLength: 6 }), fc.array(fc.nat(200_000)), async (replies, cuts) => {
      const bytes = Buffer.from(replies.map(encoded).join(""));
      const { line } = offline();
      const heard = Promise.all(replies.map(() => asked(line)));
      const ends = [...new Set([...cuts.map((cut) => cut % (bytes.length + 1)), bytes.length])];
      let from = 0;
      for (const end of ends.sort((a, b) => a - b)) {
        line.read(bytes.subarray(from, end));
        from = end;
      }
      expect(await heard).toEqual(replies);
    }),
    { seed: 1, numRuns: 300 },
  );
});

test("parses status, error and null replies, and rejects anything but RESP 2", async () => {
  const { line, socket } = offline();
  const heard = Promise.all([asked(line), asked(line), asked(line)]);
  line.read(Buffer.from("+OK\r\n-NOSCRIPT none\r\n*-1\r\n"));
  expect(await heard).toMatchObject(["OK", { name: "ReplyError", message: "NOSCRIPT none" }, null]);
  line.read(Buffer.from("HTTP/1.1 400\r\n"));
  expect(socket.errored?.message).toContain("does not speak RESP 2");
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
  return line.ask(["PING"]).catch((error: unknown) => error);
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
    void line.ask(["SUBSCRIBE", "wake"]);
  });
  await all;
  expect(heard).toEqual(["message", "k 2"]);
});

test("tolerates a leftover newline from the Redis client after taking over its socket", async () => {
  const { line } = await lineTo((server) => server.once("data", () => server.write("\n+PONG\r\n")));
  expect(await asked(line)).toBe("PONG");
});

test("while the server is busy, the small commands of one turn share a write", async () => {
  const { line, writes } = offline();
  for (const word of ["a", "b", "c"]) void line.ask([word]);
  await Promise.resolve();
  expect(writes.map((text) => text.match(/[a-c]/g)?.join(""))).toEqual(["a", "bc"]);
});

test.each([
  ["the replies to small commands are delivered together", 10, "012..."],
  ["the caller of a large command reacts before the next reply is delivered", 2_000, "0.1.2."],
])("%s", async (_, bytes, expected) => {
  const { line } = offline();
  let order = "";
  const callers = [0, 1, 2].map(async (index) => {
    await new Promise((resolve) =>
      line.send([new Words(["x".repeat(bytes)])], () => resolve((order += index)), resolve),
    );
    // A lock's caller is several promises away from the reply.
    for (let step = 0; step < 10; step++) await Promise.resolve();
    order += ".";
  });
  line.read(Buffer.from("+PONG\r\n".repeat(3)));
  const beforeNextEvent = await new Promise((resolve) => setImmediate(() => resolve(order)));
  expect(beforeNextEvent).toBe(expected);
  await Promise.all(callers);
});

test("a surplus reply closes the socket, and never answers the caller's next command", async () => {
  const { line } = offline();
  const both = new Promise((resolve, reject) =>
    line.send([new Words(["PING"])], (first) => resolve(Promise.all([first, asked(line)])), reject),
  );
  line.read(Buffer.from("+1\r\n+2\r\n"));
  expect(await both).toEqual(["1", expect.any(ConnectionEndedError)]);
});
