/** `holdfast run`: runs a command under a lock, and stops it before the lock expires. */
import { type CallKind, type CallKinds, callKindsOf } from "../../src/acquire/call.ts";
import type { Lease, Locker, Period } from "../../src/index.ts";
import { controlOf } from "../../src/lease/lease.ts";
import { partsIn } from "../../src/locker/locker.ts";
import { claimPeriod, periodMsOf } from "../../src/locker/periods/once-per.ts";
import { shown } from "../../src/support/text.ts";
import { codeOfSignal } from "../../lab/usage.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import {
  splitAtCommand,
  parseDuration,
  isGiven,
  NODE_FLAGS,
  parsedFlags,
  requireCommand,
  openLocker,
} from "../flags.ts";
import { planJob } from "../job/grace.ts";
import { Job, type JobEnd } from "../job/job.ts";
import { isQuit, Signals } from "../job/signals.ts";
import { printableKey } from "../output/layout.ts";
import { remarksTo } from "../output/remarks.ts";
import type { Terminal } from "../output/terminal.ts";
import { reportingWait } from "../waiting.ts";

const HELP = `usage: holdfast run --key KEY [options] -- COMMAND [ARGS]

Acquires the lock, runs your command, extends the lock meanwhile, and releases
it afterwards. If the lock cannot be extended, because too few nodes answer, the
command gets SIGTERM, and SIGKILL after the grace, both before the lock expires.
With the defaults on a quorum, the servers may be silent for 2.6 s before that.
If the lock was deleted, the command gets SIGKILL at once.

With a restart guard and a ttl above 10 s, as by default on one server or a
cluster, the command is paused instead after about 8 s of silence. It goes on if
a majority answers again without a restart, flush or failover. Otherwise it gets
SIGKILL with no grace, by default after 18 s. Windows can't pause it, and stops
it after 5 s.

  --key KEY       the key to lock. Several (--key A --key B) are locked
                  together, or none of them
  --shared        take a read lock: many clients with --shared can hold it at
                  the same time, or one without
  --wait 30s      longest wait for the lock. With the default of 0, holdfast
                  waits for no holder, only for a short outage or a quarantine
  --grace 5s      time between SIGTERM and SIGKILL (default 5s, or less with a
                  short ttl). If yours does not fit into a ttl of up to 10 s,
                  holdfast shortens it. Without a guard, it raises the ttl
  --ttl 21s       the lock of a crashed holdfast expires after this time (default:
                  ttlMs, or 21s within quarantineTtlMs; 10s on a quorum or on
                  Windows). Leave it, however long the command takes. To outlast
                  longer outages, or for a grace in them, raise quarantineTtlMs
                  in all clients, which also replaces the 10 s above
  --max 10m       stop the command after this time
  --once-per day  run the command once in each minute, hour, day, or duration
                  such as 15m, so that a crontab on many machines runs it once.
                  The servers keep the lock for the rest of the period
  --hold-at-least 30s
                  the servers keep the lock for this time after the acquire,
                  even if the command ends sooner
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
in the background keep the lock until they end. The command is also stopped if
holdfast is killed, and paused while holdfast is (Ctrl-Z).
Run servers in the foreground: holdfast cannot find a daemon that has detached
and overwritten its environment with a process title, as nginx does.

exit codes: that of your command; 128 + n if signal n ended it; ${EXIT.held} another
client holds the lock; ${EXIT.unreachable} too few nodes answer; ${EXIT.lost} the lock was lost, and the
command was stopped; 127 command not found

  holdfast run --key report:nightly --wait 30s -- ./make-report --month 11`;

/** Long enough for a server outage of 10 s followed by the default grace period. */
export const TTL_MS = 21_000;

const FLAGS = {
  ...NODE_FLAGS,
  key: { type: "string", multiple: true },
  shared: { type: "boolean", default: false },
  wait: { type: "string", default: "0" },
  grace: { type: "string", default: "5s" },
  max: { type: "string" },
  "once-per": { type: "string" },
  "hold-at-least": { type: "string", default: "0" },
  owner: { type: "string" },
  quiet: { type: "boolean", default: false },
} as const;

export const runCommand: Command = {
  help: HELP,
  run,
};

