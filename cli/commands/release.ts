/** `holdfast release`: releases locks that other clients hold. */
import {
  counted,
  type FleetView,
  holderParts,
  printableJson,
  scanFleet,
  type SeenLock,
} from "../../src/for-cli.ts";
import type { Locker, LockerOptions } from "../../src/index.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { NODE_FLAGS, parsedFlags, requireNodes, requireOneKey, withLocker } from "../flags.ts";
import { lockToJson, sortLocks } from "../fleet/fleet-view.ts";
import { describeHolders, forceRelease, NOT_A_STRING } from "../fleet/force-release.ts";
import { inspectWithLateNodes } from "../fleet/opening.ts";
import { printableKey } from "../output/layout.ts";
import { describeOwner, scanWarnings } from "../output/lock-rows.ts";
import type { Terminal } from "../output/terminal.ts";
import { formatRemaining, whyUnknown } from "./inspect/inspect.ts";
import { FILTER_FLAGS, lockTable } from "./list.ts";

const HELP = `usage: holdfast release KEY --force [--yes] [--dry-run] [--json] [--nodes ...]
       holdfast release --prefix TEXT --force ...
       holdfast release --owner NAME --force ...

Releases a lock that another client holds, on all nodes, and notifies the next
waiting client. Use it only if the holder is certainly dead and you cannot wait
for the ttl: a live holder notices the loss at its next extension, or in a
quarantine only when its lease expires, and may write until then.

  --prefix TEXT   all locks whose keys begin with TEXT
  --owner NAME    all locks of this owner; * matches any text ('web-3:*'). With
                  --prefix: only locks that match both
  --dry-run       only show which locks would be released
  --force         required
  --yes           skip the confirmation

A lock that another client has acquired meanwhile stays. Of a shared lock, only
the readers that held it at the start are released. A lock that all nodes have
lost with their data counts as free, although its holder may still be working.

exit codes: 0 the lock is released, or was free; ${EXIT.failed} some locks are not released;
${EXIT.unreachable} too few nodes answered, and nothing was released`;

export const releaseCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      ...FILTER_FLAGS,
      force: { type: "boolean", default: false },
      yes: { type: "boolean", default: false },
      "dry-run": { type: "boolean", default: false },
    });
    const { prefix, owner } = values;
    if (prefix === "" || owner === "") throw new UsageError("--prefix and --owner must not be empty");
    const isSingleKey = prefix === undefined && owner === undefined;
    const key = isSingleKey ? requireOneKey(positionals) : undefined;
    if (!isSingleKey && positionals.length > 0)
      throw new UsageError("give a KEY, or --prefix and --owner, but not both");
    const isDryRun = values["dry-run"];
    if (!values.force && !isDryRun)
      throw new UsageError("release takes locks from their holders: give --force to confirm, or --dry-run");
    const work = async (locker: Locker, options: LockerOptions) => {
      const releaseOptions: ReleaseOptions = { ...values, isDryRun, options, out };
      if (key !== undefined) return releaseOne(key, locker, releaseOptions);
      const view = await scanFleet(requireNodes(options), { prefix, owner });
      return releaseMany(view, locker, releaseOptions);
    };
    return withLocker(values, work, isDryRun ? { readOnly: true } : {});
  },
};

interface ReleaseOptions {
  readonly isDryRun: boolean;
  readonly yes: boolean;
  readonly json: boolean;
  readonly options: LockerOptions;
  readonly out: Terminal;
}

