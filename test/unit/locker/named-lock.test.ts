/** Named locks refuse bad input as the locker does: before they acquire anything. */
import { expect, test } from "vitest";

import { createLocker } from "../../../src/index.ts";

test("a named lock rejects a body that isn't a function, and acquires nothing", async () => {
  const events: string[] = [];
  await using locker = createLocker({ mode: "memory", observer: ({ type }) => events.push(type) });
  const noBody = undefined as unknown as () => void;
  const call = locker.lock("a named lock without a body").using({}, noBody);
  await expect(call).rejects.toMatchObject({ code: "OPTION_RANGE", option: "body" });
  expect(events).not.toContain("acquired");
});
