import { expect, test } from "vitest";

import { digitsOf } from "../../../src/node/holder.ts";

test.each([5, 1e15 - 1, 1e15, 1e15 + 0.125, 2 ** 53, 1e21])(
  "%d has the digits that String gives it",
  (us) => {
    expect(digitsOf(us)).toBe(String(us));
  },
);
