import { expect, test } from "vitest";

import { encodeRequest } from "../../../../src/node/wire/script-codec.ts";
import { wireOf } from "../../../../src/node/wire/wire.ts";

test("a request that the script would always grant is not encoded", () => {
  const bid = { op: "acquire", holder: "o#1", proposal: 1, tauUs: 1, ttlMs: 1_000 } as const;
  expect(() => encodeRequest({ ...bid, keys: [] }, 1_000)).toThrow("bug: a request names no key");
  expect(() => encodeRequest({ ...bid, keys: ["a"], proposal: NaN }, 1_000)).toThrow("bug: the argument NaN");
});

test("each key has an opcode and its length in bytes, and trailing defaults are not sent", () => {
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

test("a batch of extensions has the ttl of its call, or the client would count on a longer one", () => {
  const others = [{ nodeKeys: ["a"], holder: "o#1", wire: undefined }];
  const batch = { op: "extend", keys: ["a"], holder: "o#1", tauUs: 1, ttlMs: 2_000, others } as const;
  expect(encodeRequest(batch, 2_000).letter).toBe("e");
  expect(() => encodeRequest(batch, 1_000)).toThrow("another ttl");
});
