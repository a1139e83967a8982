import { expect, test } from "vitest";

import { Batch } from "../../../../src/node/wire/batch.ts";
import { failed } from "../../../../src/node/faults.ts";
import type { Vote } from "../../../../src/node/lock-node.ts";
import { EncodedRequest } from "../../../../src/node/wire/script-codec.ts";

test("a batch counts its requests, locks and keys, and gives each request its own vote", () => {
  const [batch, heard] = [new Batch(), [] as string[]];
  expect(batch).toMatchObject({ size: 0, locks: 0, keys: 0 });
  for (const letter of ["a", "ee"]) {
    const request = Object.assign(new EncodedRequest(), { letter, keyCount: 2 * letter.length });
    batch.add(request, (vote) => heard.push(`${letter} ${"detail" in vote && vote.detail}`));
  }
  expect(batch).toMatchObject({ size: 2, locks: 3, keys: 6 });
  batch.send(
    (_, answer) => answer([failed("first"), failed("second")]),
    () => heard.push("reply"),
  );
  expect(heard).toEqual(["reply", "a first", "ee second"]);
});

test("throws if a batch gets two replies or the wrong number of votes", () => {
  const batch = new Batch();
  batch.add(new EncodedRequest(), () => {});
  const answerWith =
    (...calls: Vote[][]) =>
    () =>
      batch.send(
        (_, answer) => calls.forEach(answer),
        () => {},
      );
  expect(answerWith([])).toThrow("0 votes for 1 requests");
  expect(answerWith([failed("first")], [failed("again")])).toThrow("answered twice");
});
