/**
 * A lease's requests while its slot is being moved. A server then runs no script on keys that are apart, so the table and each plain key get
 * a request of their own: first at the slot's primary, and after its ASK at the target (M8).
 * Kernel: one holder depends on this file.
 */
import type { Address } from "../redis/connection.ts";
import type { Link } from "../redis/link.ts";
import type { Reader } from "../redis/reader.ts";
import { redirectionIn, troubleOf } from "../redis/trouble.ts";
import * as calls from "../table/calls.ts";
import { READERS } from "../table/names.ts";
import { snapshotIn } from "../table/snapshot.ts";
import { type Words, wordsOf } from "../table/words.ts";

/** For a plain key with one of two values: deletes it for a TTL of 0, and otherwise lets it last at least that long, or exactly. */
const PLAIN = `local value = redis.pcall('GET', KEYS[1])
if value ~= ARGV[1] and value ~= ARGV[2] then return value and 'foreign' or 'missing' end
if ARGV[3] == '0' then redis.call('DEL', KEYS[1])
elseif (ARGV[4] == 'keep' and value == ARGV[1]) or redis.call('PTTL', KEYS[1]) < ARGV[3] + 0 then redis.call('PEXPIRE', KEYS[1], ARGV[3]) end
return 'granted'`;

export interface Move {
  readonly link: Link;
  /** Undefined if no request may go to the target. */
  readonly targetAt: (address: Address) => Promise<Link> | undefined;
}

/** Resolves to the reply of `take`. `words` end with `Known`. */
export async function takeApart(
  move: Move,
  words: readonly Words[],
  requests: readonly calls.Request[],
  { needsPlainKeys, timeUs }: { readonly needsPlainKeys: boolean; readonly timeUs: () => number },
): Promise<unknown> {
  const script = apart(words);
  // The table names the primary's process, and the client checks that.
  const { reply, isAway } = await wherever(move, script, script.with(-1, ""));
  if (!calls.isTaken(reply)) return reply;
  const said = await Promise.all(
    requests.map(({ keys, holder, kind, ttlMs }) =>
      Promise.all(keys.map((key) => plain(move, key, holder, ttlMs, kind))),
    ),
  );
  const refusals = said.map((each) =>
    each.find((word) => word === "foreign" || (needsPlainKeys && word === "missing")),
  );
  return calls.withRefusals(isAway ? [timeUs(), ...reply.slice(1)] : reply, refusals);
}

/** Resolves to the reply of `give`. A plain key goes once its key has no entry. */
export async function giveApart(
  move: Move,
  words: readonly Words[],
  releases: readonly calls.Lock[],
  table: string,
): Promise<unknown> {
  const { reply } = await wherever(move, apart(words));
  const locks = releases.flatMap(({ keys, holder }) => keys.map((key) => ({ key, holder })));
  const reading = calls.read(
    locks.map(({ key }) => key),
    move.link.keyPrefix,
    table,
  );
  const { keys } = snapshotIn((await wherever(move, apart([reading]))).reply);
  const freed = locks.filter((_, at) => keys[at]?.entries.length === 0);
  await Promise.all(freed.map(({ key, holder }) => plain(move, key, holder, 0, "")));
  return reply;
}

/** The script's call, with the table as its only key. A second try after NOSCRIPT would lack its ASKING, so it goes in full. */
function apart(words: readonly Words[]): string[] {
  const [count = "", table = "", ...rest] = wordsOf(words);
  return ["EVAL", calls.SCRIPT.lua, "1", table, "apart", `${Number(count) - 1}`, ...rest];
}

async function plain(move: Move, key: string, holder: string, ttlMs: number, kind: string): Promise<unknown> {
  return (
    await wherever(move, ["EVAL", PLAIN, "1", move.link.keyPrefix + key, holder, READERS, `${ttlMs}`, kind])
  ).reply;
}

/** Reads a key of the primary's, also if it has left for the target. */
export function readerOf(move: Move): Reader {
  const call = async (...words: (string | number)[]) => (await wherever(move, words.map(String))).reply;
  return { read: ({ ask }) => ask({ call }) };
}

async function wherever(
  { link, targetAt }: Move,
  words: readonly string[],
  atTarget = words,
): Promise<{ readonly reply: unknown; readonly isAway: boolean }> {
  try {
    return { reply: await send(link, words), isAway: false };
  } catch (error) {
    const address = troubleOf(error).cause === "migrating" ? redirectionIn(error) : undefined;
    const target = await (address && targetAt(address));
    if (target === undefined) throw error;
    const [, reply] = await Promise.all([target.call("ASKING"), send(target, atTarget)]);
    return { reply, isAway: true };
  }
}

function send(link: Link, [command = "", ...args]: readonly string[]): Promise<unknown> {
  return link.call(command, ...args);
}
