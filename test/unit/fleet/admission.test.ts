/** Which servers vote, and from when (G1 to G8). */
import { describe, expect, test } from "vitest";

import { Admission } from "../../../src/fleet/guard/admission.ts";
import type { ServerInfo } from "../../../src/fleet/guard/node-status.ts";
import { failed } from "../../../src/node/faults.ts";
import type { SafetyTerms } from "../../../src/node/configuration.ts";
import type { Marker } from "../../../src/node/lock-node.ts";
import { type MandateRecord, recordMandate } from "../../../src/redis/mandate/record.ts";
import type { Confirmation } from "../../../src/redis/mandate/authority.ts";
import { serverOf } from "../support/admission.ts";
import { AdmittingFleet, EPOCH_US } from "../support/admitting-fleet.ts";

function single(terms: Partial<SafetyTerms> = {}) {
  const fleet = new AdmittingFleet(1, terms);
  return { fleet, admission: fleet.admission, node: fleet.nodes[0] };
}

/** Three nodes, of which the first is empty. */
function afterLoss(others: Partial<Marker> = {}, terms: Partial<SafetyTerms> = {}) {
  const fleet = new AdmittingFleet(3, terms);
  for (const other of fleet.nodes.slice(1)) other.establish(others);
  return { fleet, node: fleet.nodes[0] };
}

test("throws if the quorum isn't a majority or a node has the wrong index", () => {
  expect(() => new AdmittingFleet(4, {}, { quorum: 2 })).toThrow("no majority");
  const { nodes, listener, terms, quorum, learnFloor, clock, nodeTime } = new AdmittingFleet(3);
  const context = { nodes: nodes.toReversed(), terms, quorum, learnFloor, clock, nodeTime };
  expect(() => new Admission(context, listener)).toThrow("index of another");
});

describe("an empty server", () => {
  test("an empty server gets one marker, and votes after its quarantine", async () => {
    const { fleet, admission, node } = single();
    fleet.read(node);
    admission.considerAll();
    expect([node.status, node.isAdmitting]).toMatchObject([{ detail: "waits for its admission" }, true]);
    await fleet.clock.advance(0);
    expect(node.requests).toMatchObject([
      { declared: undefined, resetsFloor: false, youngSinceUs: 0, forgot: undefined },
    ]);
    expect(node.status).toMatchObject({ kind: "admitted", quarantineMs: 1_000, votesFrom: 1_000 });
    expect([fleet.events, fleet.floors]).toEqual([["clock read", "admitted", "settled"], [EPOCH_US]]);
  });

  test("a quarantine ends only when both the client's and the node's clock say so", async () => {
    const { fleet, admission, node } = single();
    await fleet.readAt(0);
    const leftAt = (at: number, nodeMs: number) => {
      fleet.clock.skip(at - fleet.clock.now());
      fleet.nodeTime.observe(0, EPOCH_US + nodeMs * 1_000, at, at);
      admission.considerAll();
      return [node.quarantineLeftMs(fleet.clock.now()), node.watch.hasLeftQuarantine];
    };
    expect(leftAt(999, 1_500)).toEqual([1, false]);
    expect(leftAt(1_000, 700)).toEqual([300, false]);
    expect(leftAt(1_001, 1_001)).toEqual([0, true]);
  });

  test("an empty server has no quarantine under trust or after init", async () => {
    const [trusting, strict] = [single({ restartGuard: "trust" }), single()];
    for (const { fleet } of [trusting, strict]) await fleet.readAt(0);
    const replies: string[] = [];
    await strict.admission.admit(strict.node, {
      resetsFloor: true,
      replied: ({ kind }) => replies.push(kind),
    });
    expect(replies).toEqual(["admitted"]);
    expect(strict.node.requests.at(-1)).toMatchObject({ declared: "init", resetsFloor: true });
    for (const { fleet, node } of [trusting, strict])
      expect([node.status, node.quarantineLeftMs(fleet.clock.now())]).toMatchObject([
        { votesFrom: -Infinity },
        0,
      ]);
  });

  test("a strict client applies even a 1 ms quarantine", async () => {
    const { fleet, node } = single({ quarantineTtlMs: 1 });
    await fleet.readAt(0);
    expect(node.status).toMatchObject({ votesFrom: 1 });
  });

  test("a server that refuses the marker stays unadmitted and keeps the reason", async () => {
    const { fleet, node } = single();
    node.onAdmit = () => Promise.resolve(failed("NOPERM"));
    await fleet.readAt(0);
    fleet.read(node);
    expect(node.status).toMatchObject({ kind: "unadmitted", detail: "faulted" });
  });
});

