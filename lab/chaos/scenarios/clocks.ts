/** Clocks of nodes and clients that are wrong, jump or run at other rates. */
import type { Scenario } from "../definition/scenario.ts";
import { HELD, HOLDER_KEEPS, SETTLED } from "./moments.ts";

const MINUTE_MS = 60_000;
const HOUR_MS = 3_600_000;

export const CLOCK_SCENARIOS: readonly Scenario[] = [
  {
    name: "clock-an-hour-ahead",
    title: "A node's clock jumps an hour ahead, so that its locks expire: it is outvoted.",
    rows: [21],
    ...HOLDER_KEEPS,
    steps: [{ ...SETTLED, afterMs: 200, fault: { do: "step the clock", nodes: [1], ms: HOUR_MS } }],
    afterMs: 1_500,
  },
  {
    name: "clock-an-hour-back",
    title: "A node's clock jumps an hour back, so that its locks never expire: it is outvoted.",
    rows: [22],
    work: { kind: "mutex", sectionMs: [0, 200] },
    steps: [{ afterMs: 300, fault: { do: "step the clock", nodes: [1], ms: -HOUR_MS } }],
    afterMs: 1_500,
    expect: { outcomes: [{ is: "leases", atLeast: 3 }] },
  },
  {
    name: "clock-there-and-back",
    title:
      "A holder has two of three nodes, and the clock of one of the two leaps a minute ahead and back five times a second: no other client gets in.",
    rows: [23],
    work: { kind: "long-hold" },
    steps: [
      { ...HELD, fault: { do: "drop requests", nodes: [3], clients: [1] } },
      // By now the lock has expired on the third node, and the holder cannot restore it.
      { afterMs: 1_200, fault: { do: "swing the clock", nodes: [2], ms: MINUTE_MS } },
    ],
    afterMs: 1_500,
    expect: {},
  },
  {
    name: "two-of-five-clocks-there-and-back",
    title:
      "A holder has three of five nodes, and the clocks of two of the three leap a minute ahead and back: no other client gets in.",
    rows: [23],
    cluster: { nodes: 5 },
    work: { kind: "long-hold" },
    steps: [
      { ...HELD, fault: { do: "drop requests", nodes: [4, 5], clients: [1] } },
      { afterMs: 1_200, fault: { do: "swing the clock", nodes: [1, 2], ms: MINUTE_MS } },
    ],
    afterMs: 1_500,
    expect: {},
  },
  {
    name: "clocks-there-and-back",
    title: "Two of three clocks jump there and back five times a second: exclusion may fail, fences hold.",
    // Most clocks are wrong here, so data must not be lost as well (spec/algorithm.md).
    cluster: { aof: true },
    rows: [23],
    work: { kind: "register", sectionMs: [100, 600] },
    steps: [{ afterMs: 300, fault: { do: "swing the clock", nodes: [1, 2], ms: 1_500 } }],
    afterMs: 2_000,
    expect: { breaks: "at most f node clocks are off by more than clockWindowMs" },
  },
  {
    name: "clock-rates",
    title: "One node's clock runs at double speed, then another at half: each is refused once too far off.",
    rows: [24],
    work: { kind: "mutex", sectionMs: [0, 300] },
    steps: [
      { afterMs: 200, fault: { do: "run the clock at", nodes: [1], rate: 2 }, forMs: 1_200 },
      { afterMs: 1_500, fault: { do: "run the clock at", nodes: [2], rate: 0.5 }, forMs: 1_200 },
    ],
    afterMs: 1_400,
    expect: { outcomes: [{ is: "leases", atLeast: 3 }] },
  },
  {
    name: "clients-clock-ahead",
    title: "The holder's wall clock jumps an hour ahead: it treats its lock as lost and acquires again.",
    rows: [27],
    work: { kind: "long-hold" },
    steps: [{ ...HELD, afterMs: 300, fault: { do: "step a client's clock", clients: [1], ms: HOUR_MS } }],
    afterMs: 1_500,
    expect: { outcomes: [{ is: "leases", client: 1, atLeast: 2 }] },
  },
  {
    name: "clients-clock-back",
    title: "The holder's wall clock jumps an hour back: nothing changes.",
    rows: [27],
    ...HOLDER_KEEPS,
    steps: [{ ...SETTLED, afterMs: 300, fault: { do: "step a client's clock", clients: [1], ms: -HOUR_MS } }],
    afterMs: 1_500,
  },
];
