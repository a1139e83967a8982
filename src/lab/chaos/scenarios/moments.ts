/** Cues shared by many scenarios. */
import type { Step } from "../scenario.ts";

type Moment = Pick<Step, "once">;

/** Client 1 has the lock, possibly on a bare quorum. */
export const HELD: Moment = { once: { client: 1, has: "acquired" } };

/** Client 1 has the lock on every node, so it survives the loss of any minority. Extensions restore missing copies (K4). */
export const SETTLED: Moment = { once: { client: 1, has: "every node" } };
