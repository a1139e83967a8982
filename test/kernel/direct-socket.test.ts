/** The parser of replies, whose caller overwrites its buffer after each piece. */
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";

import { expect, test } from "vitest";

import { DirectSocket } from "../../src/redis/session/direct-socket.ts";

const BYTES = Buffer.from("*3\r\n:-12\r\n$5\r\né\r\nx\r\n*1\r\n$-1\r\n-OOM full\r\n+OK\r\n");

test("replies are the same however they are cut into three pieces", async () => {
  for (let first = 1; first < BYTES.length; first++)
    for (let second = first; second < BYTES.length; second++) {
      const socket = Object.assign(new EventEmitter(), { writable: true, write: () => true });
      const direct = new DirectSocket(socket as unknown as Socket);
      const replies = Promise.all(["a", "b", "c"].map((word) => direct.ask([word]).catch(String)));
      const buffer = Buffer.alloc(BYTES.length);
      for (const [from, to] of [
        [0, first],
        [first, second],
        [second, BYTES.length],
      ])
        direct.read(buffer, BYTES.copy(buffer.fill("\r"), 0, from, to));
      expect(await replies).toEqual([[-12, "é\r\nx", [null]], "ReplyError: OOM full", "OK"]);
    }
});
