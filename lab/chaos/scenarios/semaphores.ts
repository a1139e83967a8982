/** Semaphores under faults: never more holders than permits, and every client gets a turn. */
import type { Scenario } from "../definition/scenario.ts";
import { ALL_HAVE_TURNS, HERD } from "./moments.ts";

const ONE_TURN_EACH = { ...HERD, sectionMs: [20, 60], permits: 3 } as const;

export const SEMAPHORE_SCENARIOS: readonly Scenario[] = [
  {
    name: "permits-and-an-empty-restart",
    title: "A node that has granted permits restarts with nothing: no client gets a permit that is held.",
    rows: [2],
    work: ONE_TURN_EACH,
    steps: [
      { once: { client: 1, has: "acquired", times: 2 }, fault: { do: "restart empty", nodes: [1] } },
      { afterMs: 300, fault: { do: "pause", nodes: [2] }, forMs: 300 },
    ],
    afterMs: 6_000,
    expect: ALL_HAVE_TURNS,
  },
  {
    name: "permits-of-a-killed-client",
    title: "A client dies with its permits: the others go on with the rest, and get these once they expire.",
    rows: [49],
    work: ONE_TURN_EACH,
    steps: [
      { once: { client: 1, has: "acquired", times: 2 }, fault: { do: "kill a client", clients: [1] } },
      { afterMs: 300, fault: { do: "start anew", clients: [1] } },
    ],
    afterMs: 6_000,
    expect: ALL_HAVE_TURNS,
  },
  {
    name: "permits-under-different-views",
    title:
      "Two halves of the clients see different nodes, and a third clock swings: three permits stay three.",
    rows: [14, 21],
    cluster: { nodes: 5 },
    work: { kind: "mutex", clients: 6, sectionMs: [50, 300], waitMs: 2_000, permits: 3 },
    steps: [
      { fault: { do: "swing the clock", nodes: [3], ms: 60_000 } },
      { fault: { do: "cut", nodes: [4], clients: [1, 2, 3] } },
      { fault: { do: "cut", nodes: [1], clients: [4, 5, 6] } },
    ],
    afterMs: 3_000,
    expect: { outcomes: [{ is: "leases", afterStep: 3, atLeast: 10 }] },
  },
];
