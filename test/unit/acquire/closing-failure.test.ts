import { expect, test } from "vitest";

import type { AcquireCall } from "../../../src/acquire/call.ts";
import { Failures } from "../../../src/acquire/failures.ts";
import { VirtualClock } from "../../../lab/sim/virtual-clock.ts";
import { LockerClosedError } from "../../../src/errors.ts";
import { Events } from "../../../src/events.ts";
import type { Fleet } from "../../../src/node/fleet.ts";
import type { Denial } from "../../../src/quorum/contract.ts";

test("a failed call that waits for late votes needs no timer to settle once its locker closes (L5)", async () => {
  const [clock, closing] = [new VirtualClock(), new AbortController()];
  const context = { quorum: 2, clock, events: new Events(), closing: closing.signal };
  const failures = new Failures({ ...context, fleet: {} as Fleet, enclosingLeases: () => [] });
  const denial = { roundTripMs: 1_000, tally: { complete: () => new Promise(() => {}) } } as Denial;
  let error: unknown;
  const call = { keys: ["k"], began: 0 } as unknown as AcquireCall;
  void failures
    .error({ kind: "denied", denial, isHeld: false, attempts: 1 }, call)
    .then((found) => (error = found));
  closing.abort();
  await clock.advance(0);
  expect(error).toBeInstanceOf(LockerClosedError);
});
