/** `holdfast run`: runs a command under a lock, and stops it before the lock expires. */
import { codeOfSignal } from "../../lab/usage.ts";
import { acquireForJob, type JobLock, openLocker, shown } from "../../src/for-cli.ts";
import type { Locker, Period } from "../../src/index.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import {
  isGiven,
  NODE_FLAGS,
  parsedFlags,
  parseDuration,
  requireCommand,
  splitAtCommand,
  splitTtl,
} from "../flags.ts";
import { planJob } from "../job/grace.ts";
import { Job, type JobEnd } from "../job/job.ts";
import { Signals } from "../job/signals.ts";
import { printableKey } from "../output/layout.ts";
import { type Remarks, remarksTo } from "../output/remarks.ts";
import type { Terminal } from "../output/terminal.ts";
import { reportingWait } from "../waiting.ts";

const HELP = `usage: holdfast run --key KEY [options] -- COMMAND [ARGS]

Acquires the lock, runs your command, extends the lock meanwhile, and releases
it afterwards. If the lock cannot be extended, because too few nodes answer, the
command gets SIGTERM, and SIGKILL after the grace, both before the lock expires.
By default, the servers may be silent for 5.6 s before that, and the grace is
then 2.8 s. To lengthen both, raise quarantineTtlMs in all clients. If the lock
was released by force, the command gets SIGTERM at once, and the same grace.

  --key KEY       the key to lock. Several (--key A --key B) are locked
                  together, or none of them
  --shared        take a read lock: many clients with --shared can hold it at
                  the same time, or one without
  --wait 30s      longest wait for the lock. With the default of 0, holdfast
                  waits for no holder, only for a short outage or a quarantine
  --grace 5s      time between SIGTERM and SIGKILL (default 5s). In an outage it
                  has to fit into the ttl: the default shrinks, and yours raises
                  the ttl up to quarantineTtlMs, which by default fits 5.5s
  --ttl 10s       the lock of a crashed holdfast expires after this time (default:
                  ttlMs, or 10s; 17.9s with a longer quarantineTtlMs or no guard).
                  Leave it, however long the command takes. Beyond
                  quarantineTtlMs, it outlasts no longer outage
  --max 10m       stop the command after this time
  --once-per day  run the command once in each minute, hour, day, or duration
                  such as 15m, so that a crontab on many machines runs it once.
                  The servers keep the lock for the rest of the period, unless
                  the command was told to stop
  --hold-at-least 30s
                  the servers keep the lock for this time after the acquire,
                  even if the command ends sooner by itself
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
holdfast is killed, or stays suspended (Ctrl-Z) for as long as such an outage.
Run servers in the foreground: holdfast cannot find a daemon that has detached
and overwritten its environment with a process title, as nginx does.

exit codes: that of your command; 128 + n if signal n ended it; ${EXIT.held} another
client holds the lock; ${EXIT.unreachable} too few nodes answer; ${EXIT.lost} the lock was lost, and the
command was stopped; 127 command not found

  holdfast run --key report:nightly --wait 30s -- ./make-report --month 11`;

/** The outage that the command survives if its ttl may be that long. */
export const OUTAGE_MS = 10_000;

const FLAGS = {
  ...NODE_FLAGS,
  key: { type: "string", multiple: true },
  shared: { type: "boolean", default: false },
  wait: { type: "string", default: "0" },
  grace: { type: "string" },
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
  const period = periodIn(values["once-per"], values.key, flags);
  const graceMs = values.grace === undefined ? undefined : parseDuration("--grace", values.grace);
  const given = splitTtl(values);
  const {
    options: lockerOptions,
    notices,
    ...times
  } = planJob(given.options, { graceMs, ttlMs: given.ttlMs, outageMs: OUTAGE_MS });
  const { remark, complain } = remarksTo(out, values.quiet);
  for (const notice of notices) remark(notice);

  const work = async (locker: Locker): Promise<number> => {
    const interrupted = new AbortController();
    const signals = new Signals((signal) => interrupted.abort(signal));
    try {
      const keys = values.key ?? [];
      const { owner, shared } = values;
      const options = {
        owner,
        shared,
        ttlMs: times.ttlMs,
        waitMs,
        holdAtLeastMs,
        period,
        signal: interrupted.signal,
      };
      const wait = { locker, keys, waitMs, out, isQuiet: values.quiet };
      const lock = await reportingWait(acquireForJob(locker, keys, options), wait);
      if (lock === undefined) {
        remark(`${printableKey(keys[0] ?? "")} is running, or has run in this period`);
        return EXIT.held;
      }
      const terms = { ...times, maxMs, remark, complain, signals, interrupted: interrupted.signal };
      return await runUnder(lock, complain, () => new Job(lock.lease, terms).run(program, programArgs));
    } catch (error) {
      if (interrupted.signal.aborted) return codeOfSignal(interrupted.signal.reason as NodeJS.Signals);
      throw error;
    } finally {
      signals.stop();
    }
  };
  await using locker = openLocker(lockerOptions);
  return await work(locker);
}

/** Releases the lease. Its lock stays for a command that is done, and any other may be repeated at once. */
async function runUnder(
  { lease, shouldStay }: JobLock,
  complain: Remarks["complain"],
  runJob: () => Promise<JobEnd>,
): Promise<number> {
  let end: JobEnd | undefined;
  try {
    end = await runJob();
    return end.code;
  } finally {
    const done = end?.isDone === true;
    const { outcome } = await lease.release({ done });
    if (done && outcome !== "detached" && shouldStay()) {
      const keys = lease.keys.map(printableKey).join(", ");
      complain(
        `the command has run, but the servers have not confirmed that they keep the lock on ${keys}: it may run again`,
      );
    }
  }
}

const PERIOD_MS = { least: 1_000, most: 8_784 * 3_600_000 };

function periodIn(
  text: string | undefined,
  keys: readonly string[],
  flags: readonly string[],
): Period | undefined {
  if (text === undefined) return undefined;
  const other = ["--wait", "--shared", "--hold-at-least"].find((flag) => isGiven(flag, flags));
  if (other !== undefined) throw new UsageError(`--once-per cannot be combined with ${other}`);
  if (keys.length > 1) throw new UsageError(`--once-per takes one --key, got ${keys.length}`);
  if (text === "minute" || text === "hour" || text === "day") return text;
  try {
    const ms = parseDuration("--once-per", text);
    if (ms >= PERIOD_MS.least && ms <= PERIOD_MS.most) return ms;
  } catch {
    // The message below names all forms.
  }
  throw new UsageError(
    `--once-per must be minute, hour, day or a duration from 1s to 8784h, got ${shown(text)}`,
  );
}
