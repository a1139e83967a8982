/** `npm run typecheck` checks the types in this file. */
import { expect, expectTypeOf, test } from "vitest";

import { createLocker, type Locker, type Locks, type RunResult } from "../../../src/index.ts";

test("Locks has every call of a workspace, with the locker's types", async () => {
  await using locker = createLocker({ mode: "memory" });
  const locks: Locks = locker;
  const result = await locks
    .workspace("a")
    .workspace("b")
    .tryUsing("k", ({ key }) => key);
  expectTypeOf(result).toEqualTypeOf<RunResult<string>>();
  expect(result).toEqual({ ran: true, value: "a%/b:k" });
  expectTypeOf<Locks["oncePer"]>().toEqualTypeOf<Locker["oncePer"]>();
  expectTypeOf<Locks["computeOnce"]>().toEqualTypeOf<Locker["computeOnce"]>();
  expectTypeOf<Locks["whenFree"]>().toEqualTypeOf<Locker["whenFree"]>();
  expectTypeOf<ReturnType<Locker["workspace"]>>().toEqualTypeOf<Locks>();
});
