/** Commands as the bytes that a socket takes. */
import { expect, test } from "vitest";

import { commandOf, evalshaOf } from "../../../../src/node/wire/commands.ts";
import { wireOf } from "../../../../src/node/wire/wire.ts";

test("a command is an array of strings, each with its length in bytes", () => {
  expect(commandOf(["GET", "é"])).toBe("*2\r\n$3\r\nGET\r\n$2\r\né\r\n");
});

test("EVALSHA of an encoded call is the command with the same arguments", () => {
  const [sha, args] = ["a".repeat(40), ["1", "é", ""]];
  expect(evalshaOf(sha, wireOf(args))).toBe(commandOf(["EVALSHA", sha, ...args]));
});
