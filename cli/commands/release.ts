/** `holdfast release`: releases locks that other clients hold. */
import type { Locker, LockerOptions } from "../../src/index.ts";
import { readersOwnedBy } from "../../src/listing/lock-filter.ts";
import type { LockView } from "../../src/listing/lock-view.ts";
import { OTHER_TYPE } from "../../src/node/format/lock-record.ts";
import { counted, printableJson } from "../../src/support/text.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { NODE_FLAGS, requireOneKey, parsedFlags, withLocker } from "../flags.ts";
import { type FleetView, lockToJson, sortLocks } from "../fleet/fleet-view.ts";
import { formatRemaining, whyUnknown } from "./inspect/inspect.ts";
import { printableKey } from "../output/layout.ts";
import { FILTER_FLAGS, lockTable, scanFleet, filterLocks } from "./list.ts";
import { scanWarnings, describeOwner } from "../output/lock-rows.ts";
import { describeHolders, forceRelease, NOT_A_STRING, type ShownLock } from "../fleet/force-release.ts";
import { inspectWithLateNodes } from "../fleet/opening.ts";
import type { Terminal } from "../output/terminal.ts";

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
      const releaseOptions: ReleaseOptions = { ...values, prefix, owner, isDryRun, options, out };
      if (key !== undefined) return releaseOne(key, locker, releaseOptions);
      const view = filterLocks(await scanFleet(options, out), { prefix, owner });
      return releaseMany(view, locker, releaseOptions);
    };
    return withLocker(values, work, isDryRun ? { readOnly: true } : {});
  },
};

interface ReleaseOptions {
  readonly prefix: string | undefined;
  readonly owner: string | undefined;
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
  if (holder === OTHER_TYPE) {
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
  { owner, isDryRun, yes, json, out }: ReleaseOptions,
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
  return releaseAll(locks, locker, { shownAtMs, owner, json, out });
}

/** With --owner, only that owner's readers of a shared lock are released. */
function selectReaders(
  { readers }: LockView,
  owner: string | undefined,
): Pick<ShownLock, "readers" | "staying"> {
  const own = owner === undefined ? readers : readersOwnedBy({ readers }, owner);
  // The pattern matched the placeholder value, which stands for all readers.
  if (own.length === 0) return { readers };
  return { readers: own, staying: readers.filter((reader) => !own.includes(reader)) };
}

interface BatchOptions extends Pick<ReleaseOptions, "json" | "out" | "owner"> {
  /** When the locks were listed, on this process's clock. */
  readonly shownAtMs: number;
}

/** Releases one lock at a time, so that the output is accurate after an interruption. */
async function releaseAll(
  locks: readonly LockView[],
  locker: Locker,
  { shownAtMs, owner, json, out }: BatchOptions,
): Promise<number> {
  const results: { key: string; outcome: string; holder: string }[] = [];
  let failed = 0;
  for (const lock of locks) {
    const { key, holder } = lock;
    const { outcome, isDone } = await forceRelease(locker, {
      ...lock,
      ...selectReaders(lock, owner),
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
