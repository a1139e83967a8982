/** The order in which DirectSocket delivers replies that arrive in one piece. */
import type { Socket } from "node:net";
import { Duplex } from "node:stream";

import { expect, test } from "vitest";

import { ConnectionEndedError } from "../../../../src/redis/connection.ts";
import { DirectSocket } from "../../../../src/redis/session/direct-socket.ts";

function connected() {
  const socket = new Duplex({ read() {}, write: (_piece, _encoding, done) => done() }).on("error", () => {});
  return {
    direct: new DirectSocket(socket as Socket),
    answer: (text: string) => socket.emit("data", Buffer.from(text)),
  };
}

test.each([
  ["with 3 open commands, each caller reacts before the next reply is delivered", 3, true, "0.1.2."],
  ["with 4 open commands, the replies are delivered together", 4, true, "0123...."],
  ["the replies of a quorum's server are delivered together", 2, false, "01.."],
])("%s", async (_, count, isOnly, expected) => {
  const { direct, answer } = connected();
  let order = "";
  const callers = Array.from({ length: count }, async (_, index) => {
    await new Promise((resolve) =>
      direct.send("PING\r\n", () => resolve((order += index)), resolve, { mayWait: false, isOnly }),
    );
    // A lock's caller is several promises away from the reply.
    for (let step = 0; step < 10; step++) await Promise.resolve();
    order += ".";
  });
  answer("+PONG\r\n".repeat(count));
  const beforeNextEvent = await new Promise((resolve) => setImmediate(() => resolve(order)));
  expect(beforeNextEvent).toBe(expected);
  await Promise.all(callers);
});

test("a surplus reply closes the socket, and never answers the caller's next command", async () => {
  const { direct, answer } = connected();
  const ask = () => new Promise((resolve) => direct.send("PING\r\n", resolve, resolve));
  const both = new Promise((resolve, reject) =>
    direct.send("PING\r\n", (first) => resolve(Promise.all([first, ask()])), reject),
  );
  answer("+1\r\n+2\r\n");
  expect(await both).toEqual(["1", expect.any(ConnectionEndedError)]);
});
