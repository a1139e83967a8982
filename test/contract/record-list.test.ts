/** N11: gives the Lua scripts and the simulated server the same random calls, and compares their lists of records. */
import fc from "fast-check";
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { RecordList } from "../../lab/sim/record-list.ts";
import { LIST_SUFFIX, MARKER_KEY, OWN_KEYS } from "../../src/node/key-names.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { LIST_TALLY } from "../../src/node/lua/constants.ts";
import { markerText } from "../../src/node/marker-text.ts";
import { NodeState } from "../../src/node/memory/node-state.ts";
import { FORGET_SCRIPT, SPENT_SCRIPT, VOTE_SCRIPT } from "../../src/node/scripts.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { callHead, callKeysOf, encodeRequest, voteCall } from "../../src/node/wire/script-codec.ts";
import {
  decodeEntry,
  decodeSpent,
  type Entry,
  forgetCall,
  spentCall,
} from "../../src/node/wire/upkeep-codec.ts";
import type { Wire } from "../../src/node/wire/wire.ts";
import { extent } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";
import { skipFor } from "../harness/system.ts";
import { admissionOf, serverOf } from "../unit/support/admission.ts";

const START_US = 1_800_000_000_000_000;
const LIST = MARKER_KEY + LIST_SUFFIX;
const TTL_MS = 2_000;
const TERMS = {
  clockWindowMs: 0,
  leadMs: 1_000,
  quarantineMs: 0,
  fenceTtlMs: 3_600_000,
  lingerMs: 3_600_000,
};

/** Few names, so that keys are used again. They include the texts that the list gives a meaning. */
const NAMES = ["a", "b", "c", "é", "|", "|,", "|.", "a|,b", LIST_TALLY];
const MANY = Array.from({ length: 150 }, (_, index) => `many:${index}`);
const keys = fc.oneof(
  { weight: 5, arbitrary: fc.shuffledSubarray(NAMES, { minLength: 1 }) },
  fc.constant(MANY),
);
const action = fc.oneof(
  fc.record({ kind: fc.constant("lock"), keys, isReleased: fc.boolean() }),
  fc.record({ kind: fc.constant("spent"), keysMax: fc.constantFrom(0, 1, 2, 5, 100, 1_000) }),
  // Of any earlier SPENT: its client may be slow, so that another has had the same entries.
  fc.record({ kind: fc.constant("forget"), back: fc.nat(2), lagUs: fc.constantFrom(0, 3_000_000) }),
);
const steps = fc.array(fc.record({ waitUs: fc.integer({ min: 1, max: 3_000_000 }), action }), {
  minLength: 10,
  maxLength: 30,
});

test("the Lua scripts and the simulated server keep the same list of records", async () => {
  skipFor(clockShimUnavailable());
  await using cluster = await startCluster(1, { clockShim: true });
  const { clock, port } = cluster.nodes[0]!;
  const redis = new Redis(port, "127.0.0.1", { protocol: 2 });
  using _ = { [Symbol.dispose]: () => redis.disconnect() };
  const run = (script: string, call: Wire) => redis.call("EVAL", script, ...argumentsOf(call));
  clock?.freeze();
  let forgotten = 0;

  const property = fc.asyncProperty(steps, async (all) => {
    const [server, list] = [serverOf(`${"0".repeat(40)}:${"1".repeat(40)}`), new RecordList()];
    const state = new NodeState(server);
    const ids = `${server.runId}:${server.replicationId}`;
    state.admit(admissionOf(ids, { tauUs: START_US }), TERMS, START_US);
    const terms = { ...TERMS, incarnation: state.marker!.incarnation };
    await redis.multi().flushall().set(MARKER_KEY, markerText(state.marker!)).exec();
    let nowUs = START_US + 1_000_000;
    const taken: { entries: readonly Entry[]; isShort: boolean }[] = [];

    const vote = async (request: Request) => {
      const hasRecord = (key: string) => state.recordOf(key, nowUs).fence > 0;
      const unrecorded = request.keys.filter((key) => !hasRecord(key));
      state.apply(request, terms, nowUs);
      list.add(unrecorded.filter(hasRecord), nowUs);
      const head = callHead({ marker: terms.incarnation, floor: 0, votesFromUs: 0 }, terms, TTL_MS);
      const encoded = [encodeRequest(request, TTL_MS)];
      await run(VOTE_SCRIPT, voteCall(encoded, head, nowUs, nowUs, callKeysOf(OWN_KEYS, true)));
    };

    for (const { waitUs, action: step } of all) {
      nowUs += waitUs;
      clock?.setMicros(BigInt(nowUs));
      if (step.kind === "lock") {
        const lock = { keys: step.keys, holder: `v#${nowUs}`, proposal: nowUs };
        await vote({ op: "acquire", ...lock, ttlMs: TTL_MS, tauUs: nowUs });
        if (step.isReleased) await vote({ op: "release", ...lock, wakes: true });
      } else if (step.kind === "spent") {
        const request = { tauUs: nowUs, keysMax: step.keysMax, keptUs: 8_000_000, keptIfShortUs: 1_000_000 };
        const due = decodeSpent(await run(SPENT_SCRIPT, spentCall(request, LIST)));
        expect(due).toEqual(decodeSpent(list.takeDue(request, nowUs)));
        taken.push(due);
      } else {
        const { entries = [], isShort = false } = taken.at(-1 - step.back) ?? {};
        const names = entries.flatMap((entry) => entry.keys);
        const request = { keys: names, entries, isShort, floor: nowUs - step.lagUs };
        const count = state.forget(request, nowUs);
        list.update(request, state, nowUs);
        expect(await run(FORGET_SCRIPT, forgetCall(request))).toBe(count);
        forgotten += count;
      }

      const stored = await redis.zrange(LIST, 0, "-1", "WITHSCORES");
      const scores = stored.flatMap((each, at) => (at % 2 ? [] : [[each, Number(stored[at + 1])] as const]));
      const tally = list.scores.size - list.size;
      expect(new Map(scores)).toEqual(
        new Map([...list.scores, ...(tally ? [[LIST_TALLY, tally] as const] : [])]),
      );
      expect(await redis.pttl(LIST)).not.toBe(-1);
      const listed = [...list.scores.keys()].flatMap((text) => decodeEntry(text).keys);
      const recorded = [...NAMES, ...MANY].filter((key) => state.recordOf(key, nowUs).fence > 0);
      expect(listed).toEqual(expect.arrayContaining(recorded));
    }
  });
  await fc.assert(property, { numRuns: extent(30, 300), seed: SEED });
  expect(forgotten).toBeGreaterThan(0);
});
