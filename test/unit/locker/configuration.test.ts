/** Each test makes a mistake that code outside the kernel could make while it passes on settings, keys or nodes. */
import { describe, expect, onTestFinished, test } from "vitest";

import { Admission } from "../../../src/fleet/guard/admission.ts";
import { LockKeys } from "../../../src/lease/lock-keys.ts";
import { LockerConfiguration } from "../../../src/locker/configuration.ts";
import { machine, partsOf } from "../../../src/locker/environment.ts";
import { Shards } from "../../../src/locker/shards.ts";
import { Lease, ownLease } from "../../../src/lease/lease.ts";
import { MemoryNode } from "../../../src/node/memory/memory-node.ts";
import { processMicros } from "../../../src/clock/machine-time.ts";
import { NodeTime } from "../../../src/clock/node-time.ts";
import { RateWatch } from "../../../src/clock/rate-watch.ts";
import { NEUTRAL_ADMISSION } from "../../../src/node/format/admission.ts";
import { admissionWire } from "../../../src/node/wire/script-codec.ts";
import type { LockerOptions } from "../../../src/options/options.ts";
import { AdmittingFleet } from "../support/admitting-fleet.ts";
import { ScriptedNode } from "../support/guarded-nodes.ts";

const NODES = ["redis://a", "redis://b", "redis://c"];
const QUORUM = { mode: "quorum", nodes: NODES, waitReplicas: 1, keyPrefix: "app:" } as const;

describe("terms", () => {
  test("have a horizon and note whole ttls only as an entry point asks, and no horizon without a guard", () => {
    const termsOf = (restartGuard: "strict" | "trust", embedding = {}) =>
      new LockerConfiguration({ ...QUORUM, restartGuard }, embedding).terms;
    expect(termsOf("strict")).toMatchObject({ horizonMs: 10_000, notesWholeTtl: false });
    expect(termsOf("strict", { horizonMs: 700 }).horizonMs).toBe(700);
    expect(termsOf("trust", { horizonMs: 700 }).horizonMs).toBe(Infinity);
  });

  test("limit the node timeout by the ttl and by the quarantine", () => {
    const timeoutOf = (times: object) => new LockerConfiguration({ ...QUORUM, ...times }).terms.nodeTimeoutMs;
    expect([
      timeoutOf({ ttlMs: 2_000, quarantineTtlMs: 9_000 }),
      timeoutOf({ quarantineTtlMs: 3_000 }),
    ]).toEqual([100, 150]);
  });

  test("are frozen, and have the user's options and their defaults", () => {
    const { terms } = new LockerConfiguration(QUORUM, { databases: [0, 1, 2] });
    expect(Object.isFrozen(terms)).toBe(true);
    expect(terms).toMatchObject({
      restartGuard: "strict",
      waitReplicas: 1,
      leadMs: 100,
      databases: [0, 1, 2],
    });
  });

  test.each([
    [undefined, {}, "writer"],
    [false, { isDryRun: true }, "writer"],
    [true, {}, "reader"],
    [true, { isDryRun: true }, "dry-run"],
  ])("with readOnly %s and %j, the locker is a %s", (readOnly, embedding, access) => {
    expect(new LockerConfiguration({ ...QUORUM, readOnly }, embedding).terms.access).toBe(access);
  });

  test("a node and the restart guard accept no copy", () => {
    const { terms } = new LockerConfiguration(QUORUM);
    expect(() => new ScriptedNode(terms)).not.toThrow();
    expect(() => new ScriptedNode({ ...terms })).toThrow("a copy of the locker's settings");
    const { nodes, listener, quorum, learnFloor, clock, nodeTime } = new AdmittingFleet(3);
    const context = { nodes, terms: { ...terms }, quorum, learnFloor, clock, nodeTime };
    expect(() => new Admission(context, listener)).toThrow("a copy of the locker's settings");
  });

  test.each([
    [QUORUM, "app:", ""],
    [{ mode: "memory" }, "", "app:"],
  ])("a key of %j gets no other prefix", (options, own, other) => {
    const configuration = new LockerConfiguration(options);
    expect(new LockKeys("k", {}, { keyPrefix: own, configuration }).nodeKeys).toEqual([`${own}k`]);
    expect(() => new LockKeys("k", {}, { keyPrefix: other, configuration })).toThrow("another prefix");
  });

  test("the restart guard rejects node clocks that do not correct a slow client clock", () => {
    expect(() => new AdmittingFleet(3, new LockerConfiguration(QUORUM).terms)).toThrow("slow clock");
    const nodeTime = new NodeTime(3, new RateWatch(3, 2, { pace: 1, follow: () => {} }, () => {}));
    expect(nodeTime.watchesRateOf(3, 2)).toBe(true);
    expect([nodeTime.watchesRateOf(2, 2), nodeTime.watchesRateOf(3, 3)]).toEqual([false, false]);
  });
});