describe("when no marker is written", () => {
  test("writes no marker from a read-only client, or to a node that hasn't replied", async () => {
    const [reading, connecting] = [single({ access: "reader" }), single()];
    await reading.fleet.readAt(0);
    await connecting.admission.admit(connecting.node);
    expect([reading.node.requests, connecting.node.requests]).toEqual([[], []]);
  });

  test("admits no node after close()", async () => {
    const { fleet, admission, node } = single();
    admission.close();
    await fleet.readAt(0);
    expect(node.status.kind).toBe("connecting");
  });

  test.each([1, 1_000])(
    "G3: writes no marker until a quorum of clocks agrees within %d ms",
    async (clockWindowMs) => {
      const { fleet, node } = afterLoss({}, { clockWindowMs });
      await fleet.readAt(0, 0);
      expect([node.requests, fleet.events]).toEqual([[], ["clock read", "clock disagrees"]]);
      await fleet.readAt(0, 1);
      expect(node.status.kind).toBe("admitted");
    },
  );
});

describe("servers that may not vote", () => {
  test("excludes a server that fails the configuration check", async () => {
    const { fleet, node } = single();
    fleet.listener.objection = () => ({ detail: "it may evict" });
    await fleet.readAt(0);
    expect(node.status).toMatchObject({ kind: "excluded", detail: "it may evict" });
  });

  test.each<Partial<ServerInfo>>([
    { role: "slave" },
    { product: "Garnet" },
    { lacks: ["run_id", "master_replid"] },
    { maxMemory: 1, maxMemoryPolicy: "allkeys-lru", hidesEvictedKeys: true },
  ])("throws if a server with %j reaches admission unchecked", (info) => {
    const { fleet, node } = single();
    node.establish();
    expect(() => fleet.read(node, info)).toThrow("unfit server");
  });

  test("if its replication was not passed to the mandate", () => {
    const { fleet, node } = single();
    node.establish();
    node.mandate.noteReading = () => {};
    expect(() => fleet.read(node)).toThrow("replication is unknown");
  });

  test("G2: excludes a second address of the same server", async () => {
    const { fleet, node } = afterLoss();
    Object.assign(node, { facts: fleet.node(1).facts, marker: fleet.node(1).marker });
    await fleet.readAt(0, 1, 0, 1);
    expect(node.status).toMatchObject({ kind: "excluded", detail: "same as n1" });
    expect([fleet.node(1).status.kind, fleet.node(1).calls]).toEqual(["admitted", ["redial"]]);
  });

  test("ignores an admission reply after the connection has dropped", async () => {
    const { fleet, node } = single();
    fleet.read(node);
    node.become({ kind: "unreachable", detail: "" });
    await fleet.clock.advance(0);
    expect(node.status.kind).toBe("unreachable");
  });

  test("G6: doesn't admit a server whose marker predates the last reply of the server it replaced", async () => {
    const { fleet, node } = single({ access: "reader" });
    node.establish();
    await fleet.readAt(0);
    node.facts = serverOf("other:id");
    node.establish();
    await fleet.readAt(10);
    expect(node.status.kind).toBe("unadmitted");
  });

  test("G6: doesn't admit a server whose admission reply has an outdated marker", async () => {
    const { fleet, node } = single();
    node.establish();
    await fleet.readAt(0);
    const { marker } = node;
    node.marker = undefined;
    const swapped = { ...marker, incarnation: "run0:id:1", turnUs: 0 } as Marker;
    node.onAdmit = () => Promise.resolve({ kind: "admitted", nowUs: EPOCH_US + 10_000, marker: swapped });
    await fleet.readAt(10);
    expect([node.status.kind, node.calls]).toEqual(["unadmitted", ["reread"]]);
  });
});