async function releaseOne(
  key: string,
  locker: Locker,
  { isDryRun, yes, json, options, out }: ReleaseOptions,
): Promise<number> {
  const inspection = await inspectWithLateNodes(
    locker,
    options,
    () => locker.inspect(key),
    ({ state }) => state === "unknown",
  );
  const { state, holder, remainingMs } = inspection;
  const readers = inspection.readers.map((reader) => reader.holder);
  const print = (outcome: string, by: string | undefined) =>
    out.line(
      json
        ? printableJson({ key, outcome, holder: by ?? null, ...(isDryRun ? { dryRun: true } : {}) })
        : `${printableKey(key)}: ${outcome}`,
    );
  if (state === "unknown") {
    print(`unknown: ${whyUnknown(inspection)}`, undefined);
    return EXIT.unreachable;
  }
  if (holder === undefined) {
    print("free already", undefined);
    return EXIT.ok;
  }
  if (holderParts(holder).kind === "not-a-string") {
    print(NOT_A_STRING, holder);
    return EXIT.failed;
  }
  const endsAtMs = performance.now() + remainingMs;
  const what = `held by ${describeHolders(holder, readers)} for ${formatRemaining(remainingMs)}`;
  if (isDryRun) {
    print(json ? "would be released" : `would be released, ${what}`, holder);
    return EXIT.ok;
  }
  if (!(await isConfirmed(`Release ${printableKey(key)}, ${what}?`, yes, out))) {
    print("left as it is", holder);
    return EXIT.failed;
  }
  const lock = { key, holder, readers, endsAtMs };
  const { outcome, isDone } = await forceRelease(locker, lock);
  print(outcome, holder);
  return isDone ? EXIT.ok : EXIT.failed;
}

async function releaseMany(
  view: FleetView,
  locker: Locker,
  { isDryRun, yes, json, out }: ReleaseOptions,
): Promise<number> {
  if (!view.isComplete) {
    for (const line of scanWarnings(view)) out.error(line);
    out.error("Nothing was released. Try again when a majority of the nodes answers.");
    return EXIT.unreachable;
  }
  const locks = sortLocks(view.locks, "key");
  const shownAtMs = performance.now();
  if (!json) for (const line of lockTable(view, "key", out)) out.line(line);
  const count = counted(locks.length, "lock");
  if (isDryRun || locks.length === 0) {
    const summary = locks.length === 0 ? "no such lock: nothing to release" : `${count} would be released`;
    out.line(json ? printableJson({ dryRun: isDryRun, locks: locks.map(lockToJson) }) : summary);
    return EXIT.ok;
  }
  if (!(await isConfirmed(`Release ${locks.length === 1 ? "this lock" : `these ${count}`}?`, yes, out))) {
    out.error("Cancelled: nothing was released.");
    return EXIT.failed;
  }
  return releaseAll(locks, locker, { shownAtMs, json, out });
}

interface BatchOptions extends Pick<ReleaseOptions, "json" | "out"> {
  /** When the locks were listed, on this process's clock. */
  readonly shownAtMs: number;
}

/** Releases one lock at a time, so that the output is accurate after an interruption. */
async function releaseAll(
  locks: readonly SeenLock[],
  locker: Locker,
  { shownAtMs, json, out }: BatchOptions,
): Promise<number> {
  const results: { key: string; outcome: string; holder: string }[] = [];
  let failed = 0;
  for (const lock of locks) {
    const { key, holder } = lock;
    // With --owner, only that owner's readers of a shared lock are released.
    const staying = lock.otherReaders ?? [];
    const { outcome, isDone } = await forceRelease(locker, {
      ...lock,
      readers: lock.readers.filter((reader) => !staying.includes(reader)),
      staying,
      endsAtMs: shownAtMs + lock.remainingMs,
    });
    if (!isDone) failed++;
    results.push({ key, outcome, holder });
    if (!json) out.line(`${printableKey(key)}: ${outcome} (${describeOwner(lock)})`);
  }
  if (json) out.line(printableJson({ locks: results }));
  else out.line(`${locks.length - failed} of ${locks.length} released`);
  return failed === 0 ? EXIT.ok : EXIT.failed;
}

async function isConfirmed(question: string, yes: boolean, out: Terminal): Promise<boolean> {
  const answer = yes || (await out.ask(question));
  if (answer === undefined)
    throw new UsageError("cannot ask for confirmation without a terminal: give --yes");
  return answer;
}
