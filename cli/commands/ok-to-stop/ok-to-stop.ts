/** `holdfast ok-to-stop`: says by its exit code whether a server of a quorum may stop, and can wait for that. */
import { setTimeout as sleep } from "node:timers/promises";

import type { LockerOptions } from "../../../src/index.ts";
import { TEST_LOCK_PREFIX } from "../../../src/node/key-scan.ts";
import { printableJson, shown } from "../../../src/support/text.ts";
import { codeOfSignal, whenStopped } from "../../../lab/usage.ts";
import type { Command } from "../../command.ts";
import { EXIT, UsageError } from "../../exit.ts";
import { formatDuration, lockerOptions, NODE_FLAGS, parsedFlags, parseDuration } from "../../flags.ts";
import { type CheckedNode, examine } from "../../fleet/examination.ts";
import {
  type Assumptions,
  readinessOf,
  type ServerReadiness,
  type StopVerdict,
  stopVerdict,
} from "../../fleet/stop-verdict.ts";
import { printable, table } from "../../output/layout.ts";
import type { Terminal } from "../../output/terminal.ts";
import { Admitter } from "./admitter.ts";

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
  --quarantine-ttl 60s   the longest quarantineTtlMs of clients that leave no
                         record, as some that exit at once; default a guess
  --seen-within 24h      ignore clients that last ran longer ago; default 720h

exit codes: 0 yes; ${EXIT.failed} no, or not within --wait; ${EXIT.unreachable} no, and too few servers reply`;

/** Each look takes test locks on new connections. */
const PAUSE_MS = 1_000;
/** A log gets an unchanged reason this often. */
const REPEAT_MS = 10_000;

interface Question extends Assumptions {
  readonly options: LockerOptions;
  readonly names: readonly string[];
}

interface Answer extends StopVerdict {
  readonly servers: readonly (ServerReadiness & { readonly shard: string })[];
  readonly guessedTtlMs: number | undefined;
}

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
    const question = { options, names: positionals.map(addressIn), quarantineTtlMs, seenWithinMs };
    const interrupted = new AbortController();
    const stopListening = whenStopped((signal) => interrupted.abort(signal));
    try {
      const answer = await awaitYes(question, waitMs, interrupted.signal, out);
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
  question: Question,
  waitMs: number,
  signal: AbortSignal,
  out: Terminal,
): Promise<Answer | undefined> {
  const began = performance.now();
  const aborted = new Promise<undefined>((resolve) =>
    signal.addEventListener("abort", () => resolve(undefined)),
  );
  await using admitter = new Admitter(question.options);
  using progress = progressOn(out);
  for (;;) {
    const answer = await Promise.race([
      admitter.admitAll().then(() => (signal.aborted ? undefined : ask(question))),
      aborted,
    ]);
    const waitedMs = performance.now() - began;
    if (answer === undefined || answer.isOk || waitedMs >= waitMs) return answer;
    progress.show(answer, `holdfast: waiting (${formatDuration(waitedMs)} of ${formatDuration(waitMs)})`);
    const readyInMs = Math.max(...answer.servers.map((server) => server.readyInMs ?? 0)) || Infinity;
    await sleep(Math.min(PAUSE_MS, readyInMs, waitMs - waitedMs), undefined, { signal }).catch(() => {});
    if (signal.aborted) return undefined;
  }
}

async function ask({ options, names, ...assumptions }: Question): Promise<Answer> {
  // With a hash tag, all keys of a test lock match the ACL pattern `~holdfast:*`.
  const { settings, shards } = await examine({ ...options, notify: false }, `${TEST_LOCK_PREFIX}{0}`);
  const all = shards.flatMap(({ checked }) => checked);
  const unknown = names.find((name) => !all.some((node) => isNamed(node, name)));
  if (unknown !== undefined)
    throw new UsageError(
      `${shown(unknown)} is none of the servers: ${all.map(({ server }) => server.node).join(", ")}`,
    );
  const judged = shards.map(({ shard, checked }) => {
    const readiness = readinessOf(checked, settings, assumptions);
    const isAsked = checked.map((node) => names.some((name) => isNamed(node, name)));
    const named = readiness.servers.filter((_, index) => isAsked[index]);
    const verdicts = names.length > 0 && named.length === 0 ? [] : [stopVerdict(readiness, named)];
    const label = shard === "" ? "" : `shard ${shard}: `;
    return {
      ...readiness,
      shard,
      verdicts: verdicts.map((each) => ({ ...each, reason: label + each.reason })),
    };
  });
  const verdicts = judged.flatMap((shard) => shard.verdicts);
  const isOk = verdicts.every((verdict) => verdict.isOk);
  const guesses = judged.flatMap(({ guessedTtlMs }) => guessedTtlMs ?? []);
  return {
    isOk,
    reason: verdicts.flatMap((verdict) => (verdict.isOk === isOk ? verdict.reason : [])).join("; "),
    hasQuorum: verdicts.every(({ hasQuorum }) => hasQuorum),
    servers: judged.flatMap(({ shard, servers }) => servers.map((server) => ({ ...server, shard }))),
    guessedTtlMs: guesses.length === 0 ? undefined : Math.max(...guesses),
  };
}

/** A URL without its scheme, credentials and database. It has a port, or it would name every server of its host. */
function addressIn(name: string): string {
  const [, scheme, rest = name] = /^([a-z+]+:\/\/)?(?:.*@)?(.*)$/is.exec(name) ?? [];
  if (scheme === undefined) return rest;
  const address = rest.replace(/^([^/?]+).*/s, "$1");
  return /:\d+$|^\//.test(address) ? address : `${address}:6379`;
}

function isNamed({ server: { node, host, listed } }: CheckedNode, name: string): boolean {
  return [node, host, listed.name].some((each) => each.toLowerCase() === name.toLowerCase());
}

/** A terminal gets a status line. A log gets a line whenever a server's state changes. */
function progressOn(out: Terminal): Disposable & { show(answer: Answer, lead: string): void } {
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

function print({ isOk, reason, servers, guessedTtlMs }: Answer, isJson: boolean, out: Terminal): void {
  if (guessedTtlMs !== undefined)
    out.error(
      `holdfast: a client has left no record of its options, as some do that exit at once. Its quarantineTtlMs is guessed to be at most ${guessedTtlMs}. If one waits longer, pass --quarantine-ttl`,
    );
  const nodes = servers.map(({ server, shard, state, detail, readyInMs }) => ({
    node: server.node,
    shard: shard === "" ? null : shard,
    state,
    detail,
    readyInMs: Number.isFinite(readyInMs) ? readyInMs : null,
  }));
  if (isJson) return out.line(printableJson({ ok: isOk, reason, guessedTtlMs: guessedTtlMs ?? null, nodes }));
  out.line(table(nodes.map(({ node, detail }) => [printable(node), printable(detail)])));
  out.line(isOk ? out.paint.good(`yes, ${printable(reason)}`) : out.paint.bad(`no, ${printable(reason)}`));
}