describe("an established marker", () => {
  test.each<[string, number, Partial<Marker>, Partial<SafetyTerms>]>([
    ["is current", 0, {}, {}],
    ["is due for a new TTL generation (N3)", 1, { ttlMs: 5, turnUs: 0 }, {}],
    ["has no replication history", 0, { history: "" }, {}],
    ["has no replication history in a cluster", 1, { history: "" }, { serverMode: "cluster" }],
    [
      "has no replication history in a cluster under trust",
      0,
      { history: "" },
      { serverMode: "cluster", restartGuard: "trust" },
    ],
    ["has a replication history in a cluster", 0, {}, { serverMode: "cluster" }],
  ])(
    "a node whose marker %s votes immediately, and gets %d marker updates",
    async (_, updates, marker, terms) => {
      const { fleet, admission, node } = single(terms);
      node.establish(marker);
      fleet.read(node);
      expect(node.status.kind).toBe("admitted");
      await fleet.clock.advance(0);
      admission.considerAll();
      expect(node.requests).toHaveLength(updates);
    },
  );

  test("G1: while a changed replication id is checked, a node votes only if it voted before", async () => {
    const [voting, fresh] = [single(), single()];
    for (const { node } of [voting, fresh]) node.establish();
    await voting.fleet.readAt(0);
    for (const { fleet, node } of [voting, fresh]) {
      node.facts = serverOf("run0:after-backup");
      fleet.read(node);
    }
    expect([voting, fresh].map(({ node }) => [node.status.kind, node.requests.length])).toEqual([
      ["admitted", 1],
      ["unadmitted", 1],
    ]);
  });

  test("a node stops voting after an eviction", async () => {
    const { fleet, node } = single();
    node.establish();
    await fleet.readAt(0);
    fleet.read(node, { evictedKeys: 1 });
    expect(node.status.kind).toBe("unadmitted");
  });

  test("a node keeps voting if its marker update fails", async () => {
    const { fleet, node } = single();
    node.establish({ ttlMs: 5, turnUs: 0 });
    node.onAdmit = () => Promise.resolve(failed("OOM"));
    await fleet.readAt(0);
    expect(node.status.kind).toBe("admitted");
  });

  test("G3: updates a marker and ends the quarantine only when a quorum of clocks agrees", async () => {
    const { fleet, node } = afterLoss();
    node.establish({ ttlMs: 5, turnUs: 0 });
    await fleet.readAt(0, 0);
    expect([node.requests.length, node.watch.hasLeftQuarantine]).toEqual([0, false]);
    await fleet.readAt(0, 1);
    expect([node.requests.length, node.watch.hasLeftQuarantine]).toEqual([1, true]);
  });
});

describe("G3: the quarantine covers the longest TTL", () => {
  test("the quarantine covers maxTtlMs until a quorum of other markers is read two clock windows after the loss", async () => {
    const { fleet, node } = afterLoss({ ttlMs: 3_000 });
    const silenceAt = async (at: number, ...indexes: number[]) => {
      await fleet.readAt(at, ...indexes);
      return node.status.kind === "admitted" && node.status.quarantineMs;
    };
    expect(await silenceAt(0, 1, 2, 0)).toBe(10_200);
    expect(await silenceAt(199, 1, 2, 0)).toBe(10_200);
    expect(await silenceAt(200, 1, 0, 0)).toBe(10_200);
    expect(await silenceAt(1_201, 2)).toBe(10_200);
    expect(node.marker?.forgotTtlMs).toBeUndefined();
    expect(await silenceAt(1_201, 0)).toBe(3_200);
    expect(node.marker?.forgotTtlMs).toBe(3_000);
  });

  test("other nodes' markers shorten the quarantine only while a quorum of clocks is known", async () => {
    const { fleet, node } = afterLoss({ ttlMs: 3_000 });
    await fleet.readAt(0);
    await fleet.readAt(200, 1, 2);
    await fleet.readAt(1_201, 0);
    expect(node.status).toMatchObject({ quarantineMs: 10_200 });
  });

  test.each([
    [0, 1_200],
    [undefined, 10_200],
  ])(
    "a young node's marker shortens the quarantine only if it records a forgotten TTL (%s)",
    async (forgotTtlMs, quarantineMs) => {
      const { fleet, node } = afterLoss({ sinceUs: EPOCH_US, forgotTtlMs });
      await fleet.readAt(0);
      await fleet.readAt(200, 1, 2, 0);
      expect([node.status, node.marker?.forgotTtlMs]).toMatchObject([{ quarantineMs }, forgotTtlMs]);
    },
  );

  test("the quarantine uses the marker's forgotten TTL without asking other nodes", async () => {
    const { fleet, node } = afterLoss();
    node.establish({ sinceUs: EPOCH_US, forgotTtlMs: 2_000 });
    await fleet.readAt(0, 0);
    expect(node.status).toMatchObject({ quarantineMs: 2_200 });
  });

  test("the quarantine covers a TTL that only this client read before the data loss", async () => {
    const { fleet, node } = single();
    node.establish({ ttlMs: 5_000 });
    await fleet.readAt(0);
    node.marker = undefined;
    await fleet.readAt(10);
    expect(node.status).toMatchObject({ quarantineMs: 5_000 });
  });

  test.each([
    [0, 0],
    [60_000, 3_000],
  ])(
    "a TTL that looks expired on a node whose clock is %d ms ahead counts as %d ms",
    async (skewMs, forgotTtlMs) => {
      const { fleet, node } = afterLoss();
      fleet.node(2).establish({ earlierTtlMs: 3_000, turnUs: EPOCH_US });
      fleet.node(2).skewMs = skewMs;
      fleet.node(2).onAdmit = () => Promise.resolve(failed("keeps its marker"));
      await fleet.readAt(0);
      await fleet.readAt(200, 1, 2, 0);
      expect(node.marker?.forgotTtlMs).toBe(forgotTtlMs);
    },
  );
});

