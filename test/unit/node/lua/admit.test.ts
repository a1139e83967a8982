import fc from "fast-check";
import { expect, test } from "vitest";

import { historyOf } from "../../../../lab/sim/redis/info.ts";
import { admit } from "../../../../src/node/format/admission.ts";
import { admissionOf, serverOf } from "../../support/admission.ts";
import { IDS, LuaNode } from "../../support/lua-node.ts";
import { START_US } from "../../support/stepped-node.ts";

const TERMS = { clockWindowMs: 100, leadMs: 100, fenceTtlMs: 1_000, lingerMs: 0, quarantineMs: 0 };

const mostly = <T>(usual: T, ...others: T[]) => fc.constantFrom(usual, usual, usual, ...others);
const id = mostly("b".repeat(40), "c".repeat(40));
const step = fc.record({
  pauseUs: fc.constantFrom(0, 1, 100_000, 100_001, 1_000_000, -500_000),
  facts: fc.record({
    runId: id,
    replicationId: id,
    wasReplica: mostly(false, true),
    history: mostly("0", "1", ""),
    evictedKeys: mostly(0, 1),
  }),
  request: fc.record({
    declared: mostly<"init" | undefined>(undefined, "init"),
    staleAfterMs: mostly(0, 100),
    allowEviction: fc.boolean(),
    resetsFloor: mostly(false, true),
  }),
  offUs: fc.record({
    tau: mostly(0, 100_000, 100_001, -100_001),
    notBefore: mostly(START_US, 0, 1),
    young: mostly(START_US, 1),
  }),
  names: fc.record({
    ids: mostly("this", "other"),
    onlyFor: mostly("", "this", "other"),
    forgot: mostly("", "this", "other"),
  }),
  ttlMs: fc.constantFrom(1, 1_000),
});

test("a dry run computes the marker that ADMIT stores (A1, A2)", () => {
  const property = fc.property(fc.array(step, { minLength: 8 }), (steps) => {
    const server = serverOf(IDS);
    const node = new LuaNode(server);
    let nowUs = START_US;
    for (const { pauseUs, facts, request, offUs, names, ttlMs } of steps) {
      nowUs += pauseUs;
      Object.assign(server, facts);
      const old = node.marker;
      const named = (name: string) => (name === "this" ? (old?.incarnation ?? "none") : name);
      const admission = admissionOf(names.ids === "this" ? `${server.runId}:${server.replicationId}` : IDS, {
        ...request,
        tauUs: nowUs + offUs.tau,
        notBeforeUs: Math.max(0, nowUs - offUs.notBefore),
        youngSinceUs: Math.max(0, nowUs - offUs.young),
        onlyFor: named(names.onlyFor),
        forgot: names.forgot === "" ? undefined : { of: named(names.forgot), ttlMs },
      });
      const expected = admit(old, { ...server, history: historyOf(server) }, admission, TERMS, nowUs);
      expect(node.admit(admission, TERMS, nowUs)).toEqual(expected);
      const lock = { keys: [`${nowUs}`], holder: "v", proposal: nowUs + 100_000, tauUs: nowUs, ttlMs };
      node.apply(
        { op: "acquire", ...lock },
        { ...TERMS, incarnation: node.marker?.incarnation ?? "" },
        nowUs,
      );
    }
  });
  fc.assert(property, { numRuns: 60 });
});
