/** Histories with probes for both judges: sound ones, and others that break a promise of progress or truth. */
import type { History, HistoryEvent, ProbeFact } from "../../lab/history/history.ts";
import type { ProgressProperty } from "../../lab/history/progress.ts";
import { lease, releasing } from "./histories.ts";

/** Fit from 0: processes have settled at 4 s, and locks must be back at 20 s. */
const FIT = { at: 0, type: "steady", isFit: true, settleMs: 4_000, returnMs: 20_000 } as const;
const UNFIT = { ...FIT, isFit: false } as const;
const REPAIR = { at: 20, type: "repaired", action: "logs in" } as const;
const HOPELESS = '"k" could not be acquired, and waiting will not help';
const QUARANTINED = "n1: in quarantine for 5000 ms more";

function probe(startedAt: number, at: number, isGranted: boolean, more: Partial<ProbeFact> = {}): ProbeFact {
  return {
    type: "probed",
    client: "a",
    age: "running",
    startedAt,
    at,
    isGranted,
    mustSucceed: false,
    ...more,
  };
}

const told = (at: number, message: string) => ({ at, type: "told", client: "a", message }) as const;
const fault = (at: number) => ({ at, type: "fault", fault: "kill", target: "n1" }) as const;
const call = {
  at: 10,
  type: "acquiring",
  client: "a",
  op: "a#1",
  keys: ["k"],
  mustSucceed: false,
  waitMs: 100,
} as const;
const survivor = [...lease("a#1", 0, 10), { at: 2, type: "must-survive", client: "a", op: "a#1" }] as const;
const lost = { at: 96, type: "lost", client: "a", op: "a#1", cause: "expired", until: 101 } as const;
const idle = { client: "b", age: "idle", round: 1 } as const;

const HIDING = { ...FIT, hidesFailovers: true } as const;
const NEW_FIRST = probe(5_000, 5_001, true, { age: "new", round: 1 });

const alarm = (at: number): HistoryEvent => ({
  at,
  type: "alarmed",
  client: "a",
  detail: "n1 is unreachable",
});

export const PROGRESSING: readonly (readonly [string, History])[] = [
  ["an outage that is reported during the quarantine", [FIT, alarm(5_000)]],
  ["an idle process that learns of an outage late", [FIT, alarm(25_000)]],
  [
    "an idle process that learns of an outage just after its first lock",
    [FIT, probe(25_000, 25_001, true, { age: "idle" }), alarm(26_000)],
  ],
  ["a new process that cannot know of a failover", [HIDING, NEW_FIRST, probe(5_000, 15_000, true, idle)]],
  ["a call that waits out the quarantine", [FIT, probe(100, 15_000, true)]],
  ["a call that fails after the next fault", [FIT, fault(25_000), probe(26_000, 36_000, false)]],
  ["a call that fails while the servers are unfit", [UNFIT, probe(26_000, 36_000, false)]],
  ["a call whose process crashed", [call, { ...FIT, at: 20 }, { at: 30, type: "crashed", client: "a" }]],
  [
    "an idle process that has to connect first",
    [FIT, probe(5_000, 5_001, true, { round: 1 }), probe(5_000, 8_000, true, idle)],
  ],
  ["a lease that had to survive and was released", [...survivor, releasing("a#1", 50)]],
  ["a lease that was lost and did not have to survive", [...lease("a#1", 0, 10), lost]],
  ["a hopeless call, a repair and then a lock", [told(10, HOPELESS), REPAIR, probe(30, 31, true)]],
  [
    "hopeless calls that began to fail 2 s after a repair",
    [REPAIR, { ...told(3_020, HOPELESS), since: 2_020 }, probe(6_000, 6_001, true)],
  ],
  ["a quarantine that ends when the error said", [FIT, told(5_000, QUARANTINED), probe(5_000, 10_100, true)]],
  [
    "a quarantine that a later fault prolongs",
    [FIT, told(5_000, QUARANTINED), fault(6_000), probe(5_000, 19_000, true)],
  ],
  [
    "a quarantine that ends between ready() and a call",
    [FIT, probe(9_000, 9_001, true, { waitMs: 0, before: { ready: false }, after: { ready: true } })],
  ],
];

export const STALLED: readonly (readonly [string, History, ProgressProperty[]])[] = [
  [
    "an outage that is reported after a harmless fault",
    [FIT, probe(100, 101, true), { ...fault(24_000), isHarmless: true }, alarm(25_000)],
    ["R2"],
  ],
  [
    "an idle process that reports an outage long after its first lock",
    [FIT, probe(25_000, 25_001, true, { age: "idle" }), alarm(29_001)],
    ["R2"],
  ],
  ["a new process that is served first", [FIT, NEW_FIRST, probe(5_000, 15_000, true, idle)], ["L6"]],
  [
    "two processes that know the same of a failover, and wait unequally",
    [HIDING, probe(5_000, 5_001, true, { round: 1 }), probe(5_000, 15_000, true, idle)],
    ["L6"],
  ],
  ["a call that fails during a routine operation", [probe(0, 12_000, false, { mustSucceed: true })], ["L5"]],
  ["a single try that fails during the quarantine", [FIT, probe(5_000, 5_001, false, { waitMs: 0 })], ["L5"]],
  ["a default wait that ends before the quarantine", [FIT, probe(5_000, 17_000, false)], ["L5"]],
  ["a lock that comes after the documented time", [FIT, probe(100, 21_000, true)], ["L5"]],
  [
    "a single try that fails after the documented time",
    [FIT, probe(21_000, 21_001, false, { waitMs: 0 })],
    ["L5"],
  ],
  ["a call that never settles", [call, { ...FIT, at: 20 }], ["L5"]],
  [
    "an idle process that waits much longer than a running one",
    [FIT, probe(5_000, 5_001, true, { round: 1 }), probe(5_000, 15_000, true, idle)],
    ["L6"],
  ],
  [
    "an idle process whose first call fails",
    [
      FIT,
      probe(21_000, 21_001, true, { round: 1, waitMs: 0 }),
      probe(21_000, 21_002, false, { ...idle, waitMs: 0 }),
    ],
    ["L5", "L6"],
  ],
  ["a lease that had to survive and was lost", [...survivor, lost], ["L7"]],
  [
    "a hopeless call over 2 s after a repair, on steady servers",
    [FIT, REPAIR, told(2_021, HOPELESS), probe(6_000, 6_001, true)],
    ["R1"],
  ],
  [
    "a hopeless call over 2 s after a repair, during a fault",
    [fault(10), REPAIR, told(2_021, HOPELESS), probe(6_000, 6_001, true)],
    ["R1"],
  ],
  ["a hopeless call, and then a lock without a repair", [told(10, HOPELESS), probe(30, 31, true)], ["R1"]],
  [
    "a quarantine that ends earlier than the error said",
    [FIT, told(5_000, QUARANTINED), probe(5_000, 8_000, true)],
    ["R1"],
  ],
  [
    "a quarantine that ends later than the error said",
    [FIT, told(5_000, QUARANTINED), probe(5_000, 12_000, true)],
    ["R1"],
  ],
  [
    "a ready locker whose call fails",
    [UNFIT, probe(9_000, 9_001, false, { waitMs: 0, before: { ready: true } })],
    ["R2"],
  ],
  [
    "a gauge that shows an outage after a lock",
    [FIT, probe(9_000, 9_001, true, { waitMs: 0, after: { gauge: false } })],
    ["R2"],
  ],
];
