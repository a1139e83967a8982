/** `holdfast hold`: holds a lock until Ctrl-C or the end of stdin. */
import { fstatSync } from "node:fs";

import { whenStopped } from "../../lab/usage.ts";
import { messageOf, openLocker, printableJson, shown } from "../../src/for-cli.ts";
import type { Lease } from "../../src/index.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { NODE_FLAGS, parsedFlags, parseDuration, splitTtl } from "../flags.ts";
import { printable, printableKey } from "../output/layout.ts";
import { type Remarks, remarksTo } from "../output/remarks.ts";
import type { Terminal } from "../output/terminal.ts";
import { reportingWait } from "../waiting.ts";

const HELP = `usage: holdfast hold KEY... [--shared] [--wait 30s] [--max 10m] [--owner NAME]
                     [--quiet] [--json] [--nodes ...]

Acquires the lock and writes its fence to stdout. Extends the lock until Ctrl-C,
or until stdin ends if it is a pipe, then releases it. Several keys are locked
together, or none of them. To run a command under a lock, use holdfast run: it
stops the command if the lock is lost.

  --shared       take a read lock: many clients with --shared can hold it at the
                 same time, or one without
  --wait 30s     longest wait if another client holds the lock (default 0)
  --max 10m      release the lock after this time
  --owner NAME   the owner that other clients see (default: host name and
                 process id)
  --quiet        write only errors to stderr, and why the lock cannot be had if
                 that lasts for 10 s
  --json         write one line of JSON when the lock is acquired, and one at
                 the end

exit codes: 0 the lock was held and released; ${EXIT.lost} the lock was lost: too few
nodes answered, or it was released by force; ${EXIT.held} another client holds the lock; ${EXIT.unreachable}
too few nodes answer; ${EXIT.interrupted} Ctrl-C before the lock was acquired; ${EXIT.failed} too few nodes
confirmed the release, and the lock expires with its ttl

  coproc holdfast hold deploy --wait 1m       # bash: the fence, then the work,
  read -r fence <&"\${COPROC[0]}" && deploy "$fence"   # then the end of stdin
  exec {COPROC[1]}>&-`;

export const holdCommand: Command = {
  help: HELP,
  run,
};

async function run(args: readonly string[], out: Terminal): Promise<number> {
  const { values, positionals: keys } = parsedFlags(args, {
    ...NODE_FLAGS,
    shared: { type: "boolean", default: false },
    wait: { type: "string", default: "0" },
    max: { type: "string" },
    owner: { type: "string" },
    quiet: { type: "boolean", default: false },
  });
  if (keys.length === 0) throw new UsageError("no key: give the lock's key as an argument");
  const waitMs = parseDuration("--wait", values.wait);
  const maxMs = values.max === undefined ? undefined : parseDuration("--max", values.max);
  if (maxMs === 0) throw new UsageError(`--max must be above 0, got ${shown(values.max)}`);
  const { remark, complain } = remarksTo(out, values.quiet);
  const { options: lockerOptions, ttlMs } = splitTtl(values);
  const stop = new StopRequest();
  try {
    await using locker = openLocker(lockerOptions);
    const { owner, shared } = values;
    const options = { ttlMs, waitMs, owner, shared, autoExtend: true, signal: stop.signal };
    const acquiring = locker.acquire(keys, options);
    const lease = await reportingWait(acquiring, { locker, keys, waitMs, out, isQuiet: values.quiet });
    lease.assertHeld();
    const { key, fence, holder } = lease;
    out.line(values.json ? printableJson({ key, keys, fence, holder }) : String(fence));
    remark(`holds ${keys.map(printableKey).join(", ")} with fence ${fence}`);
    await waitForEnd(lease, stop.signal, maxMs);
    return await release(lease, values.json ? (text) => out.line(text) : undefined, { remark, complain });
  } catch (error) {
    if (!stop.signal.aborted) throw error;
    remark("interrupted before the lock was acquired");
    return EXIT.interrupted;
  } finally {
    stop.close();
  }
}

/** Resolves when the lock is lost, a stop is requested, or `maxMs` has passed. */
function waitForEnd(lease: Lease, stop: AbortSignal, maxMs: number | undefined): Promise<void> {
  return new Promise((resolve) => {
    let timer: NodeJS.Timeout | undefined;
    const end = (): void => {
      clearTimeout(timer);
      for (const signal of [lease.signal, stop]) signal.removeEventListener("abort", end);
      resolve();
    };
    for (const signal of [lease.signal, stop]) signal.addEventListener("abort", end);
    if (maxMs !== undefined) timer = setTimeout(end, Math.min(maxMs, TIMER_MS_MAX));
    if (lease.signal.aborted || stop.aborted) end();
  });
}

/** Node's longest timer: 24 days. */
const TIMER_MS_MAX = 2 ** 31 - 1;

async function release(
  lease: Lease,
  print: ((json: string) => void) | undefined,
  { remark, complain }: Remarks,
): Promise<number> {
  const reason: unknown = lease.signal.aborted ? lease.signal.reason : undefined;
  const { outcome, uncertain } = await lease.release();
  const isLost = reason !== undefined || outcome === "expired";
  print?.(printableJson({ outcome: isLost ? "lost" : outcome }));
  if (isLost) {
    complain(reason === undefined ? "the lock expired before its release" : messageOf(reason));
    return EXIT.lost;
  }
  if (outcome === "released") {
    remark("released");
    return EXIT.ok;
  }
  complain(
    `released, but not confirmed by ${uncertain.map(printable).join(", ")}: it expires there with its ttl`,
  );
  return EXIT.failed;
}

/** Aborts on a stop signal or at the end of stdin, before or after the acquire. */
class StopRequest {
  readonly #stop = new AbortController();
  readonly #end = (): void => this.#stop.abort();
  readonly #removeListeners = whenStopped(this.#end);

  constructor() {
    if (!isStdinPipe()) return;
    // A stream emits `end` only after all its data was read.
    process.stdin.resume().once("end", this.#end).once("error", this.#end);
  }

  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  close(): void {
    this.#removeListeners();
    process.stdin.pause().off("end", this.#end).off("error", this.#end);
  }
}

/**
 * Only the end of a pipe or socket is a request to stop. A background job has /dev/null, which ends at once, or a terminal, where
 * a read would suspend the process and its extensions.
 */
function isStdinPipe(): boolean {
  try {
    const stdin = fstatSync(0);
    return stdin.isFIFO() || stdin.isSocket();
  } catch {
    return false;
  }
}
