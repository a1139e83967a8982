/** `holdfast run`: runs a command under a lock, and stops it before the lock expires. */
import { setTimeout as sleep } from "node:timers/promises";

import type { Lease, Locker } from "../../src/index.ts";
import { codeOfSignal } from "../../lab/usage.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import {
  splitAtCommand,
  parseDuration,
  isGiven,
  lockerOptions,
  NODE_FLAGS,
  parsedFlags,
  requireCommand,
  withLocker,
} from "../flags.ts";
import { planGrace } from "../job/grace.ts";
import { Job } from "../job/job.ts";
import { isQuit, Signals } from "../job/signals.ts";
import { remarksTo } from "../output/remarks.ts";
import type { Terminal } from "../output/terminal.ts";
import { reportingWait } from "../waiting.ts";

const HELP = `usage: holdfast run --key KEY [options] -- COMMAND [ARGS]

Acquires the lock, runs your command, extends the lock meanwhile, and releases
it afterwards. If the lock cannot be extended, because too few nodes answer, the
command gets SIGTERM, and SIGKILL after the grace, both before the lock expires.
With the defaults, the servers may be silent for 10 s before that, or for 2.6 s
on a quorum or with restartGuard "strict" in your config. If the lock was
deleted, the command gets SIGKILL at once.

  --key KEY       the key to lock. Several (--key A --key B) are locked
                  together, or none of them
  --shared        take a read lock: many clients with --shared can hold it at
                  the same time, or one without
  --wait 30s      longest wait for the lock. With the default of 0, holdfast
                  waits for no holder, only for a short outage or a quarantine
  --grace 5s      time between SIGTERM and SIGKILL (default 5s, or less with a
                  short ttl). If yours does not fit into the ttl, holdfast raises
                  the ttl, or shortens the grace where a ttl is set or implied
  --ttl 21s       the lock of a crashed holdfast expires after this time (default:
                  ttlMs, or 21s within quarantineTtlMs; 10s on a quorum or with
                  restartGuard "strict" in your config). Programs that lock the
                  same key need a quarantineTtlMs of at least this ttl
  --max 10m       stop the command after this time
  --hold-at-least 30s
                  keep the lock for this time after the acquire, even if the
                  command ends sooner, so that a crontab on many machines runs
                  it once. holdfast exits as soon as the ttl covers the rest,
                  and the lock expires up to one ttl later than asked
  --owner NAME    the owner that other clients see (default: host name and
                  process id)
  --quiet         write only errors to stderr, and why the lock cannot be had if
                  that lasts for 10 s
  and --nodes, --mode, --config (see holdfast --help)

Your command has these variables in its environment:
  HOLDFAST_KEY      the key, or the first of several
  HOLDFAST_FENCE    the fencing token: send it with every write, and let the
                    database reject a smaller one
  HOLDFAST_HOLDER   the unique value of this lock on the nodes

The command gets the signals that holdfast gets. If the lock cannot be kept, all
processes that the command has started are stopped with it; those that it leaves
in the background when it ends by itself work on without the lock. The command is
also stopped if holdfast is killed, and paused while holdfast is (Ctrl-Z).
Run servers in the foreground: holdfast cannot find a daemon that has detached
and overwritten its environment with a process title, as nginx does.

exit codes: that of your command; 128 + n if signal n ended it; ${EXIT.held} another
client holds the lock; ${EXIT.unreachable} too few nodes answer; ${EXIT.lost} the lock was lost, and the
command was stopped; 127 command not found

  holdfast run --key report:nightly --wait 30s -- ./make-report --month 11`;

/** Long enough for a server outage of 10 s followed by the default grace period. */
export const TTL_MS = 21_000;

export const runCommand: Command = {
  help: HELP,
  run,
};

async function run(args: readonly string[], out: Terminal): Promise<number> {
  const [flags, command] = splitAtCommand(args);
  const { values, positionals } = parsedFlags(flags, {
    ...NODE_FLAGS,
    key: { type: "string", multiple: true },
    shared: { type: "boolean", default: false },
    wait: { type: "string", default: "0" },
    grace: { type: "string", default: "5s" },
    max: { type: "string" },
    "hold-at-least": { type: "string", default: "0" },
    owner: { type: "string" },
    quiet: { type: "boolean", default: false },
  });
  if (values.key === undefined) throw new UsageError("no key: give --key KEY");
  const [program, ...programArgs] = requireCommand(positionals, command);
  const waitMs = parseDuration("--wait", values.wait);
  const maxMs = values.max === undefined ? undefined : parseDuration("--max", values.max);
  const holdAtLeastMs = parseDuration("--hold-at-least", values["hold-at-least"]);
  const grace = { graceMs: parseDuration("--grace", values.grace), isExplicit: isGiven("--grace", flags) };
  const { graceMs, ttlMs, limits, notice } = planGrace(lockerOptions(values), grace, TTL_MS);
  const remark = remarksTo(out, values.quiet);
  if (notice !== undefined) remark(notice);

  const work = async (locker: Locker): Promise<number> => {
    const interrupted = new AbortController();
    const signals = new Signals((signal) => interrupted.abort(signal));
    try {
      const options = {
        shared: values.shared,
        waitMs,
        owner: values.owner,
        ttlMs,
        autoExtend: true,
        signal: interrupted.signal,
      };
      const keys = values.key ?? [];
      const acquiring = locker.acquire(keys, options);
      const wait = { locker, keys, waitMs, out, isQuiet: values.quiet };
      await using lease = await reportingWait(acquiring, wait);
      const until = performance.now() + holdAtLeastMs;
      // A request to stop also cancels the wait of --hold-at-least.
      const onSignal = (signal: NodeJS.Signals): void => {
        if (isQuit(signal)) interrupted.abort(signal);
      };
      const terms = { ttlMs, graceMs, maxMs, remark, signals, onSignal, interrupted: interrupted.signal };
      const { code } = await new Job(lease, terms).run(program, programArgs);
      signals.handler = (signal) => interrupted.abort(signal);
      await holdUntil(lease, until, interrupted.signal);
      return code;
    } catch (error) {
      if (interrupted.signal.aborted) return codeOfSignal(interrupted.signal.reason as NodeJS.Signals);
      throw error;
    } finally {
      signals.stop();
    }
  };
  return withLocker(values, work, limits);
}

/** --hold-at-least: waits until the ttl covers the remaining time, then leaves the lock to expire. */
async function holdUntil(lease: Lease, until: number, interrupted: AbortSignal): Promise<void> {
  const leftMs = () => until - performance.now();
  const signal = AbortSignal.any([lease.signal, interrupted]);
  while (lease.isHeld() && !signal.aborted && leftMs() > lease.remainingMs())
    await sleep(Math.min(leftMs() - lease.remainingMs(), TTL_MS), undefined, { signal }).catch(() => {});
  if (lease.isHeld() && leftMs() > 0) await lease.detach().catch(() => {});
}
