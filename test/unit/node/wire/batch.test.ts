import { expect, test } from "vitest";

import { Batch } from "../../../../src/node/wire/batch.ts";
import { failed } from "../../../../src/node/faults.ts";
import { EncodedRequest } from "../../../../src/node/wire/script-codec.ts";

test("a batch counts its requests, locks and keys, and gives each request its own vote", () => {
  const [batch, heard] = [new Batch(), [] as string[]];
  expect(batch).toMatchObject({ size: 0, locks: 0, keys: 0 });
  for (const letter of ["a", "ee"]) {
    const request = Object.assign(new EncodedRequest(), { letter, keyCount: 2 * letter.length });
    batch.add(request, (vote) => heard.push(`${letter} ${"detail" in vote && vote.detail}`));
  }
  expect(batch).toMatchObject({ size: 2, locks: 3, keys: 6 });
  batch.answer([failed("first"), failed("second")]);
  expect(heard).toEqual(["a first", "ee second"]);
});

test("throws if a batch gets two replies or the wrong number of votes", () => {
  const batch = new Batch();
  batch.add(new EncodedRequest(), () => {});
  expect(() => batch.answer([])).toThrow("0 votes for 1 requests");
  batch.answer([failed("first")]);
  expect(() => batch.answer([failed("again")])).toThrow("answered twice");
});
