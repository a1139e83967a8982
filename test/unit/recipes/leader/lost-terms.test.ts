/** The clock decides whether a term was lost, because timers fire late in a paused process. */
import { expect, test } from "vitest";

import { client, TTL_MS, world } from "../../../scripted/support/sim-world.ts";

const LONG_MS = 2 * TTL_MS;

test.each([
  ["returns", () => "the work of a lost term"],
  ["throws", () => Promise.reject(new Error("an error of a lost term"))],
])("lead() campaigns again if its body %s after the term was lost", async (_, end) => {
  const here = await world("a b", {}, 3);
  const { locker, process } = client(here, 0);
  const terms: number[] = [];
  const led = locker.lead("scheduler", ({ term }) => {
    if (terms.push(term) > 1) return "the work of the second term";
    process.stop(LONG_MS); // No timer fires during synchronous work.
    return end();
  });
  expect(await here.simulation.run(led)).toBe("the work of the second term");
  expect(terms[1]).toBeGreaterThan(terms[0] ?? Infinity);
});

test("lead() resolves with undefined if aborted after the term was lost", async () => {
  const here = await world("a", {}, 3);
  const { locker, process } = client(here, 0);
  const end = new AbortController();
  const led = locker.lead("scheduler", { signal: end.signal }, () => {
    process.stop(LONG_MS);
    end.abort();
    return "the work of a lost term";
  });
  expect(await here.simulation.run(led)).toBeUndefined();
});

test("lead() resolves with the body's result if aborted during a valid term", async () => {
  const here = await world("a", {}, 3);
  const end = new AbortController();
  const body = (): string => {
    end.abort();
    return "done";
  };
  const led = client(here, 0).locker.lead("scheduler", { signal: end.signal }, body);
  expect(await here.simulation.run(led)).toBe("done");
});

test(
  "with onError, lead() resigns after each error, and campaigns again ever more slowly",
  { tags: ["slow"] },
  async () => {
    const here = await world("a", {}, 3);
    const { locker } = client(here, 0);
    let isDown = true;
    const leasesAtErrors: number[] = [];
    const onError = () => leasesAtErrors.push(locker.leases().length);
    const led = locker.lead(
      "scheduler",
      {
        onError,
      },
      () => (isDown ? Promise.reject(new Error("down")) : "up"),
    );
    await here.simulation.pass(60_000);
    isDown = false;
    expect(await here.simulation.run(led)).toBe("up");
    expect(new Set(leasesAtErrors)).toEqual(new Set([0]));
    expect(leasesAtErrors.length).toBeGreaterThan(12);
    expect(leasesAtErrors.length).toBeLessThan(60);
  },
);

test("an error of onError ends lead()", async () => {
  const here = await world("a", {}, 3);
  const onError = (cause: unknown) => Promise.reject(new Error("fatal", { cause }));
  const led = client(here, 0).locker.lead("scheduler", { onError }, () => Promise.reject(new Error("down")));
  await expect(here.simulation.run(led)).rejects.toMatchObject({
    message: "fatal",
    cause: { message: "down" },
  });
});
