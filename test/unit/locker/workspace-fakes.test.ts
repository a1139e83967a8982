/** Fakes of `locker.workspace` that were written for release 0.6.0 still compile. */
import { expect, expectTypeOf, test, vi } from "vitest";

import { createLocker, type Locker, type RunResult, type WorkspaceLocks } from "../../../src/index.ts";

test("a fake of workspace() needs no tryUsing, which a real workspace has", async () => {
  await using locker = createLocker({ mode: "memory" });
  const result = await locker
    .workspace("a")
    .workspace("b")
    .tryUsing("k", () => 1);
  expectTypeOf(result).toEqualTypeOf<RunResult<number>>();
  expectTypeOf<ReturnType<Locker["workspace"]>>().toEqualTypeOf<WorkspaceLocks>();

  const older: WorkspaceLocks = locker.workspace("a");
  const fake: Pick<Locker, "workspace"> = { workspace: () => older };
  vi.spyOn(locker, "workspace").mockReturnValue(older);
  expect(locker.workspace("b")).toBe(fake.workspace("b"));
});