describe("voters", () => {
  const three = [{ fleetSize: 3 }, { fleetSize: 3 }, { fleetSize: 3 }];

  test("accepts all nodes of a quorum, one hash slot, and memory", () => {
    const check = (options: LockerOptions, voters: readonly object[]) => () =>
      new LockerConfiguration(options).assertVoters("", voters, ["k"]);
    expect(check(QUORUM, three)).not.toThrow();
    expect(check({ mode: "cluster", nodes: NODES }, [{}])).not.toThrow();
    expect(check({ mode: "memory" }, [{ isMemory: true }])).not.toThrow();
  });

  test.each([
    ["a part of the nodes", QUORUM, three.slice(1), "number of nodes"],
    ["a node that assumes it is alone", QUORUM, [...three.slice(1), { fleetSize: 1 }], "size of its fleet"],
    ["memory in place of a server", { mode: "single", nodes: ["a"] }, [{ isMemory: true }], "confused"],
    ["one node listed three times", QUORUM, Array<object>(3).fill({ fleetSize: 3 }), "vote twice"],
    ["a read-only locker", { ...QUORUM, readOnly: true }, three, "read-only"],
  ] as const)("rejects %s", (_, options, voters, message) => {
    expect(() => new LockerConfiguration(options).assertVoters("", voters, ["k"])).toThrow(message);
  });

  test("accepts only one shard for a key", () => {
    const configuration = new LockerConfiguration({ mode: "single", shards: { a: ["a"], b: ["b"] } });
    const accepts = (shardName: string): boolean => {
      try {
        configuration.assertVoters(shardName, [{}], ["k"]);
        return true;
      } catch {
        return false;
      }
    };
    expect(["a", "b"].filter(accepts)).toHaveLength(1);
    expect(accepts("")).toBe(false);
  });
});

describe("declarations (G4)", () => {
  const admit = (configuration: LockerConfiguration, more: object) => () =>
    admissionWire(
      { ...NEUTRAL_ADMISSION, incarnation: "", options: "", ...more },
      {
        clockWindowMs: 0,
        leadMs: 1,
        configuration,
      },
    );

  test("a node is declared new only while init runs", async () => {
    const configuration = new LockerConfiguration(QUORUM);
    const declare = admit(configuration, { declared: "init" });
    expect(declare).toThrow("without a call of init");
    await configuration.duringInit(false, async () => expect(declare).not.toThrow());
    expect(declare).toThrow("without a call of init");
  });

  test("the floor is lowered only while init runs with resetFences", async () => {
    const configuration = new LockerConfiguration(QUORUM);
    const reset = admit(configuration, { resetsFloor: true });
    await configuration.duringInit(true, async () => expect(reset).not.toThrow());
    await configuration.duringInit(false, async () => expect(reset).toThrow("without resetFences"));
  });

  test("init keeps its result", async () => {
    expect(await new LockerConfiguration(QUORUM).duringInit(false, async () => "states")).toBe("states");
  });
});

describe("a locker in memory mode", () => {
  function setUp() {
    const closing = new AbortController();
    const memory = new MemoryNode(processMicros);
    const parts = partsOf({ mode: "memory" }, { ...machine, memory: () => memory }, closing.signal);
    onTestFinished(() => {
      closing.abort();
      parts.closeClocks();
    });
    return parts;
  }

  test("gives no lease under changed settings", async () => {
    const parts = setUp();
    const shards = new Shards({ ...parts, safety: { ...parts.safety, driftFactor: 0 } });
    await expect(shards.acquire(parts.kinds.acquire("k"))).rejects.toThrow("a copy of the locker's settings");
  });

  test("gives no lease from a shard that was not configured", async () => {
    const parts = setUp();
    const shards = new Shards({
      ...parts,
      settings: { ...parts.settings, shards: [{ name: "other", nodes: [] }] },
    });
    await expect(shards.acquire(parts.kinds.acquire("k"))).rejects.toThrow("another shard");
  });

  test("gives no lease for the call of another locker", async () => {
    await expect(setUp().shards.acquire(setUp().kinds.acquire("k"))).rejects.toThrow("another locker");
  });

  test.each([{ nodeKeys: ["a"] }, { sharedKeys: ["a", "b"] }])(
    "gives no lease if the request was changed to %j",
    async (change) => {
      const { kinds, shards } = setUp();
      await expect(shards.acquire({ ...kinds.acquire(["a", "b"]), ...change })).rejects.toThrow("exceed");
    },
  );

  test("returns a lease only to the call that acquired it", async () => {
    const { kinds, shards } = setUp();
    const call = kinds.acquire("k");
    const lease = await shards.acquire(call);
    if (!(lease instanceof Lease)) throw new Error(`no lease: ${lease.kind}`);
    expect(ownLease(lease, call).holder).toBe(lease.holder);
    expect(() => ownLease(lease, kinds.acquire("k"))).toThrow("another call");
  });
});