async function run(args: readonly string[], out: Terminal): Promise<number> {
  const [flags, command] = splitAtCommand(args);
  const { values, positionals } = parsedFlags(flags, FLAGS);
  if (values.key === undefined) throw new UsageError("no key: give --key KEY");
  const [program, ...programArgs] = requireCommand(positionals, command);
  const waitMs = parseDuration("--wait", values.wait);
  const maxMs = values.max === undefined ? undefined : parseDuration("--max", values.max);
  const holdAtLeastMs = parseDuration("--hold-at-least", values["hold-at-least"]);
  const periodMs = periodMsIn(values["once-per"], values.key, flags);
  const grace = { graceMs: parseDuration("--grace", values.grace), isExplicit: isGiven("--grace", flags) };
  const { options: lockerOptions, notices, ...times } = planJob(values, grace, TTL_MS);
  const { remark, complain } = remarksTo(out, values.quiet);
  for (const notice of notices) remark(notice);

  const work = async (locker: Locker): Promise<number> => {
    const interrupted = new AbortController();
    const signals = new Signals((signal) => interrupted.abort(signal));
    const onSignal = (signal: NodeJS.Signals): void => {
      if (isQuit(signal)) interrupted.abort(signal);
    };
    try {
      const keys = values.key ?? [];
      const options = {
        owner: values.owner,
        ttlMs: times.ttlMs,
        autoExtend: true,
        signal: interrupted.signal,
      };
      const acquiring: Promise<Lease | undefined> =
        periodMs === undefined
          ? locker.acquire(keys, { ...options, shared: values.shared, waitMs })
          : claimPeriod(partsIn(locker), periodMs, keys[0] ?? "", options);
      const wait = { locker, keys, waitMs, out, isQuiet: values.quiet };
      await using lease = await reportingWait(acquiring, wait);
      if (lease === undefined) {
        remark(`${printableKey(keys[0] ?? "")} is running, or has run in this period`);
        return EXIT.held;
      }
      const terms = { ...times, maxMs, remark, complain, signals, onSignal, interrupted: interrupted.signal };
      return await runUnder(lease, holdAtLeastMs, interrupted.signal, () =>
        new Job(lease, terms).run(program, programArgs),
      );
    } catch (error) {
      if (interrupted.signal.aborted) return codeOfSignal(interrupted.signal.reason as NodeJS.Signals);
      throw error;
    } finally {
      signals.stop();
    }
  };
  await using locker = openLocker(lockerOptions, { callKinds });
  return await work(locker);
}

/** The command has no signal. So its lease stays in doubt, with the command paused, where another would be lost (K13). */
function callKinds(...terms: Parameters<typeof callKindsOf>): CallKinds {
  const kinds = callKindsOf(...terms);
  const untold =
    (kind: CallKind): CallKind =>
    (keys, options) => ({ ...kind(keys, options), cannotBeTold: true });
  return { ...kinds, acquire: untold(kinds.acquire), work: untold(kinds.work) };
}

/**
 * The lock stays for a command that has ended by itself, with any code (O1). One that never started, or that a signal has cut short,
 * may be repeated at once.
 */
async function runUnder(
  lease: Lease,
  holdAtLeastMs: number,
  interrupted: AbortSignal,
  runJob: () => Promise<JobEnd>,
): Promise<number> {
  const { terms, clock } = controlOf(lease);
  const doneUntil = holdAtLeastMs > 0 ? clock.now() + holdAtLeastMs : terms.doneUntil;
  terms.doneUntil = undefined;
  const { code, hasStarted } = await runJob();
  if (hasStarted && (code === 0 || !interrupted.aborted)) terms.doneUntil = doneUntil;
  return code;
}

function periodMsIn(
  text: string | undefined,
  keys: readonly string[],
  flags: readonly string[],
): number | undefined {
  if (text === undefined) return undefined;
  const other = ["--wait", "--shared", "--hold-at-least"].find((flag) => isGiven(flag, flags));
  if (other !== undefined) throw new UsageError(`--once-per cannot be combined with ${other}`);
  if (keys.length > 1) throw new UsageError(`--once-per takes one --key, got ${keys.length}`);
  try {
    return periodMsOf(/^\d/.test(text) ? parseDuration("--once-per", text) : (text as Period));
  } catch {
    throw new UsageError(
      `--once-per must be minute, hour, day or a duration from 1s to 8784h, got ${shown(text)}`,
    );
  }
}
