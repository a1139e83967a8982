/** holdfast in the adapter's process: with default options or a few others, and able to say what it knows about itself (R1, R2). */
import {
  AcquireTimeoutError,
  createLocker,
  type NodeInput,
  type QuorumOptions,
  QuorumUnreachableError,
} from "../../../src/index.ts";
import { quorumOf } from "../../sim/promised.ts";
import type { Readiness } from "../../history/history.ts";
import { holdfast } from "../compare/bindings.ts";
import type { Library } from "../compare/libraries.ts";

/** One call that does not wait, between two looks at its locker. */
export interface Probe {
  readonly startedAt: number;
  readonly endedAt: number;
  readonly before: Readiness;
  readonly after: Readiness;
  /** The error's text, if the call failed. */
  readonly message: string | undefined;
}

export type HoldfastSettings = Pick<
  QuorumOptions,
  "restartGuard" | "ttlMs" | "maxTtlMs" | "quarantineTtlMs" | "waitMs"
>;

export function openHoldfast(
  nodes: readonly NodeInput[],
  settings: HoldfastSettings,
): Library & { probe(key: string): Promise<Probe> } {
  /** By node, the state in its last event, which is what the gauge `node_state` shows. */
  const gauges = new Map<string, string>();
  const locker = createLocker({
    mode: nodes.length === 1 ? "single" : "quorum",
    nodes: [...nodes],
    ...settings,
    observer: (event) => {
      if (event.type === "node") gauges.set(event.node, event.state);
    },
  });
  const isQuorum = (states: readonly string[]) =>
    states.filter((state) => state === "admitted").length >= quorumOf(nodes.length);
  const readiness = async (): Promise<Readiness> => ({
    ready: (await refusalOf(locker.ready({ timeoutMs: 0 }))) === undefined,
    nodes: isQuorum(locker.nodes().map(({ state }) => state)),
    gauge: isQuorum([...gauges.values()]),
  });
  const acquire = holdfast(locker);
  return {
    prepare: () => locker.init(),
    // With the locker's own `waitMs`.
    acquire: ({ key, ttlMs, automatic }) => acquire({ key, ttlMs, automatic }),
    async probe(key) {
      const before = await readiness();
      const startedAt = performance.now();
      const message = await refusalOf(locker.using(key, { waitMs: 0, awaitRelease: false }, () => {}));
      return { before, startedAt, message, endedAt: performance.now(), after: await readiness() };
    },
    close: () => void locker.close(),
  };
}

async function refusalOf(call: Promise<unknown>): Promise<string | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    if (error instanceof QuorumUnreachableError || error instanceof AcquireTimeoutError) return error.message;
    throw error;
  }
}
