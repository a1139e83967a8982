/** `holdfast lead`: runs a command on one of several machines. If that one dies or is cut off, another takes over. */
import { setTimeout as sleep } from "node:timers/promises";

import { codeOfSignal } from "../../lab/usage.ts";
import { openLocker } from "../../src/for-cli.ts";
import type { Locker, Term } from "../../src/index.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import {
  NODE_FLAGS,
  parsedFlags,
  parseDuration,
  requireCommand,
  splitAtCommand,
  splitTtl,
} from "../flags.ts";
import { planJob } from "../job/grace.ts";
import { Job, type JobEnd } from "../job/job.ts";
import { isQuit, Signals } from "../job/signals.ts";
import { watchObstacles } from "../obstacles.ts";
import { printableKey } from "../output/layout.ts";
import { remarksTo } from "../output/remarks.ts";
import type { Terminal } from "../output/terminal.ts";

const HELP = `usage: holdfast lead --key KEY [options] -- COMMAND [ARGS]

Leader election: start this on several machines. The leader runs your command,
the others wait. If the leader crashes, another machine takes over within one
ttl. If the leader loses its lock, or by default can't extend it for 5.6 s, it
stops your command and waits again.

  --key KEY       the key of the election
  --value TEXT    what the leader publishes, such as its address (default: host
                  name and process id). holdfast inspect KEY shows it
  --grace 5s      time between SIGTERM and SIGKILL, as with holdfast run
  --ttl 10s       another machine takes over within this time (default: ttlMs, or
                  10s; 13.1s with a longer quarantineTtlMs or no guard). A longer
                  --grace raises it, up to quarantineTtlMs
  --quiet         write only errors to stderr, and why no machine can lead if
                  that lasts for 10 s
  and --nodes, --mode, --config (see holdfast --help)

Your command has these variables in its environment:
  HOLDFAST_TERM     the fencing token of the term, larger than that of every
                    earlier leader. Send it with every write, and let the
                    database reject a smaller one
  HOLDFAST_KEY, HOLDFAST_FENCE, HOLDFAST_HOLDER   as with holdfast run

When your command ends, another machine leads. Let it run until it gets SIGTERM.

exit codes: that of your command; 128 + n if signal n ended it, or came while
another machine led; ${EXIT.unreachable} too few nodes answer, and waiting will not help; 127
command not found

  holdfast lead --key scheduler --value "$(hostname)" -- node scheduler.mjs`;

/** Less than for `run`, since the ttl is also the time without a leader after a crash. */
export const OUTAGE_MS = 6_000;

export const leadCommand: Command = {
  help: HELP,
  run,
};

async function run(args: readonly string[], out: Terminal): Promise<number> {
  const [flags, command] = splitAtCommand(args);
  const { values, positionals } = parsedFlags(flags, {
    ...NODE_FLAGS,
    key: { type: "string", multiple: true },
    value: { type: "string" },
    grace: { type: "string" },
    quiet: { type: "boolean", default: false },
  });
  const { value } = values;
  const [key, ...others] = values.key ?? [];
  if (key === undefined) throw new UsageError("no key: give --key KEY");
  if (others.length > 0) throw new UsageError("an election has one key: give --key once");
  const [program, ...programArgs] = requireCommand(positionals, command);
  const graceMs = values.grace === undefined ? undefined : parseDuration("--grace", values.grace);
  const given = splitTtl(values);
  const { options, notices, ...times } = planJob(given.options, {
    graceMs,
    ttlMs: given.ttlMs,
    outageMs: OUTAGE_MS,
  });
  const { remark, complain } = remarksTo(out, values.quiet);
  for (const notice of notices) remark(notice);

  const work = async (locker: Locker): Promise<number> => {
    const interrupted = new AbortController();
    const interrupt = (signal: NodeJS.Signals): void => interrupted.abort(signal);
    const onSignal = (signal: NodeJS.Signals, isEnding: boolean): void => {
      if (isEnding || isQuit(signal)) interrupt(signal);
    };
    const signals = new Signals(interrupt);
    const { signal } = interrupted;
    const terms = { ...times, remark, complain, signals, onSignal, interrupted: signal };
    let stopWatching = (): void => {};
    const runAsLeader = async ({ lease, term }: Term): Promise<JobEnd> => {
      stopWatching();
      const end = await new Job(lease, terms).run(program, programArgs, { HOLDFAST_TERM: String(term) });
      signals.handler = interrupt;
      return end;
    };
    try {
      remark(`is a candidate for ${printableKey(key)}`);
      for (;;) {
        stopWatching = watchObstacles({ locker, keys: [key], isQuiet: values.quiet }, out.error);
        const end = await locker
          .lead(key, { value, ttlMs: times.ttlMs, signal }, runAsLeader)
          .finally(stopWatching);
        if (end?.isLost === false) return end.code;
        if (signal.aborted) return codeOfSignal(signal.reason as NodeJS.Signals);
        // This leader could not extend its lock. Give a candidate with a better connection a head start.
        await sleep(PAUSE_MS, undefined, { signal }).catch(() => {});
      }
    } finally {
      signals.stop();
    }
  };
  await using locker = openLocker(options);
  return await work(locker);
}

const PAUSE_MS = 500;
