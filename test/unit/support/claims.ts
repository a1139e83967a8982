/** Sees and changes what a simulated server does with the claims of waiters (Q9, Q10). */
import type { SimServer } from "../../../lab/sim/index.ts";
import { OPEN_TIME, OPEN_TIME_SCORE } from "../../../src/node/format/queue.ts";
import { QUEUE_SUFFIX, taggedKey } from "../../../src/node/key-names.ts";
import { isVote, onExecuted } from "./executions.ts";
import { dropClaim, parseVote } from "./vote-calls.ts";

/** The server never reserves these keys, so that a test can compare keys with and without claims. */
export function ignoreClaims(server: SimServer, isIgnored: (key: string) => boolean): void {
  const execute = server.execute.bind(server);
  server.execute = (command, args, client) => {
    const [script = "", ...words] = args.map(String);
    if (!isVote([command, script])) return execute(command, args, client);
    for (const part of parseVote(words).parts) if (part.request.keys.some(isIgnored)) dropClaim(part, words);
    return execute(command, [script, ...words], client);
  };
}

/** Adds the holders that the server grants a key which was last released in its open time. */
export function watchOpenTimes(server: SimServer, holders: Set<string | undefined>): void {
  const isOpen = new Map<string, boolean>();
  onExecuted(server, ({ request: { op, keys, holder }, vote, before }) => {
    if (op === "acquire" && vote.kind === "granted" && keys.some((key) => isOpen.get(key)))
      holders.add(holder);
    if (op === "release" && before.includes(holder))
      for (const key of keys) isOpen.set(key, isOpenOn(server, key));
  });
}

function isOpenOn(server: SimServer, key: string): boolean {
  const queue = server.data.setOf(taggedKey(key) + QUEUE_SUFFIX, server.nowUs());
  return ((queue?.scoreOf(OPEN_TIME) ?? OPEN_TIME_SCORE) - OPEN_TIME_SCORE) / 2 > server.nowUs() / 1_000;
}
