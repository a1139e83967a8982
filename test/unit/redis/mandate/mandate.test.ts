/** Which servers need a mandate, which votes it covers (P1), and the quarantine of a new primary (P4, P5). */
import { describe, expect, test } from "vitest";

import { VirtualClock } from "../../../../lab/sim/virtual-clock.ts";
import type { SafetyTerms } from "../../../../src/node/configuration.ts";
import { Mandate, type WriteRecord } from "../../../../src/redis/mandate/mandate.ts";
import type { ServerInfo } from "../../../../src/fleet/guard/node-status.ts";
import type { Marker } from "../../../../src/node/lock-node.ts";
import { type MandateRecord, recordMandate } from "../../../../src/redis/mandate/record.ts";
import type { Authority, Confirmation } from "../../../../src/redis/mandate/authority.ts";
import { infoOf, safetyOf } from "../../support/guarded-nodes.ts";
import { markerOf } from "../../support/markers.ts";

type MandateTerms = Partial<SafetyTerms>;

const SINCE_US = 5_000_000;
const MARKER = markerOf("run:id", SINCE_US);
const DECLARED = { ...MARKER, declared: "init" } as const;

/** A strict client. The test sets the authority's `reply`, and what happens `meanwhile`. */
function setUp(kind: Authority["kind"], terms: MandateTerms = {}) {
  const clock = new VirtualClock(0);
  const question = { reply: { epoch: 0 } as Confirmation, meanwhile: (): unknown => undefined };
  const confirm = () => {
    question.meanwhile();
    return Promise.resolve(question.reply);
  };
  const connection = {
    session: 1,
    authority: { kind, confirm, reachedAgoMs: (): number => 0 },
    call: (): Promise<unknown> => Promise.resolve([null]),
  };
  const confirmed: number[] = [];
  const mandate = new Mandate(connection, safetyOf(terms), clock, (askedAt) => confirmed.push(askedAt));
  const needsAfter = (...readings: Partial<ServerInfo>[]) => {
    for (const reading of readings) mandate.noteReading(infoOf(reading));
    return mandate.isNeeded(infoOf(readings.at(-1)), {
      ...DECLARED,
      replicationId: infoOf(readings.at(-1)).replicationId,
    });
  };
  const record = (more: Partial<MandateRecord> = {}) =>
    mandate.record(
      infoOf(),
      MARKER,
      ({ incarnation, epoch }) =>
        Promise.resolve({ incarnation, epoch, sinceUs: SINCE_US, isFirst: true, ...more }),
      () => 0,
    );
  return { clock, question, connection, confirmed, mandate, needsAfter, record };
}

