/** `messageOf` finds a message in any thrown value. */
import { createConnection } from "node:net";
import { runInNewContext } from "node:vm";

import { expect, test } from "vitest";

import { messageOf } from "../../src/support/text.ts";
import { skipFor, withoutLoopbackRange } from "../harness/system.ts";

/** Node's error when both addresses of a host refuse the connection. */
async function refusedTwice(): Promise<unknown> {
  const socket = createConnection({
    host: "two.example",
    port: 1,
    autoSelectFamily: true,
    // On a busy machine, the first attempt would time out before its refusal is read.
    autoSelectFamilyAttemptTimeout: 60_000,
    lookup: (_host, _options, found) =>
      found(null, [
        { address: "127.0.0.1", family: 4 },
        { address: "127.0.0.2", family: 4 },
      ]),
  });
  return new Promise((resolve) => socket.once("error", resolve));
}

test("reports each address's error if both addresses of a host refuse the connection", async () => {
  skipFor(withoutLoopbackRange);
  const error = await refusedTwice();
  expect((error as Error).message).toBe("");
  expect(messageOf(error)).toBe("connect ECONNREFUSED 127.0.0.1:1; connect ECONNREFUSED 127.0.0.2:1");
});

test.each<[string, unknown, string]>([
  ["an error with a message", new Error("no way"), "no way"],
  [
    "an AggregateError with its own message",
    new AggregateError([new Error("a")], "all failed"),
    "all failed",
  ],
  [
    "an AggregateError with duplicate messages",
    new AggregateError([new Error("refused"), new Error("refused"), new Error("timed out")]),
    "refused; timed out",
  ],
  [
    "nested AggregateErrors",
    new AggregateError([new AggregateError([new Error("deep")]), "text"]),
    "deep; text",
  ],
  ["an error with only a cause", new Error("", { cause: new Error("why") }), "why"],
  ["an error with only a code", Object.assign(new Error(), { code: "ECONNRESET" }), "ECONNRESET"],
  ["an empty error", new Error(), "an error without a message"],
  ["an empty AggregateError", new AggregateError([]), "an error without a message"],
  ["an error from another realm", runInNewContext("new Error('over there')"), "over there"],
  ["text", "just text", "just text"],
  ["an empty string", "", "an error without a message"],
  ["undefined", undefined, "undefined"],
  ["null", null, "null"],
  ["an object without a prototype", Object.create(null), "an error without a message"],
])("messageOf() handles %s", (_, error, message) => {
  expect(messageOf(error)).toBe(message);
});

test("messageOf() terminates on an error that is its own cause", () => {
  const error = new Error("");
  error.cause = error;
  expect(messageOf(error)).toBe("an error without a message");
});
