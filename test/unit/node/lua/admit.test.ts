import * as fc from "fast-check";
import { describe, expect, test } from "vitest";

import { historyOf, infoOf } from "../../support/info.ts";
import { admit, type AdmitRequest } from "../../../../src/node/format/admission.ts";
import { MARKER_KEY } from "../../../../src/node/key-names.ts";
import type { ReportedFacts } from "../../../../src/node/wire/script-codec.ts";
import { admissionOf, serverOf } from "../../support/admission.ts";
import { IDS, LuaNode } from "../../support/lua-node.ts";
import { START_US, SteppedNode } from "../../support/stepped-node.ts";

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

test("a dry run computes the marker that ADMIT stores (A1, A2)", async () => {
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
  await fc.assert(property, { numRuns: 60 });
});

describe("ADMIT, on a node whose incarnation began at the time 0", () => {
  const NEW_ID = "c".repeat(40);
  const UNADMITTED = { kind: "other-incarnation" };

  function setUp(clockWindowMs = 0) {
    const node = new SteppedNode({ clockWindowMs });
    const ask = (more: Partial<AdmitRequest> = {}, facts?: ReportedFacts) => {
      const request = admissionOf(`${node.server.runId}:${node.server.replicationId}`, more);
      return node.state.admit(request, node.terms, node.nowUs, facts);
    };
    return { node, ask };
  }

  test("G1: it refuses a replica, and a server that the client didn't read", () => {
    const { node, ask } = setUp();
    expect(ask({ incarnation: `${NEW_ID}:${NEW_ID}` })).toMatchObject(UNADMITTED);
    node.state.intercept = ([, section]) =>
      section === "replication" ? infoOf(section, node.server, { isReplica: true }) : undefined;
    expect(ask()).toMatchObject(UNADMITTED);
  });

  test.each([
    [1, 1_000, "admitted"],
    [1, 1_001, "clock"],
    [1, -1_001, "clock"],
    [0, 1e9, "admitted"],
  ])("G3: with a window of %d ms, a client that is %d µs off gets '%s'", (windowMs, offUs, kind) => {
    expect(setUp(windowMs).ask({ tauUs: START_US + offUs }).kind).toBe(kind);
  });

  test("A3: another version's marker stays", () => {
    const { node, ask } = setUp();
    node.command("SET", MARKER_KEY, "2|master_replid:later");
    expect(ask()).toMatchObject({ kind: "other-version", version: "2" });
    expect(node.text(MARKER_KEY)).toBe("2|master_replid:later");
  });

  test("G4: a repeated declaration applies only to its own incarnation, while that continues", () => {
    const { node, ask } = setUp();
    const onlyFor = node.state.marker!.incarnation;
    expect(ask({ declared: "init", onlyFor: "another" })).toMatchObject(UNADMITTED);
    expect(ask({ declared: "init", onlyFor, notBeforeUs: 1 })).toMatchObject(UNADMITTED);
    expect(ask({ declared: "init", onlyFor })).toMatchObject({
      marker: { incarnation: onlyFor, declared: "init", sinceUs: START_US },
    });
  });

  test("D4: the facts that the client reports replace INFO", () => {
    const { node, ask } = setUp();
    const facts = { isAll: true, history: "reported", evictedKeys: 3 };
    expect(node.commandsOf(() => ask({}, facts))).not.toContain("INFO");
    expect(node.state.marker).toMatchObject({ history: "reported", evictedKeys: 3, sinceUs: START_US });
  });

  test("G2: a server that reports no evictions has had none", () => {
    const { node, ask } = setUp();
    node.state.intercept = ([, section]) => (section === "stats" ? "" : undefined);
    expect(ask()).toMatchObject({ marker: { evictedKeys: 0, sinceUs: 0 } });
  });

  test("G2: the count of evictions falls with the server's", () => {
    const { node, ask } = setUp();
    for (const evictedKeys of [5, 2]) {
      Object.assign(node.server, { evictedKeys });
      expect(ask()).toMatchObject({ marker: { evictedKeys } });
    }
  });

  test.each([
    [{ replicationId: NEW_ID }, { sinceUs: 0, replicationId: NEW_ID }],
    [{ replicationId: NEW_ID, wasReplica: true }, { sinceUs: START_US }],
    [
      { wasReplica: true, history: "4" },
      { sinceUs: 0, history: "4/0/0/-" },
    ],
  ])("A1: after the change %o, the marker has %o", (facts, marker) => {
    const { node, ask } = setUp();
    Object.assign(node.server, facts);
    expect(ask()).toMatchObject({ marker });
  });

  test("G7: the shortest staleAfterMs notes a contact", () => {
    const { node, ask } = setUp();
    node.nowUs = 1_000;
    expect(ask({ staleAfterMs: 1 })).toMatchObject({ marker: { sinceUs: 0, contactUs: 1_000 } });
  });

  test("N3: a generation of ttls lasts as long as the longest ttl of the one before", () => {
    const { node, ask } = setUp();
    node.acquire("v", { ttlMs: 1 });
    expect(ask()).toMatchObject({ marker: { ttlMs: 0, earlierTtlMs: 1, turnUs: START_US + 1_000 } });
    node.nowUs += 999;
    expect(ask()).toMatchObject({ marker: { earlierTtlMs: 1 } });
    node.nowUs += 1;
    expect(ask()).toMatchObject({ marker: { earlierTtlMs: 0 } });
  });
});
