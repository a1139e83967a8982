/** A job's schedule on the nodes: a plain key in the form of a lock's value, with the time of its writing. The newest copy counts. */
import type { AcquireCall } from "../../locker/call.ts";
import { isSnapshot, readAll } from "../../quorum/reads.ts";
import type { Instant } from "../../clock/clock.ts";
import { holderOf, noteIn } from "../../table/holder.ts";
import { scheduleKey } from "../../table/names.ts";
import { despitePauses } from "../../waiting/patience.ts";
import type { LockerParts } from "../../locker/environment.ts";
import { refusalAt, runAt, type Schedule } from "./period-rule.ts";

/** A schedule expires this many periods after its last change. */
const PERIODS_STORED = 10;

const TEXT = /^period=([\d.]+) due=([\d.]+) late=(\d+(?:,\d+)*) polled=([01])(?: |$)/;

function scheduleText({ periodMs, dueMs, lateMs, isPolled }: Schedule): string {
  return `period=${periodMs} due=${dueMs} late=${lateMs.join()} polled=${Number(isPolled)}`;
}

/** Ignores fields that a later release appends. */
function parseSchedule(text: string): Schedule | undefined {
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
): Promise<Instant | undefined> {
  const fleet = parts.shards.fleetOf(call.nodeKeys);
  const reading = await despitePauses(parts, () => fleet.of(call.nodeKeys), {
    signal: call.signal,
    ask: () => read(parts, call, periodMs),
    isDecided: ({ copies }) => copies.length >= fleet.quorum,
  });
  const { copies, last, nowMs, readAt } = reading;
  if (copies.length < fleet.quorum) return undefined;
  const { schedule, endsAtMs } = runAt(last, periodMs, Math.floor(nowMs - (readAt - call.began)), nowMs);
  if (schedule !== last) await reading.write(schedule);
  return readAt + (endsAtMs - nowMs);
}

/** For a caller that has found the job's lock held. */
export async function noteRefusal(parts: LockerParts, call: AcquireCall, periodMs: number): Promise<void> {
  const { quorum } = parts.shards.fleetOf(call.nodeKeys);
  const { copies, last, nowMs, write } = await read(parts, call, periodMs);
  // A minority may have an older schedule, which must not become the newest.
  if (last === undefined || copies.length < quorum) return;
  const schedule = refusalAt(last, nowMs);
  if (schedule !== last) await write(schedule);
}

async function read({ clock, shards }: LockerParts, { nodeKeys, owner }: AcquireCall, periodMs: number) {
  const [fleet, key] = [shards.fleetOf(nodeKeys), scheduleKey(nodeKeys[0] ?? "")];
  const copies = (await readAll(fleet, [key])).filter(isSnapshot).map(({ keys }) => keys[0]?.holder ?? "");
  const [newest = ""] = copies.toSorted((one, other) => writtenUs(other) - writtenUs(one));
  const found = parseSchedule(noteIn(newest) ?? "");
  const readAt = clock.now();
  const nowUs = fleet.timeUs(readAt);
  const write = (schedule: Schedule) => {
    const text = holderOf(owner, `${nowUs}.${fleet.shared.waiter}`, scheduleText(schedule));
    return fleet.askAll((voter) =>
      voter.order({ op: "note", key, text, ttlMs: Math.ceil(PERIODS_STORED * periodMs) }),
    );
  };
  return {
    copies,
    last: found?.periodMs === periodMs ? found : undefined,
    nowMs: nowUs / 1_000,
    readAt,
    write,
  };
}

function writtenUs(value: string): number {
  return Number(/#(\d{1,16})\.[^#]*$/.exec(value)?.[1] ?? 0);
}
