import { expect, test } from "vitest";

import { Batch } from "../../../src/node/batch.ts";
import { failed } from "../../../src/node/faults.ts";
import { EncodedRequest } from "../../../src/node/script-codec.ts";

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
