/** The end and the expiries of an extended lock (E3, N10). */
import { describe, expect, test } from "vitest";

import { START_US, SteppedNode } from "../../support/stepped-node.ts";

const RECORD = "{k}:fence";

describe.each([
  ["Redis 7", true],
  ["Redis 6, which lacks PEXPIRE's option GT", false],
])("on %s", (_, hasOption) => {
  function heldFor(ttlMs: number, lingerMs = 0): SteppedNode {
    const node = new SteppedNode({ lingerMs });
    node.state.intercept = (words) => (!hasOption && words[3] === "GT" ? { err: "ERR syntax" } : undefined);
    node.acquire("v", { ttlMs });
    return node;
  }

  test.each([1, 4_999, 5_000, 5_001])(
    "an extension by %d ms shortens nothing, even at maxmemory",
    (ttlMs) => {
      const node = heldFor(5_000);
      node.state.refuses = "growth";
      expect(node.extend("v", { ttlMs })).toEqual(node.granted());
      const leftMs = Math.max(5_000, ttlMs);
      expect([node.text(RECORD), node.expiryMs("k"), node.expiryMs(RECORD)]).toEqual([
        `${START_US} ${START_US / 1_000 + leftMs} v`,
        leftMs,
        leftMs + 100_000,
      ]);
    },
  );

  test("a client with a longer lingerMs moves the expiry, and leaves the later end", () => {
    const node = heldFor(5_000);
    Object.assign(node.terms, { lingerMs: 50_000 });
    node.extend("v");
    expect([node.key()?.remainingMs, node.expiryMs("k"), node.expiryMs(RECORD)]).toEqual([
      5_000, 51_000, 105_000,
    ]);
  });

  test.each([0, 1, 500])(
    "the record lives as long as a lock whose expiry is %d ms beyond the new one",
    (lingerMs) => {
      const node = heldFor(10, lingerMs);
      Object.assign(node.terms, { lingerMs: 0, fenceTtlMs: 0 });
      node.extend("v", { ttlMs: 10 });
      expect([node.expiryMs("k"), node.expiryMs(RECORD)]).toEqual([10 + lingerMs, 10 + lingerMs]);
    },
  );

  test("a later end keeps the record for fenceTtlMs, however short that is", () => {
    const node = heldFor(50);
    Object.assign(node.terms, { lingerMs: 100, fenceTtlMs: 100 });
    node.extend("v", { ttlMs: 10 });
    expect([node.expiryMs("k"), node.expiryMs(RECORD)]).toEqual([110, 150]);
  });

  test("a longer expiry doesn't move the end", () => {
    const node = heldFor(1_000, 500);
    node.pass(1);
    Object.assign(node.terms, { lingerMs: 0 });
    node.extend("v");
    expect(node.key()?.remainingMs).toBe(1_000);
  });

  test("the extension of several keys tries the option only while it works", () => {
    const node = heldFor(1_000);
    const keys = ["a", "b"];
    node.acquire("w", { keys });
    const commandsAfter = (ms: number) => {
      node.pass(ms);
      return node
        .commandsOf(() => node.extend("w", { keys }))
        .join(" ")
        .replace(/.*?(?=PEXPIRE)/, "");
    };
    const old = "PEXPIRE PTTL PEXPIRE SET PTTL PEXPIRE SET";
    expect(commandsAfter(0)).toBe(hasOption ? "PEXPIRE PTTL SET PEXPIRE PTTL SET" : old);
    expect(commandsAfter(1)).toBe(hasOption ? "PEXPIRE SET PEXPIRE SET" : old);
  });
});
