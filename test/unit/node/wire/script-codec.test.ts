import { describe, expect, test } from "vitest";

import type { Request } from "../../../../src/node/lock-node.ts";
import { argumentsOf } from "../../../../src/node/wire/commands.ts";
import { ADMIT } from "../../../../src/node/wire/opcodes.ts";
import * as codec from "../../../../src/node/wire/script-codec.ts";
import { encodeRequest } from "../../../../src/node/wire/script-codec.ts";
import { type Wire, wireOf } from "../../../../src/node/wire/wire.ts";
import { admissionOf } from "../../support/admission.ts";

test("refuses to encode a request without keys or with a NaN proposal", () => {
  const bid = { op: "acquire", holder: "o#1", proposal: 1, tauUs: 1, ttlMs: 1_000 } as const;
  expect(() => encodeRequest({ ...bid, keys: [] }, 1_000)).toThrow("bug: a request names no key");
  expect(() => encodeRequest({ ...bid, keys: ["a"], proposal: NaN }, 1_000)).toThrow("bug: the argument NaN");
});

test("encodes an opcode and byte length per key, and omits trailing defaults", () => {
  const request = {
    op: "extend",
    keys: ["ä", "🔒"],
    shared: ["🔒"],
    holder: "ö#1",
    tauUs: 1,
    ttlMs: 9,
  } as const;
  expect(encodeRequest(request, 9)).toMatchObject({
    opcodes: "e1E0",
    keys: wireOf(["ä", "{ä}:fence", "🔒", "{🔒}:fence"]).text,
    sets: wireOf(["{ä}:line", "{🔒}:line", "{ä}:shared-by", "{🔒}:shared-by"]).text,
    fields: "$4\r\nö#1\r\n",
  });
  expect(encodeRequest(request, 10).opcodes).toBe("e2E0");
});

test("throws if a batched extension's TTL differs from the call's TTL", () => {
  const others = [{ nodeKeys: ["a"], holder: "o#1", wire: undefined }];
  const batch = { op: "extend", keys: ["a"], holder: "o#1", tauUs: 1, ttlMs: 2_000, others } as const;
  expect(encodeRequest(batch, 2_000).letter).toBe("e");
  expect(() => encodeRequest(batch, 1_000)).toThrow("another ttl");
});

