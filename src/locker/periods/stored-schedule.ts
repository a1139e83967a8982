/** A job's schedule on the nodes (O2): the note of a lock of its own, which each node keeps for itself. The newest copy counts. */
import type { AcquireCall } from "../../acquire/call.ts";
import { type Copy, overwrite, readCopies } from "../../acquire/overwrite.ts";
import type { Instant } from "../../clock/clock.ts";
import type { HeldLock } from "../../quorum/contract.ts";
import { fenceIn, noteIn } from "../../node/holder-parts.ts";
import { scheduleKey } from "../../node/key-names.ts";
import { despitePauses } from "../../node/patience.ts";
import type { LockerParts } from "../environment.ts";
import { refusalAt, runAt, type Schedule } from "./period-rule.ts";

/** A schedule expires this many periods after its last change. */
export const PERIODS_STORED = 10;

const TEXT = /^period=([\d.]+) due=([\d.]+) late=(\d+(?:,\d+)*) polled=([01])(?: |$)/;

export function scheduleText({ periodMs, dueMs, lateMs, isPolled }: Schedule): string {
  return `period=${periodMs} due=${dueMs} late=${lateMs.join()} polled=${Number(isPolled)}`;
}

/** Ignores fields that a later release appends. */
export function parseSchedule(text: string): Schedule | undefined {
  const [, periodMs, dueMs, lateMs, isPolled] = TEXT.exec(text) ?? [];
  if (lateMs === undefined) return undefined;
  const times = { periodMs: Number(periodMs), dueMs: Number(dueMs), lateMs: lateMs.split(",").map(Number) };
  return { ...times, isPolled: isPolled === "1" };
}

/** For the holder of the job's lock, before the job. Resolves to the end of its period; undefined if no quorum could be read. */
export async function noteRun(
  parts: LockerParts,
  call: AcquireCall,
  periodMs: number,
  { nodeTime }: HeldLock,
): Promise<Instant | undefined> {
  const { backend, fleet } = parts.shards.of(call.nodeKeys);
  const reading = await despitePauses(parts, fleet, {
    nodeKeys: call.nodeKeys,
    signal: call.signal,
    ask: () => read(parts, call, periodMs, nodeTime),
    isDecided: ({ copies }) => copies.length >= backend.quorum,
  });
  const { copies, last, nowMs, readAt } = reading;
  if (copies.length < backend.quorum) return undefined;
  const { schedule, endsAtMs } = runAt(last, periodMs, Math.floor(nowMs - (readAt - call.began)), nowMs);
  if (schedule !== last) await reading.write(schedule);
  return readAt + (endsAtMs - nowMs);
}

/** For a caller that has found the job's lock held. */
export async function noteRefusal(parts: LockerParts, call: AcquireCall, periodMs: number): Promise<void> {
  const { nodeTime, quorum } = parts.shards.of(call.nodeKeys).backend;
  const { copies, last, nowMs, write } = await read(parts, call, periodMs, nodeTime);
  // A minority may have an older schedule, which must not become the newest.
  if (last === undefined || copies.length < quorum) return;
  const schedule = refusalAt(last, nowMs);
  if (schedule !== last) await write(schedule);
}

/** In a cluster, a caller without a lock has no `nodeTime`, and takes that of the one reply. */
async function read(
  parts: LockerParts,
  { nodeKeys, owner }: AcquireCall,
  periodMs: number,
  nodeTime: HeldLock["nodeTime"] | undefined,
) {
  const nodes = { ...parts, fleetOf: parts.shards.of(nodeKeys).backend.fleetOf };
  const copies = await readCopies(nodes, scheduleKey(nodeKeys[0] ?? ""));
  const [newest] = copies.toSorted((one, other) => writtenUs(other) - writtenUs(one));
  const found = parseSchedule(noteIn(newest?.holder ?? "") ?? "");
  const readAt = parts.clock.now();
  const nowUs = nodeTime?.estimateUs(readAt) ?? newest?.nowUs ?? 0;
  return {
    copies,
    last: found?.periodMs === periodMs ? found : undefined,
    nowMs: nowUs / 1_000,
    readAt,
    write: (schedule: Schedule) =>
      overwrite(nodes, copies, nowUs, {
        owner,
        note: scheduleText(schedule),
        ttlMs: PERIODS_STORED * periodMs,
      }),
  };
}

function writtenUs({ holder = "" }: Copy): number {
  return fenceIn(holder) ?? 0;
}
