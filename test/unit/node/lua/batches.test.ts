/** A request does the same in a batch, alone, in the short form of a release, and through the modules for obstacles. */
import { expect, test } from "vitest";

import { SortedSet } from "../../../../lab/sim/redis/sorted-set.ts";
import { Prng } from "../../../../lab/sim/prng.ts";
import { scoreOf } from "../../../../src/node/format/claims.ts";
import { OTHER_TYPE } from "../../../../src/node/format/lock-record.ts";
import { LIST_SUFFIX, MARKER_KEY, OWN_KEYS, WAITING_KEY } from "../../../../src/node/key-names.ts";
import type { Request, Vote } from "../../../../src/node/lock-node.ts";
import { knownNode } from "../../../../src/node/marker-text.ts";
import { VOTE_SCRIPT } from "../../../../src/node/scripts.ts";
import { decodeVotes } from "../../../../src/node/wire/replies.ts";
import * as codec from "../../../../src/node/wire/script-codec.ts";
import { decodeEntry } from "../../../../src/node/wire/upkeep-codec.ts";
import { USUAL_TTL_MS } from "../../support/lua-node.ts";
import { SteppedNode, waiter } from "../../support/stepped-node.ts";

const LIST = MARKER_KEY + LIST_SUFFIX;

function nodeWithForeignData(): SteppedNode {
  const node = new SteppedNode({ lingerMs: 5_000 });
  node.acquire("first", { keys: ["notes the usual ttl"] });
  node.state.setIfAbsent("hash", OTHER_TYPE, 1e6, node.nowUs);
  node.state.setIfAbsent("{hash record}:fence", OTHER_TYPE, 1e6, node.nowUs);
  node.state.setIfAbsent("{text record}:fence", "12 monkeys", 1e6, node.nowUs);
  return node;
}

/** A client that names only the incarnation takes no shortcut, and gets the marker in its reply. */
function send(
  { state, terms, nowUs }: SteppedNode,
  requests: readonly Request[],
  knowsMarker: boolean,
): readonly Vote[] {
  const encoded = requests.map((request) => codec.encodeRequest(request, USUAL_TTL_MS));
  if (knowsMarker && encoded.length === 1 && encoded[0]?.opcodes === codec.LONE_RELEASE) {
    const reply = state.run(
      VOTE_SCRIPT,
      codec.loneReleaseCall(encoded[0], codec.releaseKeysOf(OWN_KEYS)),
      nowUs,
    );
    expect([0, 1, 2]).toContain(reply);
    if (reply !== 0) return [{ kind: "granted", nowUs, ...(reply === 2 && { woke: true }) }];
  }
  const known = knownNode(state.marker!, { ...terms, usualTtlMs: USUAL_TTL_MS });
  const head = codec.callHead(
    knowsMarker ? known : { ...known, marker: terms.incarnation },
    terms,
    USUAL_TTL_MS,
  );
  const call = codec.voteCall(encoded, head, nowUs, 0, codec.callKeysOf(OWN_KEYS, true));
  const { votes, marker } = decodeVotes(state.run(VOTE_SCRIPT, call, nowUs), encoded)!;
  expect(marker).toBe(!knowsMarker && encoded.some(codec.acquiresOrExtends) ? known.marker : undefined);
  return votes;
}

function storedIn({ state, nowUs, notices }: SteppedNode) {
  state.sweep(nowUs);
  const listed = state.data
    .setOf(LIST, nowUs)
    ?.members.flatMap(([text]) => (text === "|#" ? [] : decodeEntry(text).keys));
  const entries = [...state.data.entries]
    .filter(([name]) => name !== WAITING_KEY && name !== LIST)
    .map(
      ([name, { value, endMs }]) =>
        [name, [value instanceof SortedSet ? value.members : value, endMs]] as const,
    );
  return { notices, listed: new Set(listed), entries: new Map(entries) };
}

function requestOf(prng: Prng, nowUs: number, proposals: Map<string, number>): Request {
  const keys = prng.chance(0.1)
    ? [prng.pick(["hash", "hash record", "text record"])]
    : prng.pick([["a"], ["a"], ["b|"], ["a", "b|"]]);
  const lock = { keys, holder: prng.pick(["x", "x", "y"]), tauUs: nowUs, ttlMs: USUAL_TTL_MS };
  const op = prng.pick(["acquire", "acquire", "extend", "release", "release"] as const);
  if (op === "extend") return { op, ...lock };
  if (op === "release")
    return {
      op,
      ...lock,
      proposal: (proposals.get(lock.holder) ?? nowUs) + prng.pick([0, 0, -1, 1]),
      wakes: true,
    };
  proposals.set(lock.holder, nowUs + prng.int(0, 2));
  const waits = prng.chance(0.1) ? waiter("w#++", scoreOf(nowUs, prng.pick([0, 64]))) : undefined;
  return { op, ...lock, proposal: proposals.get(lock.holder)!, waiter: waits };
}

test.each(Array.from({ length: 30 }, (_, seed) => seed))(
  "a batch does what its requests do one by one, seed %d",
  (seed) => {
    const prng = new Prng(`batches ${seed}`);
    const [batched, general] = [nodeWithForeignData(), nodeWithForeignData()];
    const proposals = new Map<string, number>();
    for (let step = 0; step < 15; step++) {
      const ms = prng.pick([0, 1, 1, 1, USUAL_TTL_MS + 1]);
      for (const node of [batched, general]) node.pass(ms);
      const requests = Array.from({ length: prng.pick([1, 1, 2, 5]) }, () =>
        requestOf(prng, batched.nowUs, proposals),
      );
      // While any key may have waiters, a release takes no shortcut either.
      general.state.setIfAbsent(WAITING_KEY, "1", 1e6, general.nowUs);
      const expected = requests.flatMap((request) => send(general, [request], false));
      expect([requests, send(batched, requests, true)]).toEqual([requests, expected]);
      expect(storedIn(batched)).toEqual(storedIn(general));
    }
  },
);

test.each([["hash record"], ["text record"], ["free", "hash record"], ["free", "hash"]])(
  "an acquire that another program's data is in the way of changes nothing: %s (N6, N9)",
  (...keys) => {
    const node = nodeWithForeignData();
    const before = storedIn(node);
    const request = {
      op: "acquire",
      keys,
      holder: "x",
      proposal: node.nowUs,
      tauUs: 0,
      ttlMs: USUAL_TTL_MS,
    } as const;
    const detail = expect.stringContaining(`{${keys.at(-1)}}:fence holds something else`);
    expect(send(node, [request], true)).toMatchObject([
      keys.includes("hash") ? { holder: OTHER_TYPE } : { detail },
    ]);
    expect(storedIn(node)).toEqual(before);
  },
);

test("only a key that gets its first record is listed (N11)", () => {
  const node = nodeWithForeignData();
  node.release("earlier", { keys: ["used"], proposal: node.nowUs - 1 });
  const bid = { op: "acquire", holder: "x", proposal: node.nowUs, tauUs: 0, ttlMs: USUAL_TTL_MS } as const;
  send(
    node,
    ["new", "used", "newer"].map((key) => ({ ...bid, keys: [key] })),
    true,
  );
  expect(storedIn(node).listed).toEqual(new Set(["new", "newer"]));
});
