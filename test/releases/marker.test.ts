/**
 * A3: released and current clients read each other's markers. A client that could not would assume a new incarnation or exclude
 * the node, and lose its leases.
 */
import { expect, test } from "vitest";

import type { Marker } from "../../src/node/lock-node.ts";
import * as today from "../../src/node/marker-text.ts";
import { ABOUT, releasedModule, RELEASES } from "./released.ts";

const YOUNG: Marker = {
  incarnation: "0123456789abcdef@1795271810280556",
  replicationId: "0123456789abcdef0123456789abcdef01234567",
  history: "1:2:3",
  sinceUs: 1_795_271_810_280_556,
  declared: undefined,
  floor: 1_795_271_811_280_556,
  ttlMs: 10_000,
  earlierTtlMs: 0,
  turnUs: 1_795_271_820_280_556,
  evictedKeys: 0,
  contactUs: 1_795_271_810_280_556,
  options: "",
  forgotTtlMs: undefined,
};
const MARKERS: readonly Marker[] = [
  YOUNG,
  { ...YOUNG, declared: "init", earlierTtlMs: 5, options: "strict 10000", forgotTtlMs: 30_000 },
  { ...YOUNG, declared: "first-use", forgotTtlMs: 0 },
];

test.each(RELEASES)("%s and the current code can parse each other's node markers", async (release) => {
  const released = await releasedModule<typeof today>(release, ABOUT[release].marker);
  for (const marker of MARKERS) {
    const [ours, theirs] = [today.markerText(marker), released.markerText(marker)];
    expect(
      released.parseMarker(ours),
      `clients of ${release} cannot read the marker ${ours}: they would lose their leases beside today's clients`,
    ).toEqual(marker);
    expect(today.parseMarker(theirs), `today's clients cannot read ${release}'s marker ${theirs}`).toEqual(
      marker,
    );
  }
});