test("G8: a forward jump of the node's clock doesn't age its incarnation", async () => {
  const { fleet, node } = single();
  await fleet.readAt(0);
  node.skewMs = 60_000;
  await fleet.readAt(10);
  expect([node.marker?.sinceUs, node.status]).toMatchObject([EPOCH_US + 60_000_000, { votesFrom: 1_000 }]);
});

test("G1: an unverified new incarnation doesn't inherit the old incarnation's vote", async () => {
  const { fleet, node } = single();
  node.establish();
  await fleet.readAt(0);
  node.establish({ incarnation: "run0:id:new", replicationId: "older" });
  fleet.read(node);
  expect(node.status.kind).toBe("unadmitted");
});

test("a server that may evict votes with allowEviction", () => {
  const { fleet, node } = single({ allowEviction: true });
  node.establish();
  fleet.read(node, { maxMemory: 1, maxMemoryPolicy: "allkeys-lru", hidesEvictedKeys: true });
  expect(node.status.kind).toBe("admitted");
});

test.each<[Partial<SafetyTerms>, number]>([
  [{}, 2],
  [{ restartGuard: "trust" }, 1],
])(
  "G3: with %j, a new marker is written %d times regardless of how often it is read",
  async (terms, writes) => {
    const { fleet, node } = afterLoss({}, terms);
    for (const at of [0, 200, 300, 400]) await fleet.readAt(at);
    expect(node.requests).toHaveLength(writes);
  },
);

test("G3: an old marker without a forgotten TTL counts as evidence for other nodes, but not for its own", async () => {
  const { fleet, node } = afterLoss({ forgotTtlMs: undefined });
  node.establish({ forgotTtlMs: undefined, ttlMs: 9_000 });
  await fleet.readAt(0);
  await fleet.readAt(200, 0, 1, 0);
  expect(node.marker?.forgotTtlMs).toBeUndefined();
  await fleet.readAt(200, 2, 0);
  expect(node.marker?.forgotTtlMs).toBe(0);
});

test("G4: retrying a late admission request doesn't add a declaration", async () => {
  const { fleet, node } = single();
  const { onAdmit } = node;
  node.onAdmit = () => Promise.resolve({ kind: "clock", nowUs: 0 });
  await fleet.readAt(0);
  node.onAdmit = onAdmit;
  await fleet.readAt(0);
  expect(node.requests).toMatchObject([{ declared: undefined }]);
});

test("a closed client sends no init declaration", async () => {
  const { fleet, admission, node } = single();
  node.establish();
  await fleet.readAt(0);
  admission.close();
  await admission.admit(node, { resetsFloor: false });
  expect(node.requests).toEqual([]);
});

test("G1: under trust, a server without a run id may vote alone, but not in a quorum", () => {
  const meet = (size: number) => {
    const fleet = new AdmittingFleet(size, { restartGuard: "trust" });
    fleet.nodes[0].establish();
    fleet.read(fleet.nodes[0], { lacks: ["run_id", "master_replid"] });
    return fleet.nodes[0].status.kind;
  };
  expect(meet(1)).toBe("admitted");
  expect(() => meet(3)).toThrow("unfit server");
});

