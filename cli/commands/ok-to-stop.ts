/** `holdfast ok-to-stop`: says by its exit code whether a server of a quorum may stop, and can wait for that. */
import { setTimeout as sleep } from "node:timers/promises";

import { codeOfSignal, whenStopped } from "../../lab/usage.ts";
import {
  formatDuration,
  printableJson,
  shown,
  type StopAnswer,
  StopCheck,
  type StopQuestion,
} from "../../src/for-cli.ts";
import type { LockerOptions } from "../../src/index.ts";
import type { Command } from "../command.ts";
import { EXIT, UsageError } from "../exit.ts";
import { lockerOptions, NODE_FLAGS, parsedFlags, parseDuration } from "../flags.ts";
import { printable, table } from "../output/layout.ts";
import type { Terminal } from "../output/terminal.ts";

const HELP = `usage: holdfast ok-to-stop [SERVER...] [--wait 5m] [--quarantine-ttl 60s]
                           [--seen-within 24h] [--json] [--nodes ...]

Says whether any one server of a quorum may stop now, at no cost to any client:
a majority would remain, and no server is still in quarantine. Run it before
each restart, with the nodes and the user of your application.

SERVER asks about certain servers instead, which stop together: host:port, a
URL, or a host for all servers on it. A server that refuses connections may
stop, and so may a silent one while a majority replies.

Clients record on the servers how long they quarantine a restarted one, and the
longest time counts. If no client runs, this command begins the quarantine. It
never ends one early.

  --wait 5m              wait up to this long for a yes
  --quarantine-ttl 60s   the longest quarantineTtlMs of clients that the
                         servers have no record of
  --seen-within 24h      ignore clients that last ran longer ago; default 720h

exit codes: 0 yes; ${EXIT.failed} no, or not within --wait; ${EXIT.unreachable} no, and too few servers reply`;

/** Each look takes test locks on new connections. */
const PAUSE_MS = 1_000;
/** A log gets an unchanged reason this often. */
const REPEAT_MS = 10_000;

export const okToStopCommand: Command = {
  help: HELP,
  run: async (args, out) => {
    const { values, positionals } = parsedFlags(args, {
      ...NODE_FLAGS,
      wait: { type: "string" },
      "quarantine-ttl": { type: "string" },
      "seen-within": { type: "string" },
    });
    const [waitMs = 0, quarantineTtlMs, seenWithinMs] = (
      ["wait", "quarantine-ttl", "seen-within"] as const
    ).map((flag) => (values[flag] === undefined ? undefined : parseDuration(`--${flag}`, values[flag])));
    const options = lockerOptions(values);
    if (options.mode !== "quorum")
      throw new UsageError(
        `only a quorum can spare a server, and the mode is ${options.mode}: name all servers in --nodes`,
      );
    const question = { names: positionals.map(addressIn), quarantineTtlMs, seenWithinMs };
    const interrupted = new AbortController();
    const stopListening = whenStopped((signal) => interrupted.abort(signal));
    try {
      const answer = await awaitYes(options, question, waitMs, interrupted.signal, out);
      if (answer === undefined) return codeOfSignal(interrupted.signal.reason as NodeJS.Signals);
      print(answer, values.json, out);
      if (answer.isOk) return EXIT.ok;
      return answer.hasQuorum ? EXIT.failed : EXIT.unreachable;
    } finally {
      stopListening();
    }
  },
};

/** The first yes, or the last no. Undefined after `signal`. */
async function awaitYes(
  options: LockerOptions,
  question: StopQuestion,
  waitMs: number,
  signal: AbortSignal,
  out: Terminal,
): Promise<StopAnswer | undefined> {
  const began = performance.now();
  const aborted = new Promise<undefined>((resolve) =>
    signal.addEventListener("abort", () => resolve(undefined)),
  );
  await using check = new StopCheck(options);
  using progress = progressOn(out);
  for (;;) {
    const answer = await Promise.race([check.ask(question, signal), aborted]);
    if (answer?.unknownName !== undefined)
      throw new UsageError(
        `${shown(answer.unknownName)} is none of the servers: ${answer.servers.map(({ node }) => node).join(", ")}`,
      );
    const waitedMs = performance.now() - began;
    if (answer === undefined || answer.isOk || waitedMs >= waitMs) return answer;
    progress.show(answer, `holdfast: waiting (${formatDuration(waitedMs)} of ${formatDuration(waitMs)})`);
    const readyInMs = Math.max(...answer.servers.map((server) => server.readyInMs ?? 0)) || Infinity;
    await sleep(Math.min(PAUSE_MS, readyInMs, waitMs - waitedMs), undefined, { signal }).catch(() => {});
    if (signal.aborted) return undefined;
  }
}

/** A URL without its scheme, credentials and database. It has a port, or it would name every server of its host. */
function addressIn(name: string): string {
  const [, scheme, rest = name] = /^([a-z+]+:\/\/)?(?:.*@)?(.*)$/is.exec(name) ?? [];
  if (scheme === undefined) return rest;
  const address = rest.replace(/^([^/?]+).*/s, "$1");
  return /:\d+$|^\//.test(address) ? address : `${address}:6379`;
}

/** A terminal gets a status line. A log gets a line whenever a server's state changes. */
function progressOn(out: Terminal): Disposable & { show(answer: StopAnswer, lead: string): void } {
  const line = out.progress();
  let last = { states: "", at: -Infinity };
  return {
    show({ servers, reason }, lead) {
      const text = `${lead}: ${printable(reason)}`;
      if (line.isLive) return line.update(text);
      const now = { states: servers.map(({ state }) => state).join(), at: performance.now() };
      if (now.states === last.states && now.at - last.at < REPEAT_MS) return;
      last = now;
      out.error(text);
    },
    [Symbol.dispose]: line.close,
  };
}

function print({ isOk, reason, servers }: StopAnswer, isJson: boolean, out: Terminal): void {
  const nodes = servers.map(({ node, shard, state, detail, readyInMs }) => ({
    node,
    shard: shard === "" ? null : shard,
    state,
    detail,
    readyInMs: Number.isFinite(readyInMs) ? readyInMs : null,
  }));
  if (isJson) return out.line(printableJson({ ok: isOk, reason, nodes }));
  out.line(table(nodes.map(({ node, detail }) => [printable(node), printable(detail)])));
  out.line(isOk ? out.paint.good(`yes, ${printable(reason)}`) : out.paint.bad(`no, ${printable(reason)}`));
}