describe("P1: which servers need a mandate", () => {
  test("every server behind Sentinel does", () => {
    expect(setUp("sentinel").needsAfter({})).toBe(true);
  });

  test.each<MandateTerms>([{ restartGuard: "trust" }, { access: "reader" }])("none does with %j", (terms) => {
    const { mandate, needsAfter } = setUp("sentinel", terms);
    expect([needsAfter({ replicas: 1 }), mandate.lacksRecord(MARKER)]).toEqual([false, false]);
  });

  test("every hash slot does, without a record", () => {
    const { mandate, needsAfter } = setUp("cluster");
    expect(needsAfter({})).toBe(true);
    expect([needsAfter({ wasReplica: true }), mandate.lacksRecord(MARKER)]).toEqual([true, false]);
  });

  test("every server behind an address does, with a record, if the user gave addressMoveMs", () => {
    const { mandate, needsAfter } = setUp("address", { isAddressMovable: true });
    expect([needsAfter({}), mandate.lacksRecord(MARKER), mandate.hasPredecessor]).toEqual([
      true,
      true,
      false,
    ]);
  });

  test("so does a service that wouldn't show its promotion", () => {
    const { mandate, needsAfter } = setUp("address");
    expect([needsAfter({ hidesPromotion: true }), mandate.lacksRecord(MARKER)]).toEqual([true, true]);
  });

  test("a restarted server does until its address has led to it a minute after its quarantine", async () => {
    const { mandate } = setUp("address");
    const needsAt = async (ageMs: number) => {
      const server = infoOf({ nodeUs: SINCE_US + ageMs * 1_000 });
      mandate.noteReading(server);
      const before = mandate.isNeeded(server, MARKER);
      await mandate.renew("run");
      return [before, mandate.isNeeded(server, MARKER)];
    };
    expect([await needsAt(0), await needsAt(60_999), await needsAt(61_000)]).toEqual([
      [true, true],
      [true, true],
      [true, false],
    ]);
  });

  test.each<[Marker, number, boolean]>([
    [MARKER, 1, true],
    [DECLARED, 60_000, false],
    [DECLARED, 60_001, true],
  ])("a locker that finds the marker %j on a session dialled %i ms ago: %s", async (marker, ms, isNeeded) => {
    const [{ connection, mandate }, server] = [setUp("address"), infoOf({ nodeUs: SINCE_US + 61_000_000 })];
    connection.authority.reachedAgoMs = () => ms;
    mandate.noteReading(server);
    expect(mandate.isNeeded(server, marker)).toBe(isNeeded);
    await mandate.renew("run");
    expect(mandate.isNeeded(server, marker)).toBe(false);
  });

  test("a server that was old at the first connection doesn't", () => {
    const [{ mandate }, server] = [setUp("address"), infoOf({ nodeUs: SINCE_US + 61_000_000 })];
    mandate.noteReading(server);
    expect(mandate.isNeeded(server, MARKER)).toBe(false);
  });

  test.each<[Partial<ServerInfo>, number]>([
    [{ hasBacklog: true }, 2_000],
    [{ replicas: 1 }, 0],
    [{ wasReplica: true }, 0],
  ])("G6: a server with %j counts as in use for %i ms after a question", async (reading, ms) => {
    const { mandate, needsAfter, confirmed } = setUp("address");
    needsAfter(reading);
    await mandate.renew("run");
    expect(confirmed).toEqual([ms]);
  });

  test.each<[string, boolean, Partial<ServerInfo>[]]>([
    ["has not been read", false, []],
    ["has never had a replica", false, [{}, {}]],
    ["has a replica", true, [{ replicas: 1 }]],
    ["had a replica", true, [{ replicas: 1 }, {}]],
    ["had a backlog", true, [{ hasBacklog: true }, {}]],
    ["has changed its replication id", true, [{}, { replicationId: "new" }]],
    ["was promoted", true, [{ wasReplica: true }, {}]],
    ["follows a server with replicas", true, [{ replicas: 1 }, { runId: "next" }]],
    ["follows a server without replicas", false, [{}, { runId: "next", replicationId: "new" }]],
    ["follows a server with only a backlog", false, [{ hasBacklog: true }, { runId: "next" }]],
  ])("a server behind an address that %s: %s", (_, isNeeded, readings) => {
    expect(setUp("address").needsAfter(...readings)).toBe(isNeeded);
  });

  test("a server does once a marker shows another replication id than INFO", () => {
    const { mandate } = setUp("address");
    const server = infoOf({ marker: MARKER });
    expect(mandate.isNeeded(server, DECLARED)).toBe(false);
    expect(mandate.isNeeded(server, { ...DECLARED, replicationId: "new" })).toBe(true);
  });

  test("a freed backlog counts until the next mandate", async () => {
    const { mandate, needsAfter } = setUp("address");
    needsAfter({ hasBacklog: true }, {});
    await mandate.renew("run");
    expect(needsAfter()).toBe(false);
  });

  test.each([true, false])(
    "a backlog still counts if it appears or is freed during the question (present before: %s)",
    async (hasBacklog) => {
      const { question, mandate, needsAfter } = setUp("address");
      needsAfter({ hasBacklog });
      question.meanwhile = () => needsAfter({ hasBacklog: !hasBacklog });
      await mandate.renew("run");
      expect(needsAfter()).toBe(true);
    },
  );

  test("only the process of the last reading counts as read", () => {
    const { mandate, needsAfter } = setUp("address");
    needsAfter({}, { runId: "next" });
    expect([mandate.hasRead("run"), mandate.hasRead("next")]).toEqual([false, true]);
  });
});

describe("P1: which votes a mandate covers", () => {
  test.each<[MandateTerms, number]>([
    [{}, 2_000],
    [{ driftFactor: 0.01 }, 1_980],
  ])("with %j, it lasts %d ms from before the question", async (terms, ms) => {
    const { clock, question, confirmed, mandate } = setUp("sentinel", terms);
    question.meanwhile = () => clock.skip(500);
    expect([await mandate.renew("run"), confirmed]).toEqual([true, [0]]);
    expect([mandate.covers("run", 1, ms), mandate.covers("run", 1, ms + 1)]).toEqual([true, false]);
  });

  test("it counts from an earlier question that the reply rests on", async () => {
    const { question, confirmed, mandate } = setUp("cluster");
    question.reply = { epoch: 0, askedAt: -500 };
    expect([await mandate.renew("run"), confirmed]).toEqual([true, [-500]]);
    expect([mandate.covers("run", 1, 1_500), mandate.covers("run", 1, 1_501)]).toEqual([true, false]);
  });

  test("it covers no other process and no other session", async () => {
    const { mandate } = setUp("sentinel");
    await mandate.renew("run");
    expect([mandate.covers("other", 1, 0), mandate.covers("run", 2, 0)]).toEqual([false, false]);
  });

  test("a confirmation that arrives after the session has ended gives none", async () => {
    const { question, connection, confirmed, mandate } = setUp("sentinel");
    question.meanwhile = () => connection.session++;
    expect([await mandate.renew("run"), mandate.covers("run", 1, 0), confirmed]).toEqual([false, false, []]);
  });

  test("a fault gives none, and is kept until the next confirmation", async () => {
    const { question, mandate } = setUp("sentinel");
    question.reply = { fault: "no majority" };
    expect(await mandate.renew("run")).toBe(false);
    expect([mandate.covers("run", 1, 0), mandate.fault]).toEqual([false, "no majority"]);
    question.reply = { epoch: 0 };
    await mandate.renew("run");
    expect([mandate.covers("run", 1, 0), mandate.fault]).toEqual([true, undefined]);
  });
});

