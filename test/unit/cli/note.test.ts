/** The note of a holder: people see it beside the owner, and text that could command a terminal stays text. */
import { expect, test } from "vitest";

import { lockCells } from "../../../cli/output/lock-rows.ts";
import { createLocker } from "../../../src/index.ts";
import { lockView } from "../../../src/listing/lock-view.ts";
import { fenceIn, noteIn, ownerIn, withoutNote } from "../../../src/node/holder-parts.ts";
import { holderOf } from "../../../src/node/holder.ts";

const NOTE = "job 17, https://log.example/17#end 100%23";

test("a value with a note still shows its owner and fence", () => {
  const holder = holderOf("web-3:812", 1_700_000, "a-b", NOTE);
  expect([ownerIn(holder), fenceIn(holder), noteIn(holder)]).toEqual(["web-3:812", 1_700_000, NOTE]);
  expect(withoutNote(holder)).toBe(holderOf("web-3:812", 1_700_000, "a-b"));
  expect(noteIn(holderOf("a b", 1, "c"))).toBeUndefined();
});

test("inspect() and the CLI's lock table show the note", async () => {
  await using locker = createLocker({ mode: "memory", owner: "web-3" });
  await using lease = await locker.acquire("report", { note: NOTE });
  await using _ = await locker.acquire("other");
  expect(await locker.inspect("report")).toMatchObject({ holder: lease.holder, note: NOTE });
  expect("note" in (await locker.inspect("other"))).toBe(false);
  const seen = {
    nowUs: 1,
    holder: holderOf("web-3", 1, "a", "b\u202Ec"),
    remainingMs: 1,
    fence: 1,
    waiters: [],
  };
  const health = { node: "n", answered: true, state: "admitted", detail: "" } as never;
  const lock = lockView("report", "", [health], [seen]);
  expect(lock && lockCells(lock)[1]).toMatch(/^web-3 \(b\\u/);
});

test("rejects a note that isn't one line of 1 to 200 characters", async () => {
  await using locker = createLocker({ mode: "memory" });
  for (const note of ["", "a\nb", "x".repeat(201), 7])
    await expect(locker.acquire("report", { note } as never)).rejects.toThrow(/^note must/);
});
