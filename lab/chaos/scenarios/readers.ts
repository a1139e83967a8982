/** Shared locks under faults: a writer never overlaps with another holder. */
import type { Scenario } from "../definition/scenario.ts";

/** Four clients read, and two write. */
const READERS_AND_WRITERS = {
  kind: "mutex",
  clients: 6,
  readers: 4,
  sectionMs: [50, 300],
  waitMs: 2_000,
} as const;

export const READER_SCENARIOS: readonly Scenario[] = [
  {
    name: "readers-and-an-empty-restart",
    title: "A node restarts with nothing while clients read, then a reader dies: writers stay exclusive.",
    rows: [2, 49],
    work: READERS_AND_WRITERS,
    steps: [
      { once: { client: 1, has: "acquired" }, fault: { do: "restart empty", nodes: [1] } },
      { once: { client: 2, has: "acquired" }, fault: { do: "kill a client", clients: [2] } },
      { afterMs: 300, fault: { do: "start anew", clients: [2] } },
    ],
    afterMs: 4_000,
    expect: { outcomes: [{ is: "leases", afterStep: 3, atLeast: 10 }] },
  },
  {
    name: "readers-under-different-views",
    title: "Two halves of the clients see different nodes, and a third clock swings: a writer stays alone.",
    rows: [14, 21],
    cluster: { nodes: 5 },
    work: READERS_AND_WRITERS,
    steps: [
      { fault: { do: "swing the clock", nodes: [3], ms: 60_000 } },
      { fault: { do: "cut", nodes: [4], clients: [1, 2, 5] } },
      { fault: { do: "cut", nodes: [1], clients: [3, 4, 6] } },
    ],
    afterMs: 3_000,
    expect: { outcomes: [{ is: "leases", afterStep: 3, atLeast: 10 }] },
  },
];
