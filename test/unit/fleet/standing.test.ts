/** The one answer to "may this server vote?". */
import { expect, test } from "vitest";

import {
  firstPause,
  type NodeFacts,
  pauseAfter,
  type Standing,
  standingOf,
} from "../../../src/fleet/standing.ts";
import { troubleOf } from "../../../src/redis/trouble.ts";
import { admittedAs, infoOf } from "../support/guarded-nodes.ts";
import { markerOf } from "../support/markers.ts";

const NOW = 1_000;
const [server, marker] = [infoOf(), markerOf("run:id", 0)];
const HEALTHY: NodeFacts = {
  phase: "open",
  lastError: troubleOf("connect ECONNREFUSED"),
  hasLoggedIn: true,
  heardAt: NOW - 1_000,
  address: () => "10.0.0.2:6379",
  status: admittedAs(server, marker),
  wasJustAdmitted: true,
  wasAdmitted: true,
  check: "nothing",
  isReadingOld: false,
  quarantineLeftMs: 0,
  longTtlMs: () => undefined,
  mandate: "held",
  isMandateAsked: false,
  mandateFault: undefined,
  shortage: undefined,
  refusal: undefined,
};
const UNADMITTED = { kind: "unadmitted", server, detail: "waits" } as const;
const REPLICA = { kind: "excluded", server, detail: "a replica" } as const;

const standing = (facts: Partial<NodeFacts>) => standingOf({ ...HEALTHY, ...facts }, NOW);

test.each<[Partial<NodeFacts>, Standing["kind"], Standing["state"], Standing["withholds"]]>([
  [{}, "votes", "admitted", undefined],
  [{ phase: "replacing" }, "votes", "admitted", undefined],
  [{ check: "reading" }, "votes", "admitted", undefined],
  [{ mandate: "lapsed" }, "votes", "admitted", undefined],
  [{ phase: "connecting" }, "recovering", "connecting", "unreachable"],
  [{ phase: "reconnecting" }, "recovering", "unreachable", "unreachable"],
  [{ phase: "reconnecting", heardAt: NOW - 1_001 }, "recovering", undefined, "unreachable"],
  [{ phase: "doubted" }, "recovering", "admitted", undefined],
  [{ check: "reading", isReadingOld: true }, "recovering", "admitted", undefined],
  [{ mandate: "lapsed", isMandateAsked: true }, "recovering", "admitted", undefined],
  [{ status: { kind: "unreachable", detail: "" } }, "recovering", undefined, "not-admitted"],
  [{ status: UNADMITTED, check: "admission" }, "recovering", "unadmitted", "not-admitted"],
  [{ mandate: "lapsed", check: "reading" }, "recovering", "admitted", undefined],
  [{ status: REPLICA, phase: "replacing" }, "recovering", "excluded", "excluded"],
  [{ status: admittedAs(server, marker, { votesUntil: NOW - 1 }) }, "recovering", undefined, "not-admitted"],
  [{ quarantineLeftMs: 1 }, "quarantined", "quarantined", "quarantined"],
  [{ phase: "down" }, "out", "unreachable", "unreachable"],
  [{ status: UNADMITTED }, "out", "unadmitted", "not-admitted"],
  [{ status: REPLICA, phase: "replacing", wasJustAdmitted: false }, "out", "excluded", "excluded"],
  [{ mandate: "denied", quarantineLeftMs: 1 }, "out", "unadmitted", "not-admitted"],
  [{ shortage: { acknowledged: 0, wanted: 1 } }, "out", "excluded", "replicas"],
  [{ refusal: troubleOf("OOM") }, "out", "excluded", undefined],
])("a node with %j is %s, shows as %s, and withholds requests as %s", (facts, kind, state, withholds) => {
  const found = standing(facts);
  expect([found.kind, found.state, found.withholds]).toEqual([kind, state, withholds]);
  expect(found.needsOperator).not.toBe(true);
});

test.each<[string, Partial<NodeFacts>, boolean]>([
  [
    "a password that never worked",
    { phase: "down", lastError: troubleOf("WRONGPASS"), hasLoggedIn: false },
    true,
  ],
  ["a password that may be in rotation", { phase: "down", lastError: troubleOf("WRONGPASS") }, false],
  ["a server that may evict", { status: { ...REPLICA, isLasting: true }, phase: "replacing" }, true],
  ["a replica at the first contact", { status: REPLICA, wasAdmitted: false }, false],
])("%s needs an operator: %j, %s", (_, facts, isNeeded) => {
  expect(standing(facts).needsOperator).toBe(isNeeded);
});

test("a quarantine after a failover names the new primary and its end", () => {
  const status = admittedAs(server, marker, { cause: "failover" });
  expect(standing({ status, quarantineLeftMs: 500 })).toMatchObject({
    detail: "may vote in 500 ms, since a failover has made 10.0.0.2:6379 the primary",
    quarantine: { cause: "failover", endsAt: NOW + 500 },
  });
});

test("a pause lasts until a quorum has left its quarantines", () => {
  const [votes, down] = [standing({}), standing({ phase: "down" })];
  const [soon, late] = [standing({ quarantineLeftMs: 500 }), standing({ quarantineLeftMs: 9_000 })];
  const pause = { noticedAt: 7, endsAt: NOW + 500 };
  const past = { noticedAt: -9_000, endsAt: -8_000 };
  expect(pauseAfter(past, [votes, votes, late], NOW)).toEqual(past);
  expect(pauseAfter(past, [votes, late, soon], NOW)).toEqual({ noticedAt: NOW, endsAt: NOW + 500 });
  expect(pauseAfter(pause, [votes, late, soon], NOW)).toEqual(pause);
  expect(pauseAfter(pause, [down, down, soon], NOW)).toEqual({ ...pause, outSince: NOW });
  expect(pauseAfter(pause, [down, late, soon], NOW)).toEqual({ noticedAt: NOW, endsAt: NOW + 9_000 });
  expect(pauseAfter(pause, [votes, votes, soon], NOW)).toEqual({ noticedAt: 7, endsAt: NOW });
});

test("an outage begins when a quorum was last heard, and ends when one votes (L10)", () => {
  const [votes, down] = [standing({}), standing({ phase: "down" })];
  const silent = (silentSince: number) => standing({ phase: "down", silentSince });
  const past = { noticedAt: -9_000, endsAt: -8_000 };
  expect(pauseAfter(past, [votes, silent(5), silent(9)], NOW).outSince).toBe(9);
  expect(pauseAfter(past, [votes, silent(5), down], NOW).outSince).toBe(NOW);
  expect(pauseAfter({ ...past, outSince: 3 }, [votes, down, down], NOW).outSince).toBe(3);
  expect(pauseAfter({ ...past, outSince: 3 }, [votes, votes, down], NOW)).toEqual({
    noticedAt: 3,
    endsAt: NOW,
  });
});

test("a quarantine that keeps beginning again never looks longer than it is", () => {
  const quarantined = (now: number) => standingOf({ ...HEALTHY, quarantineLeftMs: 9_000 }, now);
  let pause = firstPause(0);
  const lengths = Array.from({ length: 10 }, (_, turn) => {
    pause = pauseAfter(pause, [quarantined(NOW + 400 * turn)], NOW + 400 * turn);
    return pause.endsAt - pause.noticedAt;
  });
  expect(new Set(lengths)).toEqual(new Set([9_000]));
  expect(pause.noticedAt).toBe(NOW + 3_600);
});
