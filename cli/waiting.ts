/** Reports what a command is waiting for, so that it does not seem to hang. */
import { hostname } from "node:os";

import { formatDuration, holderParts } from "../src/for-cli.ts";
import type { Inspection, Locker } from "../src/index.ts";
import { formatRemaining } from "./commands/inspect/inspect.ts";
import { describeNonVoters, watchObstacles } from "./obstacles.ts";
import { printable, printableKey } from "./output/layout.ts";
import type { Progress, Terminal } from "./output/terminal.ts";

export interface Wait {
  readonly locker: Locker;
  readonly keys: readonly string[];
  /** Undefined if the locker's default applies. */
  readonly waitMs?: number;
  readonly out: Terminal;
  readonly isQuiet?: boolean;
}

/** Shorter waits are not reported. */
const QUIET_MS = 500;
const REPORT_EVERY_MS = 1_000;
/** If an inspection takes longer and a node cannot vote, the report shows the node states instead. */
const INSPECT_TIMEOUT_MS = 300;
const SLOW_INSPECT_MS = 3_000;

/** Awaits `work`, and reports why it waits. */
export function reportingWait<T>(work: Promise<T>, wait: Wait): Promise<T> {
  const { locker, keys, out, isQuiet } = wait;
  const progress = isQuiet ? undefined : out.progress();
  // A log gets only the first reason, which may be a holder that is long gone.
  const stopWatching = progress?.isLive
    ? undefined
    : watchObstacles({ locker, keys, isQuiet: true }, out.error);
  return (progress ? showingProgress(work, wait, progress) : work).finally(stopWatching);
}

async function showingProgress<T>(work: Promise<T>, wait: Wait, progress: Progress): Promise<T> {
  const began = performance.now();
  let timer: NodeJS.Timeout | undefined;
  let isDone = false;
  const report = async (): Promise<void> => {
    const reason = await findReason(wait);
    // The inspection may show our own new lock: let `work` settle first.
    await new Promise(setImmediate);
    if (isDone) return;
    progress.update(`holdfast: ${describeWait(wait, performance.now() - began)}: ${reason}`);
    timer = setTimeout(() => void report(), REPORT_EVERY_MS);
  };
  timer = setTimeout(() => void report(), QUIET_MS);
  try {
    return await work;
  } finally {
    isDone = true;
    clearTimeout(timer);
    progress.close();
  }
}

/** A log gets only one reason. So if the nodes vote but were slow, or have only just connected, they are asked again. */
async function findReason(wait: Wait): Promise<string> {
  const ask = async (withinMs: number) => {
    const inspections = wait.keys.map((key) => wait.locker.inspect(key));
    return reasonIn(await resolvedWithin(withinMs, inspections), wait);
  };
  return (
    (await ask(INSPECT_TIMEOUT_MS)) ??
    (await ask(SLOW_INSPECT_MS)) ??
    "too few servers have said who holds it"
  );
}

/** The values of the promises that resolve within `ms`. */
async function resolvedWithin<T>(ms: number, promises: readonly Promise<T>[]): Promise<readonly T[]> {
  const answers: T[] = [];
  const all = promises.map((each) => each.then((answer) => void answers.push(answer)).catch(() => {}));
  let timer: NodeJS.Timeout | undefined;
  await Promise.race([Promise.all(all), new Promise((resolve) => (timer = setTimeout(resolve, ms)))]);
  clearTimeout(timer);
  return answers;
}

function describeWait({ keys, waitMs }: Wait, waitedMs: number): string {
  // The first attempt also waits for its connections, whatever `waitMs`.
  const limit = waitMs === undefined || waitedMs > waitMs ? "" : ` of ${formatDuration(waitMs)}`;
  const time = formatDuration(waitedMs) + limit;
  return `waits for ${keys.map(printableKey).join(", ")} (${time})`;
}

/** On a busy machine, the servers show an attempt well before this process has counted its votes. */
function isOwnAttempt({ holder = "" }: Inspection): boolean {
  return holderParts(holder).owner === `${hostname()}:${process.pid}`;
}

function reasonIn(inspections: readonly Inspection[], { locker, keys }: Wait): string | undefined {
  const held = inspections.find((each) => each.state === "held" && !isOwnAttempt(each));
  if (held !== undefined) {
    const { key, holder = "", remainingMs } = held;
    const which = inspections.length > 1 ? `${printableKey(key)} is ` : "";
    return `${which}held by ${printable(holder)} for ${formatRemaining(remainingMs)}`;
  }
  const isFree =
    inspections.filter((each) => each.state === "free" || isOwnAttempt(each)).length === keys.length;
  const ungranted = isFree ? "the key looks free, and the servers have not granted it yet" : undefined;
  return describeNonVoters(locker.nodes()) ?? ungranted;
}
