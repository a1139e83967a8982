/** M6: which count of the server a refused probe must have raised. */
import { expect, test } from "vitest";

import type { Cause } from "../../../../src/support/cause.ts";
import { Knock } from "../../../../src/redis/address/knock.ts";

/** Without an `answer`, the client has no way to knock. */
function refusalAfter(cause: Cause, answer: Cause | undefined, isWanted = true) {
  const knock = new Knock(isWanted);
  if (answer !== undefined) knock.through(() => Promise.resolve(answer));
  return knock.refusalAfter(cause);
}

test("a probe that could have knocked never offers its refused login", async () => {
  expect(await refusalAfter("wrong-password", "unknown-command", false)).toBe("knock");
});

test.each([
  ["full", "connection"],
  ["protected-mode", "connection"],
  ["nothing-listens", undefined],
  ["no-permission", undefined],
] as const)("after a dial that failed as %s, the knock doesn't matter", async (cause, refusal) => {
  expect(await refusalAfter(cause, "no-protocol")).toBe(refusal);
});

test.each([
  ["wrong-password", "no-protocol", "knock"],
  ["needs-password", "no-protocol", "knock"],
  ["certificate", "no-protocol", "knock"],
  ["dial-given-up", "full", "connection"],
  ["wrong-password", "full", "connection"],
  ["certificate", "unknown-command", undefined],
] as const)(
  "a dial that failed as %s, and a knock as %s, leave the count %s",
  async (cause, answer, refusal) => {
    expect(await refusalAfter(cause, answer)).toBe(refusal);
  },
);

test.each([undefined, "unknown-command", "needs-password"] as const)(
  "a refused login counts itself if the client can't knock (%s)",
  async (answer) => {
    expect(await refusalAfter("wrong-password", answer)).toBe("login");
  },
);

test.each(["hung-up", "connect-timeout", "nothing-listens"] as const)(
  "a refused login counts for nothing if the knock is lost (%s)",
  async (answer) => {
    expect(await refusalAfter("wrong-password", answer)).toBeUndefined();
  },
);
