/** Proposals exceed every known fence, and stay within the lead that nodes accept (C2, N8). */
import * as fc from "fast-check";
import { expect, test } from "vitest";

import { Proposals } from "../../../src/quorum/proposals.ts";

const LEAD_MS = 1;
const LEAD_US = 1_000;

function raise(values: Record<string, number>, key: string, value: number): void {
  values[key] = Math.max(values[key] ?? 0, value);
}

test("proposals exceed every valid known fence and floor, and never run too far ahead of node time", async () => {
  const step = fc.record({
    key: fc.constantFrom("a", "b"),
    tau: fc.integer({ min: 0, max: 1_000 }),
    learn: fc.option(fc.integer({ min: 0, max: 2_000 })),
    floor: fc.option(fc.integer({ min: 0, max: 1_500 }), { freq: 5 }),
  });
  await fc.assert(
    fc.property(fc.array(step), (steps) => {
      const proposals = new Proposals(LEAD_MS);
      const least: Record<string, number> = { a: 0, b: 0 };
      const largestLearnt: Record<string, number> = { a: 0, b: 0 };
      let largestMade = 0;
      for (const { key, tau, learn, floor } of steps) {
        if (floor !== null) {
          proposals.learnFloor(floor);
          for (const each of Object.keys(least)) raise(least, each, floor);
          for (const each of Object.keys(least)) raise(largestLearnt, each, floor);
        }
        if (learn !== null) {
          proposals.learn([key], learn);
          raise(largestLearnt, key, learn);
          // Fences below the client's own proposals may be forgotten, even if its clock steps back.
          if (learn >= largestMade) raise(least, key, learn);
        }
        // The clock stepped back behind the client's proposals, so the fences below them are forgotten.
        if (largestMade >= tau + LEAD_US) {
          for (const each of Object.keys(least)) if ((least[each] ?? 0) < largestMade) least[each] = 0;
          largestMade = 0;
        }
        const proposal = proposals.next([key], tau);
        if ((largestLearnt[key] ?? 0) < tau + LEAD_US) expect(proposal).toBeGreaterThan(least[key] ?? 0);
        expect(proposal).toBeLessThanOrEqual(tau + LEAD_US);
        expect(proposal).toBeGreaterThanOrEqual(tau);
        largestMade = Math.max(largestMade, proposal);
      }
    }),
  );
});

test("proposals follow the nodes' time if no known fence is ahead of it", () => {
  const proposals = new Proposals(LEAD_MS);
  expect([proposals.next(["a"], 100), proposals.next(["a"], 100), proposals.next(["b"], 200)]).toEqual([
    100, 101, 200,
  ]);
});

test("never repeats a proposal for a key, even if its fence or the floor is ahead of node time", () => {
  const proposals = new Proposals(LEAD_MS);
  proposals.learnFloor(500);
  proposals.learn(["b"], 600);
  const made = [100, 101, 102].flatMap((tau) => [proposals.next(["a"], tau), proposals.next(["b"], tau)]);
  expect(made).toEqual([501, 601, 502, 602, 503, 603]);
});

test("proposals return to node time after a wrong time estimate", () => {
  const proposals = new Proposals(LEAD_MS);
  const hourUs = 3_600_000_000;
  expect(proposals.next(["a"], hourUs + 100)).toBe(hourUs + 100);
  expect(proposals.next(["a"], 200)).toBe(200);
});

test("proposals ignore a fence that is too far ahead for other nodes to accept", () => {
  const proposals = new Proposals(LEAD_MS);
  proposals.learn(["a"], 1_000_000);
  expect(proposals.next(["a"], 100)).toBe(100);
});
