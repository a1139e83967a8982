#!/usr/bin/env node
/**
 * A child process with one locker and at most one lease, for process-wide faults: a wrong clock, SIGSTOP, SIGKILL. Its parent
 * sends commands, and passes the options as JSON in the first argument.
 */
import { createLocker, type Lease, LeaseLostError, type LockerOptions } from "../../src/index.ts";
import { serveClient } from "../../lab/chaos/machine/processes.ts";

export interface LeaseState {
  readonly isHeld: boolean;
  readonly remainingMs: number;
  /** The abort reason of the lease's signal, and the validity left at that time. */
  readonly loss: { readonly cause: string; readonly marginMs: number } | undefined;
}

const options = JSON.parse(process.argv[2] ?? "{}") as LockerOptions;
let jumpsMs = 0;
let lease: Lease | undefined;
let loss: LeaseState["loss"];

const alarms: string[] = [];
process.on("warning", ({ code, message }: Error & { code?: string }) => {
  if (code === "HOLDFAST_NODES") alarms.push(`${code}: ${message}`);
});

const locker = createLocker({
  ...options,
  observer: (event) => {
    if (event.type === "clock-jump") jumpsMs += event.jumpMs;
    if (event.type === "mixed-options") alarms.push(`${event.type}: ${event.others}`);
  },
});

serveClient({
  ready: () => locker.ready({ timeoutMs: Infinity }),
  tryLock: async (key: unknown) =>
    (await locker.tryUsing(String(key), { signal: AbortSignal.timeout(1_000) }, () => {})).ran,

  async acquire(key: unknown, acquireOptions: unknown): Promise<number> {
    const taken = await locker.acquire(String(key), { ...(acquireOptions as object) });
    lease = taken;
    loss = undefined;
    taken.signal.addEventListener("abort", () => {
      const reason: unknown = taken.signal.reason;
      if (reason instanceof LeaseLostError) loss = { cause: reason.lossCause, marginMs: taken.remainingMs() };
    });
    return taken.fence;
  },

  state: (): LeaseState => ({
    isHeld: lease?.isHeld() ?? false,
    remainingMs: lease?.remainingMs() ?? 0,
    loss,
  }),

  alarms: () => alarms,
  jumpsMs: () => jumpsMs,
  wallMs: () => Date.now(),
  extend: () => lease?.extend(),
  release: async () => (await lease?.release())?.outcome,
  close: () => locker.close({ withinMs: 0 }),
});
