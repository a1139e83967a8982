/** P6: which count of the server a refused probe must have raised. */
import { expect, test } from "vitest";

import { refusalAfter } from "../../../../src/redis/address/knock.ts";

const NO_KNOCK = () => Promise.reject(new Error("it knocked"));

test.each([
  ["full", "connection"],
  ["protected-mode", "connection"],
  ["nothing-listens", undefined],
  ["no-permission", undefined],
] as const)("after a dial that failed as %s, the client doesn't knock", async (cause, refusal) => {
  expect(await refusalAfter(cause, NO_KNOCK)).toBe(refusal);
});

test.each([
  ["wrong-password", "no-protocol", "knock"],
  ["needs-password", "no-protocol", "knock"],
  ["certificate", "no-protocol", "knock"],
  ["dial-given-up", "full", "connection"],
  ["certificate", "no-handshake", "connection"],
  ["certificate", "unknown-command", undefined],
] as const)(
  "a dial that failed as %s, and a knock as %s, leave the count %s",
  async (cause, answer, refusal) => {
    expect(await refusalAfter(cause, async () => answer)).toBe(refusal);
  },
);

test.each([undefined, "no-handshake", "unknown-command", "needs-password"] as const)(
  "a refused login counts itself if the client can't knock (%s)",
  async (answer) => {
    expect(await refusalAfter("wrong-password", answer && (async () => answer))).toBe("login");
  },
);

test.each(["hung-up", "connect-timeout", "nothing-listens"] as const)(
  "a refused login counts for nothing if the knock is lost (%s)",
  async (answer) => {
    expect(await refusalAfter("wrong-password", async () => answer)).toBeUndefined();
  },
);
