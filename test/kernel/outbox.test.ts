/** What the servers of a quorum get from one outbox, and what `holdfast chaos` makes of it. */
import { expect, test } from "vitest";

import { VirtualClock } from "../../lab/sim/virtual-clock.ts";
import { Outbox } from "../../src/quorum/outbox.ts";
import type { Ballot, Batch, Voter } from "../../src/single/voter.ts";
import * as calls from "../../src/table/calls.ts";
import { lockRequestIn } from "../../src/table/from-outside.ts";
import { LOCK } from "./site.ts";
import { QUORUM } from "./table/server.ts";

const ballot = (kind: calls.Kind, holder: string): Ballot => ({ ...LOCK, kind, holder, hear: () => {} });

function outboxOf(...areIdle: boolean[]) {
  const clock = new VirtualClock();
  const got = areIdle.map((): string[] => []);
  const voters = areIdle.map((isIdle, server) => {
    const note = ({ requests }: Batch<Ballot>) =>
      got[server]?.push(requests.map(({ holder }) => holder).join());
    return { isIdle, take: note, give: note };
  });
  return { outbox: new Outbox(voters as unknown as Voter[], clock), got, clock };
}

test("a lock leaves at once only if one of its own servers is idle", () => {
  const { outbox, got } = outboxOf(false, true, false);
  outbox.take(ballot("lock", "a"), 0b011);
  outbox.take(ballot("lock", "b"), 0b101);
  expect(got).toEqual([["a"], ["a"], []]);
});

test("requests share a call only if they go to the same servers, and extensions go first", async () => {
  const { outbox, got, clock } = outboxOf(false, false);
  outbox.take(ballot("keep", "kept"), 0b11);
  outbox.take(ballot("lock", "a"), 0b11);
  outbox.take(ballot("lock", "b"), 0b10);
  outbox.take(ballot("lock", "c"), 0b11);
  outbox.give({ ...LOCK, holder: "released", wakes: true, until: 0, hear: () => {} }, 0b01);
  outbox.take(ballot("extend", "extended"), 0b11);
  await clock.advance(0);
  expect(got).toEqual([
    ["extended", "released", "kept", "a,c"],
    ["extended", "kept", "a,c", "b"],
  ]);
});

test("a proxy tells an acquire, an extension and a release apart", () => {
  const caller = { terms: QUORUM, prefix: "p:", self: calls.selfOf(QUORUM, "me") };
  const sent = [
    calls.take([LOCK], caller),
    calls.take([{ ...LOCK, kind: "extend" }], caller),
    calls.give([{ ...LOCK, wakes: true }], "p:"),
  ];
  expect(sent.map(({ list }) => lockRequestIn(["EVALSHA", "sha", ...list]))).toEqual(
    ["acquire", "extend", "release"].map((step) => ({ keys: ["p:k"], steps: [step] })),
  );
});
