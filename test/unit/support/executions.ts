/** What each request in a call of VOTE did to a server's locks. */
import { failed } from "../../../src/node/faults.ts";
import { isHeldBy } from "../../../src/node/format/readers.ts";
import type { ScriptTerms } from "../../../src/node/format/terms.ts";
import type { Request, Vote } from "../../../src/node/lock-node.ts";
import { VOTE_SCRIPT } from "../../../src/node/scripts.ts";
import { decodeVotes } from "../../../src/node/wire/replies.ts";
import { Commands } from "../../../lab/sim/redis/commands.ts";
import type { Keyspace } from "../../../lab/sim/redis/keyspace.ts";
import { isFailure, type Value } from "../../../lab/sim/redis/lua.ts";
import { parseVote, type Part, type VoteCall } from "./vote-calls.ts";
import { snapshotOf } from "./snapshots.ts";
import { type Surroundings } from "../../../lab/sim/redis/command.ts";
import { type SimServer } from "../../../lab/sim/server.ts";
import { VOTE } from "../../../src/fleet/scripts/node-scripts.ts";

/** The effect of one request on a server's locks. Requests that only touch the queue are not reported. */
export interface Execution {
  readonly server: string;
  readonly request: Extract<Request, { readonly holder: string }>;
  /** What the client has asked the server to check. */
  readonly terms?: ScriptTerms | undefined;
  readonly vote: Vote;
  /** The holder of each key, before and after. */
  readonly before: readonly (string | undefined)[];
  readonly after: readonly (string | undefined)[];
  /** The other readers of each key, before and after; undefined where no key is shared. */
  readonly readers: { readonly before: readonly string[][]; readonly after: readonly string[][] } | undefined;
}

/** The holders of a request's keys. For a shared request, other readers do not count as holders. */
interface Holders {
  readonly holders: readonly (string | undefined)[];
  readonly readers: readonly string[][];
}

interface Place {
  readonly name: string;
  readonly data: Keyspace;
  readonly surroundings: Surroundings;
  readonly nowUs: number;
}

export function isVote([command, script]: readonly string[]): boolean {
  return script === (command === "EVAL" ? VOTE_SCRIPT : VOTE.sha) && command?.startsWith("EVAL") === true;
}

/** Calls `executed` with every request of a call, right after its execution. */
export function onExecuted(server: SimServer, executed: (execution: Execution) => void): void {
  server.watchers.push((command) => {
    if (!isVote(command)) return undefined;
    const [words, { name, data, surroundings }] = [command.slice(2), server];
    const executionsIn = observeVote(parseVote(words), words, {
      name,
      data,
      surroundings,
      nowUs: server.nowUs(),
    });
    return ({ reply }) => {
      if ("error" in reply && /^(NOSCRIPT|MOVED|CLUSTERDOWN)/.test(reply.error)) return;
      executionsIn("error" in reply ? { err: reply.error } : (reply.value as Value)).forEach((each) =>
        executed(each),
      );
    };
  });
}

/** Call it before the script runs, and its result with the reply. */
function observeVote(call: VoteCall, words: readonly string[], place: Place): (reply: Value) => Execution[] {
  const { name, data, nowUs } = place;
  const { parts, terms } = call;
  const look = ({ request }: Part) => holdersFor(request, data, nowUs);
  const keys = parts.flatMap(({ request }) => request.keys);
  const steps =
    parts.length > 1 && new Set(keys).size < keys.length ? replay(parts, words, place) : undefined;
  const first = steps?.map(({ before }) => before) ?? parts.map(look);
  return (reply) => {
    const votes = votesIn(reply, { parts, terms }, nowUs);
    return parts.flatMap((part, index) => {
      const [{ request }, vote, before] = [part, votes[index], first[index]];
      if (vote === undefined || before === undefined || !("holder" in request)) return [];
      const after = vote.kind === "granted" ? (steps?.[index]?.after ?? look(part)) : before;
      const isShared = [before, after].some(({ readers }) => readers.some(({ length }) => length > 0));
      const readers = isShared ? { before: before.readers, after: after.readers } : undefined;
      return { server: name, request, terms, vote, before: before.holders, after: after.holders, readers };
    });
  };
}

/** A script is atomic. So the states between two requests for one key come from running them one by one, on a copy of the keys. */
function replay(parts: readonly Part[], words: readonly string[], { data, surroundings, nowUs }: Place) {
  const copy = data.copy(words.slice(1, 1 + Number(words[0])));
  const commands = new Commands(
    copy,
    { ...surroundings, publish: (channel) => surroundings.publish(channel) },
    nowUs,
  );
  return parts.map(({ request, alone }) => {
    const before = holdersFor(request, copy, nowUs);
    commands.evaluate(VOTE_SCRIPT, alone());
    return { before, after: holdersFor(request, copy, nowUs) };
  });
}

function votesIn(reply: Value, { parts, terms }: VoteCall, nowUs: number): readonly Vote[] {
  if (isFailure(reply)) return parts.map(() => failed(reply.err));
  if (terms !== undefined) return decodeVotes(reply, parts)?.votes ?? [];
  // A lone release that has changed nothing is sent again, as a regular call.
  return reply === 0 ? [] : [{ kind: "granted", nowUs, ...(reply === 2 && { woke: true }) }];
}

function holdersFor(request: Request, data: Keyspace, nowUs: number): Holders {
  const holder = "holder" in request ? request.holder : "";
  const shared = "shared" in request ? (request.shared ?? []) : [];
  const keys = request.keys.map((key) => snapshotOf(data, key, nowUs));
  const holders = keys.map((key, index) => {
    if (isHeldBy(key, holder)) return holder;
    return key.readers !== undefined && shared.includes(request.keys[index] ?? "") ? undefined : key.holder;
  });
  const readers = keys.map((key) =>
    (key.readers ?? []).map((reader) => reader.holder).filter((each) => each !== holder),
  );
  return { holders, readers };
}
