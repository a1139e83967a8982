/** The checkers of progress and truth refuse each history that breaks their promise, and no sound one. */
import { expect, test } from "vitest";

import { checkProgress, PROGRESS_PROPERTIES } from "../../../../lab/history/progress.ts";
import { PROGRESSING, STALLED } from "../../../judge/probed-histories.ts";

test.each(PROGRESSING)("the progress checkers accept a history with %s", (_, history) => {
  expect(checkProgress(history)).toEqual([]);
});

test.each(STALLED)("the progress checkers reject a history with %s", (_, history, properties) => {
  expect(checkProgress(history).map(({ property }) => property)).toEqual(properties);
});

test("every promise of progress and truth has a history that breaks it", () => {
  expect(new Set(STALLED.flatMap(([, , properties]) => properties))).toEqual(new Set(PROGRESS_PROPERTIES));
});