describe("P6: a refused probe", () => {
  /** Each probe is refused by this server, which has no replica now. */
  function refusing(kind: Authority["kind"]) {
    const parts = setUp(kind);
    let refusals = 0;
    parts.question.reply = { fault: "full", refusal: "connection" };
    parts.question.meanwhile = () => refusals++;
    const counts = "sync_full:0\nsync_partial_ok:0\nconnected_slaves:0\nmaster_repl_offset:0";
    parts.connection.call = () => Promise.resolve(`rejected_connections:${refusals}\n${counts}`);
    const isConfirmedAfter = async (marker: Marker, ...readings: Partial<ServerInfo>[]) => {
      parts.needsAfter(...readings);
      const [isConfirmed] = await Promise.all([
        parts.mandate.renew("run", marker),
        parts.clock.advance(2_000),
      ]);
      return isConfirmed;
    };
    return isConfirmedAfter;
  }

  test.each<[Authority["kind"], Marker["declared"], boolean]>([
    ["address", "init", true],
    ["address", undefined, false],
    ["sentinel", "init", false],
  ])("by %s confirms a new server that was declared by %s: %s", async (kind, declared, isConfirmed) => {
    expect(await refusing(kind)({ ...MARKER, declared }, {})).toBe(isConfirmed);
  });
});

describe("P5: the record of the first mandate", () => {
  test("behind Sentinel, each incarnation needs its own", async () => {
    const { mandate, record } = setUp("sentinel");
    expect([mandate.lacksRecord(MARKER), await record()]).toEqual([true, undefined]);
    expect(mandate.lacksRecord(MARKER)).toBe(false);
    expect(mandate.lacksRecord({ ...MARKER, incarnation: "other" })).toBe(true);
  });

  test("behind an address, only a new primary needs one", () => {
    const { mandate, needsAfter } = setUp("address");
    needsAfter({ replicas: 1 });
    expect(mandate.lacksRecord(MARKER)).toBe(false);
    needsAfter({ runId: "next" });
    expect(mandate.lacksRecord(MARKER)).toBe(true);
  });

  test("a mandate at another epoch covers no vote until it is recorded", async () => {
    const { question, mandate, record } = setUp("sentinel");
    await record();
    question.reply = { epoch: 2 };
    await mandate.renew("run");
    expect([mandate.covers("run", 1, 0), mandate.lacksRecord(MARKER)]).toEqual([false, true]);
    await record();
    expect([mandate.covers("run", 1, 0), mandate.lacksRecord(MARKER)]).toEqual([true, false]);
  });

  test("nor does it cover a vote from before that record, which skipped the new quarantine", async () => {
    const { clock, question, mandate, record } = setUp("sentinel");
    clock.skip(10);
    await record();
    await record();
    expect(mandate.covers("run", 1, 0)).toBe(true);
    question.reply = { epoch: 2 };
    await record();
    expect([9, 10].map((repliedAt) => mandate.covers("run", 1, repliedAt))).toEqual([false, true]);
  });

  test("it needs a new mandate, even while an earlier one is valid", async () => {
    const { question, mandate, record } = setUp("sentinel");
    await mandate.renew("run");
    question.reply = { fault: "no majority" };
    expect([await record(), mandate.lacksRecord(MARKER)]).toEqual(["no majority", true]);
  });

  test("a long-used promoted server's quarantine counts from its first mandate", async () => {
    const { connection, mandate } = setUp("address");
    connection.call = () => Promise.resolve([null]);
    const marker = { ...MARKER, options: "restartGuard=strict ", ttlMs: 1 };
    const server = infoOf({ nodeUs: SINCE_US + 60_000_000, wasReplica: true });
    mandate.noteReading(server);
    const write: WriteRecord = (request) => Promise.resolve(recordMandate(undefined, request, server.nodeUs));
    await mandate.record(server, marker, write, () => server.nodeUs);
    expect(mandate.extraQuarantineMs(marker)).toBeGreaterThan(60_000);
  });

  test("it doesn't count if the script fails", async () => {
    const { mandate } = setUp("sentinel");
    const fault = await mandate.record(
      infoOf(),
      MARKER,
      () => Promise.resolve({ detail: "READONLY" }),
      () => 0,
    );
    expect([fault, mandate.lacksRecord(MARKER)]).toEqual(["READONLY", true]);
  });

  test("it doesn't count if the session ends during the question", async () => {
    const { question, connection, mandate, record } = setUp("sentinel");
    question.meanwhile = () => connection.session++;
    expect([await record(), mandate.lacksRecord(MARKER)]).toEqual(["the connection ended", true]);
  });

  test("it doesn't count if the session ends during the script", async () => {
    const { connection, mandate } = setUp("sentinel");
    const fault = await mandate.record(
      infoOf(),
      MARKER,
      ({ incarnation, epoch }) => {
        connection.session++;
        return Promise.resolve({ incarnation, epoch, sinceUs: SINCE_US, isFirst: true });
      },
      () => 0,
    );
    expect([fault, mandate.lacksRecord(MARKER)]).toEqual(["the connection ended", true]);
  });
});

