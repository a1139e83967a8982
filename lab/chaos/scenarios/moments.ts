/** Cues, workloads and expectations shared by many scenarios. */
import type { Expectation, Scenario, Step, Work } from "../definition/scenario.ts";

type Moment = Pick<Step, "once">;

/** Client 1 has the lock, possibly on a bare quorum. */
export const HELD: Moment = { once: { client: 1, has: "acquired" } };

/** Client 1 has the lock on every node, so it survives the loss of any minority. Extensions restore missing copies (T3). */
export const SETTLED: Moment = { once: { client: 1, has: "every node" } };

export function beforeReply(client: number, node: number, request: "acquire" | "extend"): Moment {
  return { once: { client, node, request, moment: "before its reply" } };
}

export const HOLDER_KEEPS: Pick<Scenario, "work" | "expect"> = {
  work: { kind: "long-hold" },
  expect: { outcomes: [{ is: "kept", client: 1 }] },
};

export const HERD: Work = { kind: "herd", clients: 4, contenders: 10, restMs: [0, 0], waitMs: 20_000 };
export const ALL_HAVE_TURNS: Expectation = { outcomes: [{ is: "everybody had a turn" }] };

/** Client 1 gets its loss signal in time, and the other outcomes hold too. */
export function signalledAnd(...others: NonNullable<Expectation["outcomes"]>): Expectation {
  return { outcomes: [{ is: "told in time", client: 1 }, ...others] };
}
