/** P5: when the quarantine of a known incarnation begins anew. */
import { expect, test } from "vitest";

import { IncarnationWatch } from "../../../src/fleet/guard/incarnation-watch.ts";
import type { Confirmation } from "../../../src/redis/mandate/authority.ts";
import { recordMandate } from "../../../src/redis/mandate/record.ts";
import { AdmittingFleet, EPOCH_US } from "../support/admitting-fleet.ts";
import { markerOf } from "../support/markers.ts";

test("a primary that is named again counts as quarantined even if its mandate can't be recorded", async () => {
  let reply: Confirmation = { epoch: 0 };
  const fleet = new AdmittingFleet(1, {}, { authority: { kind: "sentinel", confirm: async () => reply } });
  const [node] = fleet.nodes;
  node.onMandate = async (request) => recordMandate(undefined, request, EPOCH_US);
  node.establish();
  await fleet.readAt(0);
  await fleet.readAt(10);
  expect(node.watch.hasLeftQuarantine).toBe(true);
  reply = { epoch: 2 };
  await node.mandate.renew("run0");
  reply = { fault: "no majority" };
  await fleet.admission.admit(node);
  expect([node.status.kind, node.watch.hasLeftQuarantine]).toEqual(["unadmitted", false]);
});

test.each([
  [0, true],
  [1, false],
])("after a marker without an extra quarantine, one with %d ms leaves it ended: %s", (extraMs, hasLeft) => {
  const [watch, marker] = [new IncarnationWatch(), markerOf("run:id", 0)];
  watch.accept(marker, 0, 0, 0);
  watch.hasLeftQuarantine = true;
  watch.accept(marker, 0, 0, 0, extraMs);
  expect(watch.hasLeftQuarantine).toBe(hasLeft);
});
