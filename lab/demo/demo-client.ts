/** What a client of the demo does. It uses only the public API. */
import {
  AcquireTimeoutError,
  type HoldfastEvent,
  type Lease,
  LeaseLostError,
  type Locker,
  QuorumUnreachableError,
} from "../../src/index.ts";
import type { Resource } from "../chaos/client/work.ts";
import { type DemoClient, KEY, type LeaseStatus } from "./stage.ts";

export interface Surroundings {
  readonly owner: string;
  readonly openLocker: (observer: (event: HoldfastEvent) => void) => Locker;
  /** Checks the fences of writes. */
  readonly resource: Resource;
  /** In ms. */
  readonly now: () => number;
}

export function demoClient({ owner, openLocker, resource, now }: Surroundings): DemoClient {
  let extensions = 0;
  let lease: Lease | undefined;
  let loss: LeaseStatus["loss"];
  const locker = openLocker(({ type }) => {
    if (type === "extended") extensions++;
  });
  return {
    ready: () => locker.ready(),
    async acquire(waitMs) {
      const began = now();
      try {
        const held = await locker.acquire(KEY, { waitMs, autoExtend: true });
        lease = held;
        held.signal.addEventListener("abort", () => (loss = lossOf(held)));
        return { fence: held.fence, remainingMs: held.remainingMs(), tookMs: now() - began };
      } catch (error) {
        if (!(error instanceof AcquireTimeoutError || error instanceof QuorumUnreachableError)) throw error;
        return { code: error.code, nodes: error.nodes, tookMs: now() - began };
      }
    },
    status() {
      const [isHeld, remainingMs] = [lease?.isHeld() ?? false, lease?.remainingMs() ?? 0];
      return Promise.resolve({
        isHeld,
        remainingMs,
        extensions,
        loss: lease?.signal.aborted ? loss : undefined,
      });
    },
    states: () => Promise.resolve(locker.nodes().map(({ state }) => state)),
    write: () => resource.write({ op: owner, key: KEY, fence: lease?.fence ?? 0 }),
    release: async () => {
      await lease?.release();
    },
    close: () => locker.close({ withinMs: 0 }),
  };
}

/** Call it when the signal aborts. Undefined after a release. */
function lossOf(lease: Lease): LeaseStatus["loss"] {
  const reason: unknown = lease.signal.reason;
  if (!(reason instanceof LeaseLostError)) return undefined;
  return { cause: reason.lossCause, marginMs: lease.remainingMs() };
}
