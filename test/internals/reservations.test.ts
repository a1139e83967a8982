/** A key that is reserved for a waiter (Q9). */
import { expect, test } from "vitest";

import { createLocker } from "../../src/index.ts";
import { waiterName } from "../../src/node/client-name.ts";
import { reservationFor, scoreOf } from "../../src/node/format/claims.ts";
import { startFleet } from "../harness/fleet.ts";

test("Q9: a reservation shows as no holder, and a single try waits for its end", async () => {
  await using fleet = await startFleet(1);
  await using locker = createLocker({
    mode: "single",
    nodes: fleet.urls,
    nodeTimeoutMs: 2_000,
    clockWindowMs: 500,
    waitMs: 120_000,
  });
  const reservation = reservationFor(waiterName("far", "1"), scoreOf(1_000 * Date.now(), 100));
  await fleet.nodes[0]?.cli("SET", "reserved", reservation?.value ?? "", "PX", "600000");
  expect(await locker.inspect("reserved")).toMatchObject({ state: "free", holder: undefined });
  expect(await locker.whenFree("reserved", { waitMs: 0 })).toBe(true);
  const trying = locker.attempt("reserved");
  // This reply comes after that to the first attempt, which the same connection has carried.
  expect(await locker.inspect("reserved")).toMatchObject({ state: "free" });
  expect(await fleet.nodes[0]?.cli("GET", "reserved")).toBe(reservation?.value);
  await fleet.nodes[0]?.cli("DEL", "reserved");
  expect(await trying).toMatchObject({ outcome: "acquired" });
});
