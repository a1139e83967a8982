/** The note of a holder: people see it beside the owner, and text that could command a terminal stays text. */
import { expect, test } from "vitest";

import { lockCells } from "../../../cli/output/lock-rows.ts";
import { createLocker } from "../../../src/index.ts";
import { lockView } from "../../../src/recipes/lock-view.ts";
import { holderOf, noteIn, ownerIn, withoutNote } from "../../../src/table/holder.ts";
import { readingOf } from "../operator/readings.ts";

const NOTE = "job 17, https://log.example/17#end 100%23";

test("a value with a note still shows its owner", () => {
  const holder = holderOf("web-3:812", "a-b.1", NOTE);
  expect([ownerIn(holder), noteIn(holder)]).toEqual(["web-3:812", NOTE]);
  expect(withoutNote(holder)).toBe(holderOf("web-3:812", "a-b.1"));
  expect(noteIn(holderOf("a b", "c.1"))).toBeUndefined();
});

test("inspect() and the CLI's lock table show the note", async () => {
  await using locker = createLocker({ mode: "memory", owner: "web-3" });
  await using lease = await locker.acquire("report", { note: NOTE });
  await using _ = await locker.acquire("other");
  expect(await locker.inspect("report")).toMatchObject({ holder: lease.holder, note: NOTE });
  expect("note" in (await locker.inspect("other"))).toBe(false);
  const seen = readingOf({ holder: holderOf("web-3", "a.1", "b\u202Ec"), remainingMs: 1 });
  const health = { node: "n", answered: true, state: "admitted", detail: "" } as never;
  const lock = lockView("report", "", [health], [seen]);
  expect(lock && lockCells(lock)[1]).toMatch(/^web-3 \(b\\u/);
});

test("rejects a note that isn't one line of 1 to 200 characters", async () => {
  await using locker = createLocker({ mode: "memory" });
  for (const note of ["", "a\nb", "x".repeat(201), 7])
    await expect(locker.acquire("report", { note } as never)).rejects.toThrow(/^note must/);
});
