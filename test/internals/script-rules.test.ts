/** Safety rules of the Lua that the random requests of scripts.test.ts reach too rarely. The server's clock is frozen. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";

import { Redis } from "ioredis";
import { afterAll, beforeAll, beforeEach, describe, expect, onTestFinished, test } from "vitest";

import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { waiterName } from "../../src/node/client-name.ts";
import { MARKER_KEY, noticeChannel } from "../../src/node/key-names.ts";
import type { AcquireRequest, Marker, Request } from "../../src/node/lock-node.ts";
import { knownNode, markerText } from "../../src/node/marker-text.ts";
import type { AdmitRequest } from "../../src/node/format/admission.ts";
import { decodeAdmission, decodeSnapshot, decodeVotes } from "../../src/node/wire/replies.ts";
import * as codec from "../../src/node/wire/script-codec.ts";
import { ADMIT_SCRIPT, INSPECT_SCRIPT, VOTE_SCRIPT } from "../../src/node/scripts.ts";
import type { Wire } from "../../src/node/wire/wire.ts";
import { admissionOf } from "../unit/support/admission.ts";
import { notRun } from "../harness/system.ts";

const START_US = 1_800_000_000_000_000;
const TTL_MS = 1_000;
const TERMS = {
  clockWindowMs: 100,
  leadMs: 100,
  fenceTtlMs: 60_000,
  lingerMs: 60_000,
  quarantineMs: 0,
  usualTtlMs: TTL_MS,
};

const why = clockShimUnavailable();

describe.skipIf(why)(`the Lua scripts${notRun(why)}`, () => {
  let cluster: Cluster;
  let redis: Redis;
  let nowUs: number;
  let marker: Marker;

  beforeAll(async () => {
    cluster = await startCluster(1, { clockShim: true });
    cluster.nodes[0]?.clock?.freeze();
    redis = new Redis(cluster.nodes[0]?.port ?? 0, "127.0.0.1", { protocol: 2 });
  });
  afterAll(async () => {
    redis.disconnect();
    await cluster.stop();
  });
  beforeEach(async () => {
    await redis.flushall();
    await redis.debug("CHANGE-REPL-ID"); // Also forgets an earlier promotion.
    setClock(0);
    await admit();
    // With the usual ttl in the marker, plain requests load no module.
    await storeMarker({ ttlMs: TTL_MS });
    setClock(1_000);
  });

  const run = (script: string, call: Wire) => redis.call("EVAL", script, ...argumentsOf(call));

  function setClock(ms: number): void {
    nowUs = START_US + 1_000 * ms;
    cluster.nodes[0]?.clock?.setMicros(BigInt(nowUs));
  }

  async function storeMarker(more: Partial<Marker>): Promise<void> {
    marker = { ...marker, ...more };
    await redis.set(MARKER_KEY, markerText(marker));
  }

  /** Returns `continued`, `new`, or the refusal. */
  async function admit(more: Partial<AdmitRequest> = {}, facts?: codec.ReportedFacts) {
    const info = await redis.info();
    const ids = ["run_id", "master_replid"].map((name) => new RegExp(`^${name}:(\\w+)`, "m").exec(info)?.[1]);
    const wire = codec.admissionWire(admissionOf(ids.join(":"), { tauUs: nowUs, ...more }), TERMS, facts);
    const reply = decodeAdmission(await run(ADMIT_SCRIPT, codec.admitCall(MARKER_KEY, wire)));
    if (reply?.kind !== "admitted") return reply?.kind;
    ({ marker } = reply);
    return marker.sinceUs === nowUs ? "new" : "continued";
  }

  /** Returns `granted`, or the reason why not. */
  async function vote(request: Request, quarantineMs = 0) {
    const terms = { ...TERMS, quarantineMs };
    const requests = [codec.encodeRequest(request, TTL_MS)];
    const call = codec.voteCall(requests, codec.callHead(knownNode(marker, terms), terms, TTL_MS), nowUs);
    const only = decodeVotes(await run(VOTE_SCRIPT, call), requests)?.votes[0];
    return only?.kind === "granted" ? only.kind : only?.reason;
  }

  const bid = (holder: string, more: Partial<AcquireRequest> = {}) =>
    ({ op: "acquire", keys: ["k"], holder, proposal: nowUs, tauUs: nowUs, ttlMs: TTL_MS, ...more }) as const;
  const extension = (holder: string) => ({ ...bid(holder), op: "extend" }) as const;

  async function key() {
    const snapshot = decodeSnapshot(await run(INSPECT_SCRIPT, codec.inspectCall(["k"])));
    return snapshot !== undefined && "keys" in snapshot ? snapshot.keys[0] : undefined;
  }

  /** Of a master that sends no data. */
  async function becomeReplica(): Promise<void> {
    const master = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
    await once(master, "listening");
    onTestFinished(async () => {
      await redis.replicaof("NO", "ONE");
      master.close();
    });
    await redis.replicaof("127.0.0.1", (master.address() as AddressInfo).port);
  }

  async function promote(): Promise<void> {
    await becomeReplica();
    await redis.replicaof("NO", "ONE");
  }

  describe("for a plain request", () => {
    test("a node grants nothing until the quarantine ends (N2)", async () => {
      expect([await vote(bid("v"), 1_001), await vote(bid("v"), 1_000)]).toEqual(["quarantined", "granted"]);
    });

    test("a node rejects a proposed fence equal to the floor (N4, N7)", async () => {
      await storeMarker({ floor: nowUs });
      expect(await vote(bid("v"))).toBe("stale");
    });

    test("an extension never shortens a lock (E3)", async () => {
      await vote(bid("v", { ttlMs: 5_000 }));
      await redis.pexpire("k", 5_000);
      expect([await vote(extension("v")), (await key())?.remainingMs]).toEqual(["granted", 5_000]);
    });

    test("an extension doesn't copy another library's value into the fence record (N10)", async () => {
      await vote(bid("v"));
      const record = await redis.get("{k}:fence");
      await redis.set("k", "theirs", "PX", 100);
      expect([await vote(extension("theirs")), await redis.get("{k}:fence")]).toEqual(["granted", record]);
    });
  });

  describe("for readers", () => {
    const SHARED = { shared: ["k"] };
    const release = (holder: string) => vote({ ...bid(holder, SHARED), op: "release", wakes: true });

    test("a reservation keeps the end of a reader that only a wrong clock has ended (N4, J7)", async () => {
      const waiter = { id: waiterName("writer", "1"), sinceUs: nowUs, leavesOthers: false };
      const listener = redis.duplicate();
      onTestFinished(() => listener.disconnect());
      await listener.subscribe(noticeChannel(waiter.id));
      for (const holder of ["ann", "bob"]) await vote(bid(holder, SHARED));
      expect(await vote(bid("writer", { waiter }))).toBe("held");
      const lateRelease = { ...bid("bob", SHARED), op: "release", wakes: true } as const;
      setClock(2_001);
      await vote(lateRelease);
      setClock(1_001);
      expect([await redis.get("k"), await vote(bid("writer", { waiter }))]).toEqual([waiter.id, "stale"]);
      setClock(2_001);
      expect(await vote(bid("writer", { waiter }))).toBe("granted");
    });

    test("refuses a writer until the last reader has released (J3)", async () => {
      for (const holder of ["ann", "bob"]) await vote(bid(holder, SHARED));
      const writer = bid("writer", { proposal: nowUs + 1 });
      await release("ann");
      expect(await vote(writer)).toBe("held");
      await release("bob");
      expect(await vote(writer)).toBe("granted");
    });

    test("refuses a shared acquire that arrives after its own release (J4)", async () => {
      await vote(bid("ann", SHARED));
      await release("bob");
      expect(await vote(bid("bob", SHARED))).toBe("stale");
    });
  });

  describe("G1: after the replication ID changes", () => {
    test("keeps the incarnation after a replication ID change only if the recorded history matches", async () => {
      await redis.debug("CHANGE-REPL-ID");
      expect(await vote(bid("v"))).toBe("granted");
      await storeMarker({ history: "other" });
      expect([await vote(extension("v")), await admit()]).toEqual(["unadmitted", "new"]);
    });

    test("starts a new incarnation after a promotion, even if the reported history is unchanged", async () => {
      await promote();
      expect(await admit({}, { isAll: false, history: marker.history })).toBe("new");
    });

    test("a replica neither votes nor is admitted, even if its history matches the marker", async () => {
      // The history that the server will have after one more REPLICAOF.
      await storeMarker({ history: marker.history.replace(/^\d+/, (calls) => String(Number(calls) + 1)) });
      await redis.debug("CHANGE-REPL-ID");
      await becomeReplica();
      expect([await vote(bid("v")), await admit()]).toEqual(["unadmitted", "other-incarnation"]);
    });
  });

  test("a call that names only a run ID votes under that process's marker, and gets it back (D4)", async () => {
    const voteAs = async (name: string, quarantineMs = 0) => {
      const requests = [codec.encodeRequest(bid("v"), TTL_MS)];
      const head = codec.callHead(
        { marker: name, floor: 0, votesFromUs: 0 },
        { ...TERMS, quarantineMs },
        TTL_MS,
      );
      const found = decodeVotes(await run(VOTE_SCRIPT, codec.voteCall(requests, head, nowUs)), requests);
      return [
        found?.votes[0]?.kind === "refused" ? found.votes[0].reason : found?.votes[0]?.kind,
        found?.marker,
      ];
    };
    const [runId, text] = [marker.incarnation.slice(0, 40), markerText(marker)];
    expect(await voteAs("f".repeat(40))).toEqual(["unadmitted", undefined]);
    expect(await voteAs("")).toEqual(["unadmitted", undefined]);
    expect(await voteAs(runId, 1_001)).toEqual(["quarantined", text]);
    expect(await voteAs(runId, 1_000)).toEqual(["granted", text]);
    await promote();
    expect(await voteAs(runId)).toEqual(["unadmitted", undefined]);
    await redis.flushall();
    expect(await voteAs(runId)).toEqual(["unadmitted", undefined]);
  });

  test("an eviction starts a new incarnation unless allowEviction is set (A1)", async () => {
    const facts = { isAll: true, evictedKeys: 1 };
    expect([await admit({ allowEviction: true }, facts), await admit({}, facts)]).toEqual([
      "continued",
      "new",
    ]);
  });

  test("a new incarnation keeps a fence floor that is ahead of the clock (A2)", async () => {
    const floor = nowUs + 60_000_000;
    await storeMarker({ floor });
    expect([await admit({ notBeforeUs: nowUs }), marker.floor]).toEqual(["new", floor]);
  });
});