describe("P4: the extra quarantine of a new primary", () => {
  test("in a cluster, it is 2 s for every incarnation that a guard waits for", () => {
    const extraMs = (terms: MandateTerms, marker: Marker) =>
      setUp("cluster", terms).mandate.extraQuarantineMs(marker);
    expect([extraMs({}, MARKER), extraMs({}, DECLARED), extraMs({ restartGuard: "trust" }, MARKER)]).toEqual([
      2_000, 0, 0,
    ]);
  });

  test.each([
    ["address", 2_300],
    ["sentinel", 0],
  ] as const)("by %s with addressMoveMs, a server that shows no promotion has %d ms", async (kind, ms) => {
    const { mandate, record } = setUp(kind, { addressMoveMs: 300, isAddressMovable: true });
    await record();
    expect(mandate.extraQuarantineMs(MARKER)).toBe(ms);
  });

  test.each([0, 1])("a record at epoch %d shows as many earlier primaries", async (epoch) => {
    const { mandate, record } = setUp("sentinel");
    await record({ epoch });
    expect(mandate.hasPredecessor).toBe(epoch === 1);
  });

  test.each([
    ["sentinel", 0, false, 0],
    ["sentinel", 1, false, 2_000],
    ["sentinel", 0, true, 2_000],
    ["address", 0, false, 0],
    ["address", 0, true, 2_300],
  ] as const)("by %s, at epoch %d, promoted: %s, it is %d ms", async (kind, epoch, wasReplica, ms) => {
    const { mandate, needsAfter, record } = setUp(kind, { addressMoveMs: 300 });
    needsAfter({ wasReplica });
    await record({ epoch });
    expect(mandate.extraQuarantineMs(MARKER)).toBe(ms);
    expect(mandate.extraQuarantineMs({ ...MARKER, incarnation: "other" })).toBe(0);
  });

  test.each([
    [-5_000, 2_000],
    [1, 2_001],
    [3_000_000, 5_000],
  ])("if the first mandate came %d µs after the marker, it is %d ms", async (afterUs, ms) => {
    const { mandate, record } = setUp("sentinel");
    await record({ epoch: 1, sinceUs: SINCE_US + afterUs });
    expect(mandate.extraQuarantineMs(MARKER)).toBe(ms);
  });

  test.each<[Marker["declared"], number]>([
    ["init", 0],
    [undefined, 2_001],
  ])("G4: declared by %s, it is %d ms", async (declared, ms) => {
    const { mandate, record } = setUp("sentinel");
    await record({ epoch: 1, sinceUs: SINCE_US + 1 });
    expect(mandate.extraQuarantineMs({ ...MARKER, declared })).toBe(ms);
  });

  test.each([
    [0, 0],
    [1, 2_001],
  ])("if the record restarted %d µs after a declaration, it is %d ms", async (afterUs, ms) => {
    const { mandate, record } = setUp("sentinel");
    await record({ epoch: 2, sinceUs: SINCE_US + afterUs, isFirst: false });
    expect(mandate.extraQuarantineMs({ ...MARKER, declared: "init" })).toBe(ms);
  });
});

test("E6: a server counts as named again from its record's time, unless that is its first", async () => {
  const { mandate, record } = setUp("sentinel");
  await record();
  expect(mandate.namedAgainUs(MARKER)).toBe(0);
  await record({ epoch: 2, isFirst: false });
  expect(mandate.namedAgainUs(MARKER)).toBe(SINCE_US);
});
