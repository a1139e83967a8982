/** N11: makes the same random calls on a real and a simulated server, and checks their lists of records. */
import * as fc from "fast-check";
import { Redis } from "ioredis";
import { expect, test } from "vitest";

import { startCluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { LIST_SUFFIX, MARKER_KEY, OWN_KEYS } from "../../src/node/key-names.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { LIST_TALLY } from "../../src/node/lua/constants.ts";
import { markerText } from "../../src/node/marker-text.ts";
import { IDS, LuaNode } from "../unit/support/lua-node.ts";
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
import { snapshotOf } from "../unit/support/snapshots.ts";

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

test("the list of records names every key that has one, and its tally counts them", async () => {
  skipFor(clockShimUnavailable());
  await using cluster = await startCluster(1, { clockShim: true });
  const { clock, port } = cluster.nodes[0]!;
  const redis = new Redis(port, "127.0.0.1", { protocol: 2 });
  using _ = { [Symbol.dispose]: () => redis.disconnect() };
  clock?.freeze();
  let forgotten = 0;

  const property = fc.property(steps, async (all) => {
    const state = new LuaNode(serverOf(IDS));
    state.admit(admissionOf(IDS, { tauUs: START_US }), TERMS, START_US);
    const terms = { ...TERMS, incarnation: state.marker!.incarnation };
    await redis.multi().flushall().set(MARKER_KEY, markerText(state.marker!)).exec();
    let nowUs = START_US + 1_000_000;
    const taken: { entries: readonly Entry[]; isShort: boolean }[] = [];

    const run = async (script: string, call: Wire) => {
      const reply = await redis.call("EVAL", script, ...argumentsOf(call));
      expect(state.run(script, call, nowUs)).toEqual(reply);
      return reply;
    };
    const vote = async (request: Request) => {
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
        taken.push(due);
      } else {
        const { entries = [], isShort = false } = taken.at(-1 - step.back) ?? {};
        const names = entries.flatMap((entry) => entry.keys);
        const request = { keys: names, entries, isShort, floor: nowUs - step.lagUs };
        forgotten += Number(await run(FORGET_SCRIPT, forgetCall(request)));
      }

      const members = state.data.setOf(LIST, nowUs)?.members ?? [];
      expect(await redis.zrange(LIST, 0, "-1", "WITHSCORES")).toEqual(members.flat().map(String));
      expect(await redis.pttl(LIST)).not.toBe(-1);
      const entries = members.filter(([text]) => text !== LIST_TALLY);
      const listed = entries.flatMap(([text]) => decodeEntry(text).keys);
      expect(entries.length - (state.scoreOf(LIST, LIST_TALLY, nowUs) ?? 0)).toBe(listed.length);
      const recorded = [...NAMES, ...MANY].filter((key) => snapshotOf(state.data, key, nowUs).fence > 0);
      expect(listed).toEqual(expect.arrayContaining(recorded));
    }
  });
  await fc.assert(property, { numRuns: extent(30, 300), seed: SEED });
  expect(forgotten).toBeGreaterThan(0);
});
