/** Today's code keeps to the schedule of a job as it was first stored (O2). */
import { readFileSync } from "node:fs";

import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { parseSchedule, scheduleText } from "../../src/locker/periods/stored-schedule.ts";
import { optionsFor, restore, type Sample, startServer } from "./sample.ts";

const HOUR_MS = 3_600_000;

test("a daily job that failed seven hours ago is retried, and ends with that period", async () => {
  const sample = JSON.parse(readFileSync(new URL("schedule.json", import.meta.url), "utf8")) as Sample;
  await using server = await startServer("quorum");
  await using locker = createLocker(optionsFor("quorum", server));
  await locker.init();
  await restore({ ...sample, place: { ...sample.place, seconds: sample.place.seconds + 7 * 3_600 } }, server);
  expect((await locker.oncePer("day", "report", () => {})).ran).toBe(true);
  expect((await locker.inspect("report")).remainingMs).toBeCloseTo((21.6 - 7) * HOUR_MS, -6);
});

test("the example of spec/keys.md is read without loss, also with a further field", () => {
  const [text = ""] =
    /period=.*/.exec(readFileSync(new URL("../../spec/keys.md", import.meta.url), "utf8")) ?? [];
  for (const more of ["", " later=1"]) expect(scheduleText(parseSchedule(text + more)!)).toBe(text);
});