test.each<[number, Partial<SafetyTerms>, number]>([
  [1, {}, 0],
  [1, { staleAfterMs: 1_000 }, Infinity],
  [1, { serverMode: "cluster" }, 0],
  [2, {}, Infinity],
  [3, {}, 0],
  [4, {}, Infinity],
])(
  "E4: on %i new nodes with %j, extensions count for a validity until %d",
  async (size, terms, extendsFrom) => {
    const fleet = new AdmittingFleet(size, terms);
    await fleet.readAt(0);
    expect(fleet.nodes[0].status).toMatchObject({ kind: "admitted", extendsFrom });
  },
);

describe("the cause of a quarantine", () => {
  test.each<[string, Partial<Marker> | undefined, Partial<ServerInfo>]>([
    ["new", undefined, {}],
    ["failover", undefined, { wasReplica: true }],
    ["data-loss", { incarnation: "earlier", ttlMs: 1, turnUs: 0 }, {}],
    ["data-loss", { incarnation: "earlier", ttlMs: 0, turnUs: 1 }, {}],
  ])("is %s after the marker %j and the reading %j", async (cause, marker, info) => {
    const { fleet, node } = single({ restartGuard: "trust" });
    if (marker !== undefined) node.establish(marker);
    fleet.read(node, info);
    await fleet.clock.advance(0);
    expect(node.status).toMatchObject({ cause });
  });

  test("is a data loss if this client knew an earlier incarnation", async () => {
    const { fleet, node } = single();
    await fleet.readAt(0);
    await fleet.readAt(1);
    expect(node.status).toMatchObject({ cause: "new" });
    node.marker = undefined;
    await fleet.readAt(2);
    await fleet.readAt(3);
    expect(node.status).toMatchObject({ cause: "data-loss" });
  });
});

describe("P4, P5: a primary behind Sentinel", () => {
  function named(reply: Confirmation, terms: Partial<SafetyTerms> = {}) {
    const sentinels = { reply, meanwhile: () => {} };
    const confirm = () => {
      sentinels.meanwhile();
      return Promise.resolve(sentinels.reply);
    };
    const fleet = new AdmittingFleet(1, terms, { authority: { kind: "sentinel", confirm } });
    const {
      admission,
      nodes: [node],
    } = fleet;
    let record: MandateRecord | undefined;
    node.onMandate = (request) => {
      const reply = recordMandate(record, request, EPOCH_US + fleet.clock.now() * 1_000);
      if (!("detail" in reply)) record = reply;
      return Promise.resolve(reply);
    };
    return { fleet, admission, node, sentinels };
  }

  test("the first primary votes at once with an old marker", async () => {
    const { fleet, node } = named({ epoch: 0 });
    node.establish();
    await fleet.readAt(0);
    expect([node.status.kind, node.quarantineLeftMs(fleet.clock.now())]).toEqual(["admitted", 0]);
  });

  test("a new primary waits 2 s longer from its first mandate, however old its marker is", async () => {
    const { fleet, node } = named({ epoch: 1 });
    node.establish();
    await fleet.readAt(0);
    expect(node.quarantineLeftMs(fleet.clock.now())).toBe(3_000);
    expect(node.status).toMatchObject({ extendsFrom: 2_000 }); // E4
  });

  test("G3: the record gets a τ only if q clocks still confirm it after the mandate", async () => {
    const tauAfter = async (questionMs: number) => {
      const { fleet, node, sentinels } = named({ epoch: 1 }, { clockWindowMs: 100 });
      sentinels.meanwhile = () => fleet.clock.skip(questionMs);
      const { onMandate } = node;
      let tauUs = NaN;
      node.onMandate = (request) => (({ tauUs } = request), onMandate(request));
      await fleet.readAt(0);
      return [tauUs, node.status.kind];
    };
    expect(await tauAfter(1_000)).toEqual([EPOCH_US + 1_000_000, "admitted"]);
    expect(await tauAfter(1_001)).toEqual([0, "unadmitted"]);
  });

  test("it isn't admitted without a mandate", async () => {
    const { fleet, node } = named({ fault: "no majority" });
    node.establish();
    await fleet.readAt(0);
    expect(node.status).toMatchObject({ kind: "unadmitted", detail: "no mandate: no majority" });
  });

  test("it isn't admitted if its connection drops during the question", async () => {
    const { fleet, node, sentinels } = named({ epoch: 0 });
    sentinels.meanwhile = () => node.become({ kind: "unreachable", detail: "" });
    await fleet.readAt(0);
    expect(node.status.kind).toBe("unreachable");
  });

  test("at another epoch it stops voting and restarts its quarantine, despite an earlier declaration", async () => {
    const { fleet, admission, node, sentinels } = named({ epoch: 0 });
    node.establish({ declared: "init" });
    await fleet.readAt(0);
    await fleet.readAt(10);
    expect(node.watch.hasLeftQuarantine).toBe(true);
    sentinels.reply = { epoch: 2 };
    await node.mandate.renew("run0");
    const meanwhile: string[] = [];
    sentinels.meanwhile = () => void meanwhile.push(node.status.kind);
    await admission.admit(node);
    expect([meanwhile, node.quarantineLeftMs(fleet.clock.now())]).toEqual([["unadmitted"], 3_000]);
  });

  test("a restarted quarantine covers a TTL that was noted after the first had ended", async () => {
    const { fleet, node, sentinels } = named({ epoch: 0 });
    node.establish();
    await fleet.readAt(0);
    await fleet.readAt(10);
    node.establish({ forgotTtlMs: 5_000 });
    sentinels.reply = { epoch: 2 };
    await node.mandate.renew("run0");
    await fleet.readAt(20);
    expect(node.quarantineLeftMs(fleet.clock.now())).toBe(7_000);
  });

  test("G4: a declaration ends the quarantine of a new primary", async () => {
    const { fleet, node } = named({ epoch: 1 });
    node.establish({ declared: "init" });
    await fleet.readAt(0);
    expect(node.status).toMatchObject({ kind: "admitted", votesFrom: -Infinity });
  });
});

