/** Stories about when a job of `oncePer` runs. ../periods.test.ts has the others. */
import { expect } from "vitest";

import { SINGLE, type Stage, testStories } from "./stage.ts";

const PERIOD_MS = 100_000;

/** At each of these times, in periods, a process calls once and dies. Returns the times at which the job ran. */
async function runsAmong(
  stage: Stage,
  times: readonly number[],
  began = stage.world.clock.now(),
): Promise<number[]> {
  const runs = [];
  for (const time of times) {
    await stage.pass(began + time * PERIOD_MS - stage.world.clock.now());
    const client = await stage.start(SINGLE);
    const { ran } = (await stage.run(client.locker.oncePer(PERIOD_MS, "job", () => {})))!;
    if (ran) runs.push(time);
    client.crash();
  }
  return runs;
}

const LATE = [0, 1.5, 2.5, 3.5, 4.5, 5.5, 6.5];

testStories({
  // The second call is the same tick on another machine.
  async "a job runs at the very end of its period, and another call comes just after that end"(stage) {
    await stage.init(SINGLE);
    expect(await runsAmong(stage, [0, 1.88, 1.91, 2])).toEqual([0, 1.88, 2]);
  },

  async "a job's timer is late six times, and then on time"(stage) {
    await stage.init(SINGLE);
    expect(await runsAmong(stage, [...LATE, 7])).toEqual([...LATE, 7]);
  },

  async "a job's timer is late seven times, which moves its schedule"(stage) {
    await stage.init(SINGLE);
    expect(await runsAmong(stage, [...LATE, 7.5, 8, 8.5])).toEqual([...LATE, 7.5, 8.5]);
  },

  // Its release after the end must not come before the end.
  async "the process of a finished job lives on, with a clock that is 4 percent fast"(stage) {
    await stage.init(SINGLE);
    const { locker } = await stage.start({ ...SINGLE, ttlMs: 10_000, clockRate: 1.04 });
    const began = stage.world.clock.now();
    await stage.run(locker.oncePer(PERIOD_MS, "job", () => {}));
    expect(await runsAmong(stage, [0.88, 1], began)).toEqual([1]);
  },
});
