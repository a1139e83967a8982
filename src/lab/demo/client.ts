#!/usr/bin/env node
/** A demo client, controlled by its parent process. It uses only the public API. */
import {
  AcquireTimeoutError,
  createLocker,
  type Lease,
  LeaseLostError,
  QuorumUnreachableError,
} from "../../index.ts";
import { serveClient } from "../chaos/machine/processes.ts";
import { remoteResource } from "../chaos/client/resource.ts";
import type { Attempt, LeaseStatus, NodeStatus, ClientOptions } from "./messages.ts";

const options = JSON.parse(process.argv[2] ?? "{}") as ClientOptions;
let extensions = 0;
let lease: Lease | undefined;
let loss: LeaseStatus["loss"];

const locker = createLocker({
  mode: "quorum",
  nodes: options.nodes,
  ttlMs: options.ttlMs,
  maxTtlMs: options.maxTtlMs,
  owner: options.owner,
  observer: (event) => {
    if (event.type === "extended") extensions++;
  },
});

serveClient({
  ready: () => locker.ready(),

  async acquire(waitMs: unknown): Promise<Attempt> {
    const began = performance.now();
    try {
      lease = await locker.acquire(options.key, { waitMs: Number(waitMs), autoExtend: true });
      lease.signal.addEventListener("abort", () => noteLoss(lease));
      return {
        fence: lease.fence,
        holder: lease.holder,
        remainingMs: lease.remainingMs(),
        tookMs: performance.now() - began,
      };
    } catch (error) {
      if (!(error instanceof AcquireTimeoutError || error instanceof QuorumUnreachableError)) throw error;
      return { code: error.code, nodes: error.nodes, tookMs: performance.now() - began };
    }
  },

  status: (): LeaseStatus => ({
    isHeld: lease?.isHeld() ?? false,
    remainingMs: lease?.remainingMs() ?? 0,
    extensions,
    loss,
  }),

  nodes: (): NodeStatus[] => locker.nodes().map(({ node, state }) => ({ node, state })),

  /** Writes without checking the lease, as a holder would after an unnoticed pause. */
  write: () =>
    remoteResource(options.resource).write({ op: options.owner, key: options.key, fence: lease?.fence ?? 0 }),

  release: async () => (await lease?.release())?.outcome,

  close: () => locker.close({ withinMs: 0 }),
});

/** Records the validity left when the signal aborts. */
function noteLoss(lost: Lease | undefined): void {
  const reason: unknown = lost?.signal.reason;
  if (lost === undefined || !(reason instanceof LeaseLostError)) return;
  loss = { cause: reason.lossCause, marginMs: lost.remainingMs(), at: Date.now() };
}