describe("D1: in a cluster", () => {
  function slot(terms: Partial<SafetyTerms> = {}) {
    const cluster = { reply: { fault: "b has not replied" } as Confirmation, meanwhile: () => {} };
    const ask = () => Promise.resolve().then(() => (cluster.meanwhile(), cluster.reply));
    const fleet = new AdmittingFleet(1, terms, {
      authority: { kind: "cluster", confirm: ask, confirmAdmission: ask },
    });
    return { cluster, fleet, node: fleet.nodes[0] };
  }

  test("a marker is written only once the masters confirm the server", async () => {
    const { cluster, fleet, node } = slot();
    await fleet.readAt(0);
    expect([node.requests, node.status]).toMatchObject([
      [],
      { kind: "unadmitted", detail: "no mandate: b has not replied" },
    ]);
    cluster.reply = { epoch: 0 };
    await fleet.readAt(1);
    expect(node.status.kind).toBe("admitted");
  });

  test("a refusal says nothing about a server that has taken the slot meanwhile", async () => {
    const { cluster, fleet, node } = slot();
    cluster.meanwhile = () =>
      node.become({ kind: "unadmitted", server: { ...node.server!, runId: "next" }, detail: "new" });
    await fleet.readAt(0);
    expect(node.status).toMatchObject({ detail: "new" });
  });

  test("a marker that names the server is renewed without a confirmation", async () => {
    const { cluster, fleet, node } = slot();
    cluster.reply = { epoch: 0 };
    await fleet.readAt(0);
    cluster.reply = { fault: "b is down" };
    await fleet.admission.admit(node);
    expect(node.requests).toHaveLength(2);
  });

  test("init and a client without a guard need no confirmation", async () => {
    const [strict, trusting] = [slot(), slot({ restartGuard: "trust" })];
    for (const { fleet } of [strict, trusting]) await fleet.readAt(0);
    await strict.fleet.admission.admit(strict.node, { resetsFloor: false });
    expect([strict.node.status.kind, trusting.node.status.kind]).toEqual(["admitted", "admitted"]);
  });
});

test("G3: replies that were read late admit a new incarnation, but end no generation of ttls", async () => {
  const { fleet } = afterLoss({ ttlMs: 1_000, turnUs: 0 });
  const admissions = () => fleet.nodes.map(({ requests }) => requests.length);
  fleet.clock.skip(300);
  for (const node of fleet.nodes) {
    fleet.nodeTime.noteTrip(node.index, 0);
    fleet.read(node, { askedAt: 0, nodeUs: EPOCH_US });
  }
  await fleet.clock.advance(0);
  expect(admissions()).toEqual([1, 0, 0]);
  await fleet.readAt(300);
  expect(admissions().slice(1)).not.toContain(0);
});
