/** Moments that many scenarios wait for. */
import type { Step } from "../scenario.ts";

type Moment = Pick<Step, "once">;

/** Client 1 has the lock, perhaps on a mere quorum, if others have asked at the same time. */
export const HELD: Moment = { once: { client: 1, has: "acquired" } };

/**
 * Client 1 has the lock on every node, so that it can do without any minority of them. Extensions restore missing copies (rule K4), at the
 * first chance: an attempt of another client may have a node briefly.
 */
export const SETTLED: Moment = { once: { client: 1, has: "every node" } };