describe("arguments of each call", () => {
  const TTL_MS = 1_000;
  const BID = { keys: ["k"], holder: "v", proposal: 7, tauUs: 0, ttlMs: TTL_MS };
  const WAITER = { id: "w", sinceUs: 4, leavesOthers: false };
  const [KEY, QUEUED] = ["k {k}:fence", "k {k}:fence {k}:line"];

  /** The arguments, with `_` for an empty one. */
  function textOf(wire: Wire): string {
    const all = argumentsOf(wire);
    expect(wire).toEqual(wireOf(all));
    return all.map((argument) => argument || "_").join(" ");
  }

  function expectCall(requests: readonly Request[], keys: string, rest: string): void {
    const call = codec.voteCall(
      requests.map((request) => codec.encodeRequest(request, TTL_MS)),
      wireOf(["head"]),
      5,
    );
    expect(textOf(call)).toBe(
      `${2 + keys.split(" ").length} holdfast:node holdfast:waiting ${keys} head 5 0 ${rest}`,
    );
  }

  test.each<[string, string, Request]>([
    ["a2 v 7", KEY, { op: "acquire", ...BID }],
    ["a2 v 7", "ö {ö}:fence", { op: "acquire", ...BID, keys: ["ö"], shared: ["other"] }],
    ["a2a0 v 7", `${KEY} l {l}:fence`, { op: "acquire", ...BID, keys: ["k", "l"] }],
    ["a4 v 7 w 4", QUEUED, { op: "acquire", ...BID, waiter: WAITER }],
    ["a6 v 7 w 4 _ 1", QUEUED, { op: "acquire", ...BID, waiter: { ...WAITER, leavesOthers: true } }],
    ["a4 v 7 _ 0", QUEUED, { op: "acquire", ...BID, isTopUp: true }],
    ["a5 v 7 _ _ 9", QUEUED, { op: "acquire", ...BID, ttlMs: 9 }],
    [
      "a2A0 v 7",
      `${KEY} l {l}:fence {k}:line {l}:line {k}:shared-by {l}:shared-by`,
      { op: "acquire", ...BID, keys: ["k", "l"], shared: ["l"] },
    ],
    ["a7 v 7 _ _ _ _ old", QUEUED, { op: "exchange", ...BID, from: "old" }],
    ["e1 v", QUEUED, { op: "extend", ...BID }],
    ["e2 v 9", QUEUED, { op: "extend", ...BID, ttlMs: 9 }],
    ["r2 v 7", QUEUED, { op: "release", ...BID, wakes: true }],
    ["r3 v 7 1", QUEUED, { op: "release", ...BID, wakes: false }],
    ["l1 w", QUEUED, { op: "leave", keys: ["k"], waiter: "w" }],
    ["s1 w", QUEUED, { op: "stay", keys: ["k"], waiter: "w" }],
    ["s2 w 4", QUEUED, { op: "stay", keys: ["k"], waiter: "w", sinceUs: 4 }],
    // A count of 0 would mean another key of the request before.
    ["l1 _", QUEUED, { op: "leave", keys: ["k"], waiter: "" }],
  ])("encodes the request '%s' with the keys %s", (rest, keys, request) => expectCall([request], keys, rest));

  test("a batch lists all lock keys, then all queue keys, then all arguments", () => {
    const release = { op: "release", ...BID, keys: ["l"], holder: "u", wakes: true } as const;
    expectCall([release, { op: "extend", ...BID }], `l {l}:fence ${KEY} {l}:line {k}:line`, "r2e1 u 7 v");
  });

  test("K3: a batched extension names each lock, and requires the default TTL", () => {
    const others = ["k", "l"].map((key) => ({ nodeKeys: [key], holder: `${key}#1`, wire: undefined }));
    const request = { op: "extend", ...BID, others } as const;
    for (let beat = 0; beat < 2; beat++)
      expectCall([{ ...request }], `${KEY} l {l}:fence {k}:line {l}:line`, "e1e1 k#1 l#1");
    expect(() => codec.encodeRequest({ ...request, ttlMs: 9 }, TTL_MS)).toThrow("another ttl");
  });

  test("encodes a request once for all nodes with the same default TTL", () => {
    const request = { op: "extend", ...BID } as const;
    const first = codec.encodeRequest(request, TTL_MS);
    expect(codec.encodeRequest(request, TTL_MS)).toBe(first);
    expect(codec.encodeRequest(request, 9).opcodes).toBe("e2");
    expect(() => codec.encodeRequest({ ...request, keys: [] }, TTL_MS)).toThrow("no key");
  });

  test("the call header has times in µs and expiries in ms", () => {
    const terms = { clockWindowMs: 1, leadMs: 2, quarantineMs: 3, lingerMs: 40, fenceTtlMs: 50 };
    expect(textOf(codec.callHead({ marker: "m", floor: 8, votesFromUs: 9 }, terms, 600))).toBe(
      "m 8 9 1000 2000 600 640 650 3000 86400000",
    );
  });

  test("single releases, inspections and admissions declare their keys", () => {
    const release = codec.encodeRequest({ op: "release", ...BID, wakes: true }, TTL_MS);
    expect(release.opcodes).toBe(codec.LONE_RELEASE);
    const alone = (marker: string) =>
      textOf(codec.loneReleaseCall(release, codec.releaseKeysOf({ marker, waiting: "waiting" })));
    expect(alone("holdfast:node")).toBe(`4 waiting ${QUEUED} v 7`);
    expect(alone("marker")).toBe(`5 waiting ${QUEUED} marker:{ledger} v 7`);
    expect(textOf(codec.inspectCall(["k"]))).toBe(`4 holdfast:node ${KEY} {k}:shared-by`);
    expect(textOf(codec.admitCall("marker", wireOf(["a", "b"])))).toBe(
      "3 marker marker:{seal} marker:{ledger} a b",
    );
  });

  test("an admission encodes the given options and neutral defaults for the rest", () => {
    const request = admissionOf("run:id", { staleAfterMs: 3, resetsFloor: true });
    const values = argumentsOf(codec.admissionWire(request, { clockWindowMs: 1, leadMs: 2 }));
    expect(Object.fromEntries(Object.keys(ADMIT).map((name, index) => [name, values[index]]))).toMatchObject({
      incarnation: "run:id",
      windowUs: "1000",
      leadUs: "2000",
      staleAfterUs: "3000",
      declared: "",
      allowEviction: "0",
      resetsFloor: "1",
      forgotTtlMs: "0",
      skipsInfo: "0",
      evictedKeys: "0",
    });
  });

  test.each([Number.NaN, Infinity])("refuses to encode a proposal of %d", (proposal) => {
    expect(() => codec.encodeRequest({ op: "acquire", ...BID, proposal }, TTL_MS)).toThrow(
      "not a finite number",
    );
  });

  test.each([1, 2, 10, 64])("a batch of %d requests includes all their opcodes", (size) => {
    const requests = Array.from({ length: size }, () =>
      codec.encodeRequest({ op: "acquire", ...BID }, TTL_MS),
    );
    expect(argumentsOf(codec.voteCall(requests, wireOf([]), 0))).toContain("a2".repeat(size));
  });

  test("sends a long key with its own hash tag unchanged", () => {
    const key = `{tag}${"k".repeat(300)}`;
    expectCall([{ op: "acquire", ...BID, keys: [key] }], `${key} ${key}:fence`, "a2 v 7");
  });

  test.each([
    ["k{tag}", "k{tag}:fence"],
    ["{tag}", "holdfast:key:{tag}:fence"],
  ])("the fence record of %s is stored at %s", (key, record) =>
    expectCall([{ op: "acquire", ...BID, keys: [key] }], `${key} ${record}`, "a2 v 7"),
  );

  test("G3: an admission carries the forgotten TTL", () => {
    const request = admissionOf("run:id", { forgot: { of: "run:id:5", ttlMs: 77 } });
    expect(textOf(codec.admissionWire(request, { clockWindowMs: 0, leadMs: 0 }))).toContain(" run:id:5 77 ");
  });

  test("the single-release script rejects any other request", () => {
    const acquire = codec.encodeRequest({ op: "acquire", ...BID }, TTL_MS);
    expect(() => codec.loneReleaseCall(acquire, codec.releaseKeysOf({ marker: "m", waiting: "w" }))).toThrow(
      "answered as a release",
    );
  });
});

test("a client's key prefix goes before every key, shared ones included", () => {
  const request = { op: "extend", keys: ["a", "b"], holder: "o#1", tauUs: 1, ttlMs: 9 } as const;
  const prefixed = { ...request, keys: ["p:a", "p:b"] };
  expect(codec.withKeyPrefix(request, "")).toBe(request);
  expect(codec.withKeyPrefix(request, "p:")).toStrictEqual(prefixed);
  expect(codec.withKeyPrefix({ ...request, shared: ["b"] }, "p:")).toEqual({ ...prefixed, shared: ["p:b"] });
});
