/**
 * Runs the scripts on a real server and on a simulated one, with the same random requests, and compares their replies to the microsecond.
 * The simulated one gets the requests of a batch one by one. The real server's
 * clock is frozen between requests, so expiries are exact. Some requests run at maxmemory, or with too few replicas.
 */

import * as fc from "fast-check";
import { Redis } from "ioredis";
import { afterAll, beforeAll, describe, expect, test } from "vitest";

import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { clockShimUnavailable } from "../../lab/chaos/servers/node-clock.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { MARKER_KEY, noticeChannel, OWN_KEYS, WAITING_KEY } from "../../src/node/key-names.ts";
import type { Marker, Request, Vote } from "../../src/node/lock-node.ts";
import { knownNode, markerText, parseMarker } from "../../src/node/marker-text.ts";
import { OTHER_TYPE } from "../../src/node/format/lock-record.ts";
import type { AdmitRequest, ServerFacts } from "../../src/node/format/admission.ts";
import { isReservation, scoreOf } from "../../src/node/format/claims.ts";
import { OPEN_TIME, OPEN_TIME_SCORE } from "../../src/node/format/queue.ts";
import { LuaNode } from "../unit/support/lua-node.ts";
import type { WriteRefusal } from "../../lab/sim/redis/commands.ts";
import type { ScriptTerms } from "../../src/node/format/terms.ts";
import { decodeAdmission, decodeSnapshot, decodeVotes } from "../../src/node/wire/replies.ts";
import {
  admissionWire,
  admitCall,
  callHead,
  encodeRequest,
  inspectCall,
  LONE_RELEASE,
  loneReleaseCall,
  releaseKeysOf,
  voteCall,
} from "../../src/node/wire/script-codec.ts";
import { ADMIT_SCRIPT, FORGET_SCRIPT, INSPECT_SCRIPT, VOTE_SCRIPT } from "../../src/node/scripts.ts";
import { forgetCall } from "../../src/node/wire/upkeep-codec.ts";
import type { Wire } from "../../src/node/wire/wire.ts";
import { extent, isWhole } from "../harness/extent.ts";
import { SEED } from "../harness/seed.ts";
import { admissionOf, serverOf } from "../unit/support/admission.ts";
import { notRun } from "../harness/system.ts";

const START_US = 1_800_000_000_000_000;
const WINDOW_MS = 100;

const why = clockShimUnavailable();

describe.skipIf(why)(`the Lua scripts on a real server${notRun(why)}`, () => {
  let cluster: Cluster;
  let redis: Redis;
  let listener: Redis;
  /** The server's INFO, read again after every change. */
  const server: { -readonly [fact in keyof ServerFacts]: ServerFacts[fact] } = serverOf(":");
  const notices: Record<"redis" | "model", string[]> = { redis: [], model: [] };
  let info = "";
  class Simulated extends LuaNode {
    override info(): string {
      return info;
    }
  }
  let endHeard = () => {};
  /** Redis before 6.0.17 and 6.2.7 lets scripts write without enough replicas. */
  let checksReplicas = true;

  beforeAll(async () => {
    cluster = await startCluster(1, { clockShim: true });
    clock()?.freeze();
    redis = new Redis(cluster.nodes[0]?.port ?? 0, "127.0.0.1", { protocol: 2 });
    await redis.config("SET", ...LIMITS.everything.on);
    checksReplicas = await redis.eval("redis.call('SET', KEYS[1], 1)", 1, "a").then(
      () => false,
      () => true,
    );
    await redis.config("SET", ...LIMITS.everything.off);
    await look();
    listener = redis.duplicate();
    listener.on("message", (channel: string, message: string) => {
      if (channel === LISTENING) endHeard();
      else notices.redis.push(`${waiterOf.get(channel)} ${message}`);
    });
    await listener.subscribe(LISTENING, ...waiterOf.keys());
  });
  afterAll(async () => {
    redis.disconnect();
    listener.disconnect();
    await cluster.stop();
  });

  const run = (script: string, call: Wire) =>
    redis.call("EVAL", `${ONLY_DECLARED_KEYS}${STRICT_MATH}${script}`, ...argumentsOf(call));
  /** The marker that the client read last: other clients may have changed it since. */
  let known: Marker | undefined;
  const vote = (requests: readonly Request[], terms: ScriptTerms) => {
    const encoded = requests.map((request) => encodeRequest(request, USUAL_TTL_MS));
    const node =
      known?.incarnation === terms.incarnation
        ? knownNode(known, { ...terms, usualTtlMs: USUAL_TTL_MS })
        : { marker: terms.incarnation, floor: 0, votesFromUs: 0 };
    return run(VOTE_SCRIPT, voteCall(encoded, callHead(node, terms, USUAL_TTL_MS), tauOf(requests)));
  };
  const clock = () => cluster.nodes[0]?.clock;
  const incarnationOf = ({ runId, replicationId }: ServerFacts) => `${runId}:${replicationId}`;

  async function look(): Promise<void> {
    await redis.info("server"); // After a reset, the statistics must count one INFO again.
    info = await redis.info("all");
    const fact = (name: string) => new RegExp(`^${name}:(\\w+)`, "m").exec(info)?.[1] ?? "";
    server.runId = fact("run_id");
    server.replicationId = fact("master_replid");
  }

  /** On Redis 6.2, CONFIG SET also changes the history. */
  async function limit(setting: Limit): Promise<void> {
    await redis.config("SET", ...setting);
    await look();
  }

  /** Changes the server's replication id or its statistics. */
  async function disturb(disturbance: Disturbance): Promise<void> {
    if (disturbance === "backup") await redis.debug("CHANGE-REPL-ID");
    if (disturbance === "statistics reset") await redis.config("RESETSTAT");
    if (disturbance === "promotion") {
      await redis.replicaof("127.0.0.1", 1);
      await redis.replicaof("NO", "ONE");
    }
    await look();
  }

  test("a real and a simulated server give the same replies to random requests", async () => {
    const seen = new Map<string, number>();
    const replies = EVERY_REPLY.filter((kind) => checksReplicas || !kind.startsWith("everything refused"));
    const isReached = () => replies.every((kind) => seen.has(kind));
    const property = (seed: number) =>
      fc.property(
        fc
          .tuple(opening(), fc.array(step(), { minLength: 5, maxLength: 40 }))
          .map(([first, rest]) => [...first, ...rest]),
        fc.constantFrom(0, WINDOW_MS),
        fc.constantFrom(undefined, RELIC),
        async (steps, windowMs, relic) => {
          await redis.flushall();
          known = undefined;
          const state = new Simulated(server, relic, (waiter, key) => {
            const isHeard = PRESENT.includes(waiter);
            if (isHeard && key !== undefined) notices.model.push(`${waiter} ${key}`);
            return isHeard;
          });
          if (relic !== undefined) await leave(relic);
          let nowUs = START_US;
          let incarnation = incarnationOf(server);
          for (const { waitUs, action } of steps) {
            nowUs += waitUs;
            clock()?.setMicros(BigInt(nowUs));
            if (action.kind === "disturbance") {
              await disturb(action.what);
              continue;
            }
            if (action.kind === "stranger") {
              if (action.value !== OTHER_TYPE)
                await redis.set(action.key, action.value, "PX", action.ttlMs, "NX");
              else if ((await redis.exists(action.key)) === 0)
                await redis.multi().hset(action.key, "thread", 1).pexpire(action.key, action.ttlMs).exec();
              state.setIfAbsent(action.key, action.value, action.ttlMs, nowUs);
              continue;
            }
            const terms = {
              ...TERMS,
              clockWindowMs: windowMs,
              ...(action.kind === "vote" && action.traces),
              quarantineMs: action.quarantineMs,
              incarnation: action.isStranger ? `${"0".repeat(40)}:${"1".repeat(40)}` : incarnation,
            };
            // An admission names the server's ids; a vote names the admitted incarnation.
            if (action.kind === "admit" && !action.isStranger) terms.incarnation = incarnationOf(server);
            const answers = await both(state, action, terms, nowUs);
            expect(answers.redis, `seed ${seed}`).toEqual(answers.model);
            for (const kind of answers.kinds) seen.set(kind, (seen.get(kind) ?? 0) + 1);
            incarnation = state.marker?.incarnation ?? incarnation;
          }
        },
      );
    // The full run continues until every kind of reply was seen. `npm test` is too short for the rare ones.
    for (let round = 0; round < ROUNDS_MIN || (isWhole && round < ROUNDS_MAX && !isReached()); round++) {
      const seed = SEED + round;
      await fc.assert(property(seed), { numRuns: extent(100, 300), seed });
    }
    const reached = [...seen.keys()].filter((kind) => !RARE_REPLIES.includes(kind)).sort();
    if (isWhole) expect(reached).toEqual(replies);
    else expect(reached.length).toBeGreaterThan(0.6 * replies.length);
  });

  async function both(
    state: LuaNode,
    action: Exclude<Action, { kind: "disturbance" | "stranger" }>,
    terms: ScriptTerms,
    nowUs: number,
  ): Promise<{ redis: unknown; model: unknown; kinds: string[] }> {
    if (action.kind === "admit") {
      const before = state.marker;
      const { forgot } = action;
      const request: AdmitRequest = {
        ...action,
        onlyFor: action.onlyFor === "this" ? before?.incarnation : action.onlyFor,
        forgot: forgot && {
          of: (forgot.isOfThis ? before?.incarnation : undefined) ?? "another",
          ttlMs: forgot.ttlMs,
        },
        incarnation: terms.incarnation,
        tauUs: nowUs + action.tauOffsetUs,
        notBeforeUs: action.notBeforeUs === 0 ? 0 : nowUs - action.notBeforeUs,
        youngSinceUs: action.youngSinceUs === 0 ? 0 : nowUs - action.youngSinceUs,
      };
      const answer = decodeAdmission(
        await run(ADMIT_SCRIPT, admitCall(MARKER_KEY, admissionWire(request, terms))),
      );
      // This client does not see the marker that another one wrote.
      if (answer?.kind === "admitted" && !action.isOfAnother) known = answer.marker;
      const model = state.admit(request, terms, nowUs);
      const isNew = model.kind === "admitted" && before?.sinceUs !== model.marker.sinceUs;
      return { redis: answer, model, kinds: [`admit ${model.kind}`, ...(isNew ? ["admit new"] : [])] };
    }
    if (action.kind === "inspect") {
      const keys = ["a", "b"];
      return {
        redis: decodeSnapshot(await run(INSPECT_SCRIPT, inspectCall(keys))),
        model: state.inspect(keys, nowUs),
        kinds: [],
      };
    }
    if (action.kind === "forget") {
      const request = { keys: action.keys, floor: nowUs + action.floorUs, isShort: action.isShort };
      const model = state.forget(request, nowUs);
      return {
        redis: await run(FORGET_SCRIPT, forgetCall(request)),
        model,
        kinds: [`forget ${model !== 0 ? "some" : "nothing"}`],
      };
    }
    const refuses = action.refuses === "everything" && !checksReplicas ? undefined : action.refuses;
    // Redis rejects only a script's first write, which the model cannot follow across a batch.
    const made = action.requests.slice(0, refuses === undefined ? undefined : 1).map((make) => make(nowUs));
    const requests = made.map((each) => ("tauUs" in each ? { ...each, tauUs: tauOf(made) } : each));
    if (refuses !== undefined) await limit(LIMITS[refuses].on);
    const answers = (await loneRelease(requests, nowUs)) ?? (await votesOn(requests, terms));
    if (refuses !== undefined) await limit(LIMITS[refuses].off);
    state.refuses = refuses;
    const model = requests.map((request) => withoutDetail(state.apply(request, terms, nowUs)));
    state.refuses = undefined;
    const kinds = model.flatMap((each, index) => {
      // Refusals do not depend on whether the node can write.
      if (refuses !== undefined && each.kind === "refused") return [];
      const request = requests[index];
      const isPlain = request && /^(a[24]|e1|r2|l1|s.)$/.test(encodeRequest(request, USUAL_TTL_MS).opcodes);
      const form = isPlain !== true ? "" : requests.length === 1 ? "lone " : "short ";
      const isShared = request !== undefined && "shared" in request && request.shared !== undefined;
      const op = `${isShared ? "shared " : ""}${request?.op}`;
      return `${refuses === undefined ? form : `${refuses} refused, `}${op} ${wordFor(each)}`;
    });
    // Notices arrive on another connection, in order: this message marks their end.
    const allHeard = new Promise<void>((resolve) => (endHeard = resolve));
    await redis.publish(LISTENING, "end");
    await allHeard;
    const notified = { redis: notices.redis.splice(0), model: notices.model.splice(0) };
    return {
      redis: { answers, notified: notified.redis },
      model: { answers: model, notified: notified.model },
      kinds: [...kinds, ...notified.model.map(() => "notice")],
    };
  }

  /** Tries lone-release.lua first, as clients do; undefined if a regular call is needed. */
  async function loneRelease(requests: readonly Request[], nowUs: number): Promise<Vote[] | undefined> {
    const [only, other] = requests.map((request) => encodeRequest(request, USUAL_TTL_MS));
    if (only?.opcodes !== LONE_RELEASE || other !== undefined) return undefined;
    const reply = await run(VOTE_SCRIPT, loneReleaseCall(only, releaseKeysOf(OWN_KEYS))).catch(() => 0);
    if (reply !== 1 && reply !== 2) return undefined;
    return [{ kind: "granted", nowUs, ...(reply === 2 && { woke: true }) }];
  }

  /** A script error counts as a fault of the call's only request. */
  async function votesOn(requests: readonly Request[], terms: ScriptTerms): Promise<Vote[] | undefined> {
    try {
      const found = decodeVotes(
        await vote(requests, terms),
        requests.map(() => ONE_LOCK),
      );
      known = parseMarker(found?.marker) ?? known;
      return found?.votes.map(withoutDetail);
    } catch (error) {
      expect(String(error)).toContain("NOREPLICAS");
      return [withoutDetail({ kind: "faulted", reason: "error", detail: String(error), sent: true })];
    }
  }

  /** A node that was admitted a second ago and has no keys. */
  async function startAnew() {
    await redis.flushall();
    clock()?.setMicros(BigInt(START_US));
    const incarnation = incarnationOf(server);
    const terms = { ...TERMS, incarnation: `${incarnation}:${START_US}` };
    await run(
      ADMIT_SCRIPT,
      admitCall(MARKER_KEY, admissionWire(admissionOf(incarnation, { tauUs: START_US }), terms)),
    );
    const nowUs = START_US + 1_000_000;
    clock()?.setMicros(BigInt(nowUs));
    return { terms, nowUs };
  }

  /** Restores the marker of an earlier incarnation, as a snapshot would. */
  async function leave(marker: Marker): Promise<void> {
    await redis.set(MARKER_KEY, markerText(marker));
  }

  test.each([undefined, ["a"]])(
    "N11: an expired lock is forgotten 1 s after its end, if room is short (shared: %j)",
    async (shared) => {
      const { terms, nowUs } = await startAnew();
      const lock = { keys: ["a"], shared, holder: "v#1", ttlMs: USUAL_TTL_MS, proposal: nowUs, tauUs: nowUs };
      await votesOn([{ op: "acquire", ...lock }], { ...terms, lingerMs: 3_000 });
      const floor = nowUs + 1_000 * (USUAL_TTL_MS + 1_000);
      const forgetAt = (atUs: number, isShort: boolean) => {
        clock()?.setMicros(BigInt(atUs));
        return run(FORGET_SCRIPT, forgetCall({ keys: ["a"], floor, isShort }));
      };
      expect(await forgetAt(floor - 1, true)).toBe(0);
      expect(await forgetAt(floor, false)).toBe(0);
      expect(await forgetAt(floor, true)).toBe(1);
      expect(await redis.keys("*")).toEqual([MARKER_KEY]);
      expect(parseMarker(await redis.get(MARKER_KEY))?.floor).toBe(floor);
    },
  );

  test("a plain extension enforces the clock window and refuses an expired lock", async () => {
    const { terms: usual, nowUs } = await startAnew();
    // Redis keeps the key beyond the end of the lock (N10).
    const terms = { ...usual, quarantineMs: 0, clockWindowMs: WINDOW_MS, lingerMs: 60_000 };
    const lock = { keys: ["kept"], holder: "v#1", ttlMs: USUAL_TTL_MS };
    const at = async (ms: number, tauMs = ms) => {
      clock()?.setMicros(BigInt(nowUs + 1_000 * ms));
      const request: Request = { op: "extend", ...lock, tauUs: nowUs + 1_000 * tauMs };
      expect(encodeRequest(request, USUAL_TTL_MS).opcodes).toBe("e1");
      return (await votesOn([request], terms))?.map(wordFor);
    };
    const endOf = async () => Number((await redis.get("{kept}:fence"))?.split(" ")[1]) - nowUs / 1_000;
    // Twice: the first lock is noted in the marker, which this client then knows.
    for (const proposal of [nowUs, nowUs + 1])
      await votesOn([{ op: "acquire", ...lock, proposal, tauUs: nowUs }], terms);
    expect(await at(100)).toEqual(["granted"]);
    expect(await endOf()).toBe(100 + USUAL_TTL_MS);
    expect(await at(200, 200 + 2 * WINDOW_MS)).toEqual(["clock"]);
    expect(await at(200, 200 - 2 * WINDOW_MS)).toEqual(["clock"]);
    expect(await at(100 + USUAL_TTL_MS)).toEqual(["granted"]);
    expect(await at(102 + 2 * USUAL_TTL_MS)).toEqual(["missing"]);
    expect(await endOf()).toBe(100 + 2 * USUAL_TTL_MS);
  });

  test("a batch of plain requests with repeated keys does what they do one by one", async () => {
    const request = fc.record({
      op: fc.constantFrom("acquire", "acquire", "extend", "extend", "release"),
      keys: fc.constantFrom(["a"], ["a"], ["b"], ["c"], ["a", "b"]),
      holder: fc.constantFrom("x#1", "x#1", "y#1"),
      aheadUs: fc.nat(2),
    });
    const pauseMs = fc.constantFrom(0, 1, 100, USUAL_TTL_MS, USUAL_TTL_MS + 1);
    const batches = fc.array(fc.tuple(pauseMs, fc.array(request, { minLength: 1, maxLength: 5 })));
    const property = fc.property(batches, async (all) => {
      const start = await startAnew();
      const terms = { ...start.terms, lingerMs: 3_000 };
      known = parseMarker(await redis.get(MARKER_KEY));
      const state = new Simulated(server, known);
      let { nowUs } = start;
      for (const [ms, batch] of all) {
        clock()?.setMicros(BigInt((nowUs += 1_000 * ms)));
        const common = { tauUs: nowUs, ttlMs: USUAL_TTL_MS, wakes: true };
        const requests = batch.map((each): Request => ({
          ...each,
          ...common,
          proposal: nowUs + each.aheadUs,
        }));
        expect(await votesOn(requests, terms)).toEqual(
          requests.map((each) => state.apply(each, terms, nowUs)),
        );
        const keys = ["a", "b", "c"];
        expect(decodeSnapshot(await run(INSPECT_SCRIPT, inspectCall(keys)))).toEqual(
          state.inspect(keys, nowUs),
        );
      }
    });
    await fc.assert(property, { numRuns: extent(100, 1_000) });
  });

  test("a real and a simulated server agree on claims, reservations and open times (Q9, Q10)", async () => {
    const request = fc.record({
      op: fc.constantFrom("acquire", "acquire", "acquire", "release", "release", "leave", "stay"),
      keys: fc.constantFrom(["a"], ["a"], ["a"], ["a", "b"], ["b"]),
      holder: fc.constantFrom("x#1", "x#1", "y#1"),
      id: fc.constantFrom(...PRESENT.slice(1), "w#4++"),
      // Three times of arrival, each with three claims.
      sinceUs: fc.tuple(fc.nat(2), fc.nat(2)).map(([at, claim]) => scoreOf(START_US + 64 * at, 64 * claim)),
      flags: fc.record({
        isReader: fc.nat(3),
        waits: fc.nat(3),
        proposes: fc.nat(2),
        leavesOthers: fc.nat(1),
      }),
      pauseMs: fc.constantFrom(1, 1, 1, 1, 1, 1, 63, 64, USUAL_TTL_MS),
    });
    let [reservations, openTimes] = [0, 0];
    const property = fc.property(fc.array(request, { minLength: 30, maxLength: 40 }), async (all) => {
      const start = await startAnew();
      const terms = { ...start.terms, lingerMs: 3_000 };
      known = parseMarker(await redis.get(MARKER_KEY));
      const state = new Simulated(server, known, (waiter) => PRESENT.includes(waiter));
      const proposals = new Map<string, number>();
      let { nowUs } = start;
      for (const { op, keys, holder, id, sinceUs, flags, pauseMs } of all) {
        clock()?.setMicros(BigInt((nowUs += 1_000 * pauseMs)));
        const lock = { keys, holder, shared: flags.isReader === 0 ? keys : undefined };
        const waiter =
          flags.waits === 0 ? undefined : { id, sinceUs, leavesOthers: flags.leavesOthers === 1 };
        const bid = { proposal: flags.proposes === 0 ? 0 : nowUs, tauUs: nowUs, ttlMs: USUAL_TTL_MS, waiter };
        const made = {
          acquire: { op: "acquire", ...lock, ...bid },
          release: {
            op: "release",
            ...lock,
            proposal: proposals.get(holder) ?? nowUs,
            wakes: flags.waits > 0,
          },
          leave: { op: "leave", keys, waiter: id },
          stay: { op: "stay", keys: keys.slice(0, 1), waiter: id },
        } as const;
        const votes = (await loneRelease([made[op]], nowUs)) ?? (await votesOn([made[op]], terms));
        expect(votes).toEqual([state.apply(made[op], terms, nowUs)]);
        if (op === "acquire" && votes?.[0]?.kind === "granted") proposals.set(holder, nowUs);
        const [value, modelled = ""] = [(await redis.get("a")) ?? "", ...state.holders(["a"], nowUs)];
        if (Number(await redis.zscore("{a}:line", OPEN_TIME)) > OPEN_TIME_SCORE) openTimes++;
        if (!isReservation(value) && !isReservation(modelled)) continue;
        expect(value).toBe(modelled);
        reservations++;
      }
    });
    await fc.assert(property, { numRuns: extent(60, 300) });
    expect(Math.min(reservations, openTimes)).toBeGreaterThan(100);
    // The other tests compare notices.
    await Promise.all([
      new Promise<void>((resolve) => (endHeard = resolve)),
      redis.publish(LISTENING, "end"),
    ]);
    notices.redis.length = 0;
  });

  test("removes a waiter from the queue once it gets the lock (Q2)", async () => {
    const { terms, nowUs } = await startAnew();
    const waiter = { id: "w#1++", sinceUs: START_US, leavesOthers: false };
    const acquire = async (holder: string, proposal: number) => {
      const bid = { keys: ["lone"], holder, proposal, tauUs: nowUs, ttlMs: USUAL_TTL_MS, waiter };
      return (await votesOn([{ op: "acquire", ...bid }], terms))?.map(wordFor);
    };
    await acquire("x#1", nowUs); // The first lock is noted in the marker, which this client then knows.
    expect(await acquire("y#1", nowUs + 1)).toEqual(["held, queued"]);
    await redis.del("lone");
    expect(await acquire("y#2", nowUs + 2)).toEqual(["granted"]);
    expect(await redis.exists("{lone}:line")).toBe(0);
  });

  test("a plain acquire and release check the holder, fence and clock, and wake a waiter", async () => {
    const { terms: usual, nowUs } = await startAnew();
    const terms = { ...usual, quarantineMs: 0, clockWindowMs: WINDOW_MS };
    const name = { keys: ["lone"], holder: "v#1" };
    const acquire = async (proposal: number, tauUs = nowUs) => {
      const request: Request = { op: "acquire", ...name, proposal, tauUs, ttlMs: USUAL_TTL_MS };
      expect(encodeRequest(request, USUAL_TTL_MS).opcodes).toBe("a2");
      return (await votesOn([request], terms))?.map(wordFor);
    };
    const release = async (proposal: number, holder = name.holder) =>
      (await loneRelease([{ op: "release", ...name, holder, proposal, wakes: true }], nowUs))?.map(wordFor);
    // The first lock is noted in the marker, which this client then knows.
    expect(await acquire(nowUs)).toEqual(["granted"]);
    expect(await release(nowUs + 1)).toBeUndefined();
    expect(await release(nowUs, "x#1")).toBeUndefined();
    expect(await release(nowUs)).toEqual(["granted"]);
    expect(await acquire(nowUs)).toEqual(["stale"]);
    expect(await acquire(nowUs + 1, nowUs + 2_000 * WINDOW_MS)).toEqual(["clock"]);
    expect(await acquire(nowUs + 1, nowUs - 2_000 * WINDOW_MS)).toEqual(["clock"]);
    expect(await acquire(nowUs + 2_000_000)).toEqual(["clock"]);
    expect(await acquire(nowUs + 1)).toEqual(["granted"]);
    const [waiter = ""] = PRESENT;
    const waits = { id: waiter, sinceUs: nowUs, leavesOthers: true };
    const other = { ...name, holder: "w#1", proposal: nowUs + 2, tauUs: nowUs, ttlMs: USUAL_TTL_MS };
    expect((await votesOn([{ op: "acquire", ...other, waiter: waits }], terms))?.map(wordFor)).toEqual([
      "held, queued",
    ]);
    expect(await release(nowUs + 1)).toEqual(["woke"]);
  });

  test("a foreign value under a key fails only its own request in a batch", async () => {
    const { terms } = await startAnew();
    await redis.hset("foreign", "field", "value");
    await redis.set("{odd}:fence", "not a number");
    const acquire = (...keys: string[]): Request => ({
      op: "acquire",
      keys,
      holder: "v#1",
      proposal: START_US + 1_000_000 + keys.length,
      tauUs: START_US + 1_000_000,
      ttlMs: 1_000,
    });
    await redis.hset("{strange}:fence", "field", "value");
    const requests = ["foreign", "odd", "strange", "fine"].map((key) => acquire(key));
    const votes = decodeVotes(
      await vote(requests, terms),
      requests.map(() => ONE_LOCK),
    );
    expect(votes?.votes.map(({ kind }) => kind)).toEqual(["refused", "faulted", "faulted", "granted"]);
    const both = decodeVotes(await vote([acquire("free", "strange")], terms), [ONE_LOCK]);
    expect(both?.votes[0]).toMatchObject({
      kind: "faulted",
      detail:
        "the key {strange}:fence holds something else: delete it, or use another lock name or keyPrefix",
    });
    expect(await redis.exists("odd", "strange", "free")).toBe(0);
    expect(await redis.type("foreign")).toBe("hash");
    expect(await redis.type("{strange}:fence")).toBe("hash");
    // A lock that has ended stays as it was: the clock by which it has ended may be wrong.
    const record = `${START_US} ${START_US / 1_000 + 500} x#1`;
    await redis.mset("ended", "x#1", "{ended}:fence", record);
    const failed = decodeVotes(await vote([acquire("ended", "strange")], terms), [ONE_LOCK]);
    expect(failed?.votes[0]).toMatchObject({
      kind: "faulted",
      detail:
        "the key {strange}:fence holds something else: delete it, or use another lock name or keyPrefix",
    });
    expect(await redis.mget("ended", "{ended}:fence")).toEqual(["x#1", record]);
  });

  test("no request changes a key of another type, even if it names the reported holder (N6)", async () => {
    const { terms, nowUs } = await startAnew();
    await redis.multi().hset("theirs", "thread", 1).pexpire("theirs", 500).exec();
    const lock = { keys: ["theirs"], holder: OTHER_TYPE, proposal: nowUs, tauUs: nowUs, ttlMs: USUAL_TTL_MS };
    const requests: Request[] = [
      { op: "acquire", ...lock },
      { op: "exchange", ...lock, holder: "v#1", from: OTHER_TYPE },
      { op: "extend", ...lock },
      { op: "extend", ...lock, shared: lock.keys },
      { op: "leave", keys: lock.keys, waiter: OTHER_TYPE },
      { op: "release", ...lock, wakes: true },
    ];
    const words = [];
    for (const request of requests) words.push((await votesOn([request], terms))?.map(wordFor).join());
    expect(words).toEqual(["held", "held", "missing", "missing", "granted", "granted"]);
    expect([await redis.hgetall("theirs"), await redis.pttl("theirs")]).toEqual([{ thread: "1" }, 500]);
  });

  test("readers can extend and release even if another program corrupts the fence record or reader set", async () => {
    const { terms, nowUs } = await startAnew();
    const SHARED = ["shared"];
    const lock = (holder: string, key = "shared") => ({ keys: [key], holder, proposal: nowUs, tauUs: nowUs });
    const words = async (...requests: Request[]) =>
      decodeVotes(
        await vote(requests, terms),
        requests.map(() => ONE_LOCK),
      )?.votes.map(wordFor);
    const read = (holder: string): Request => ({
      op: "acquire",
      ...lock(holder),
      ttlMs: 1_000,
      shared: SHARED,
    });
    const extend = (holder: string, shared?: readonly string[], key?: string): Request => ({
      op: "extend",
      ...lock(holder, key),
      ttlMs: 1_000,
      shared,
    });
    const release = (holder: string): Request => ({
      op: "release",
      ...lock(holder),
      wakes: true,
      shared: SHARED,
    });
    const write = (key: string): Request => ({ op: "acquire", ...lock("w#1", key), ttlMs: 1_000 });
    expect(await words(read("r#1"), read("r#2"), write("other"))).toEqual(Array(3).fill("granted"));

    await redis.set("{shared}:fence", "not a record");
    const other = extend("w#1", undefined, "other");
    expect(await words(extend("r#1", SHARED), other)).toEqual(["granted", "granted"]);
    expect(await words(release("r#1"), other)).toEqual(["granted, owed", "granted"]);
    expect(await redis.get("{shared}:fence")).toBe("not a record");
    await redis.zrem("{shared}:shared-by", "");
    expect(await words(release("r#2"), other)).toEqual(["granted, owed", "granted"]);
    expect(await redis.exists("shared")).toBe(0);

    // A writer becomes a reader.
    await redis.del("{shared}:fence");
    expect(await words(write("shared"))).toEqual(["granted"]);
    await redis.set("{shared}:fence", "not a record");
    expect(await words(extend("w#1", SHARED), other)).toEqual(["granted", "granted"]);
    expect(await words(release("w#1"), other)).toEqual(["granted, owed", "granted"]);
    expect(await redis.exists("shared")).toBe(0);
  });

  test.each([
    ["text", ["SET", "x"]],
    ["a hash", ["HSET", "field", "value"]],
    ["a list", ["RPUSH", "x"]],
    ["a set", ["SADD", "x"]],
    ["a stream", ["XADD", "*", "field", "value"]],
  ])("%s under a queue's key fails no request and isn't overwritten", async (_, [command = "", ...args]) => {
    const { terms, nowUs: admittedUs } = await startAnew();
    let nowUs = admittedUs;
    const bid = (holder: string, keys: string[]) => ({
      op: "acquire" as const,
      keys,
      holder,
      proposal: ++nowUs,
      tauUs: nowUs,
      ttlMs: 1_000,
      waiter: { id: "w#1++", sinceUs: START_US, leavesOthers: true },
    });
    await redis.call(command, "{a}:line", ...args);
    await redis.set(WAITING_KEY, "1");
    const release = (holder: string, keys: string[]): Request => ({
      op: "release",
      keys,
      holder,
      proposal: nowUs,
      wakes: true,
    });
    const requests: Request[] = [
      bid("x#1", ["b"]),
      bid("x#2", ["a", "b"]), // held by x#1: joins b, leaves a
      release("x#1", ["b"]),
      bid("x#3", ["a", "b"]), // granted: leaves both
      bid("x#4", ["a"]), // held: joins a
      { op: "leave", keys: ["a", "b"], waiter: "w#1++" },
      release("x#3", ["a", "b"]),
    ];
    const votes = decodeVotes(
      await vote(requests, terms),
      requests.map(() => ONE_LOCK),
    )?.votes;
    const words = ["granted", "held, queued", "woke", "granted", "held", "granted", "granted"];
    expect(votes?.map(wordFor)).toEqual(words);
    expect(await redis.exists("a", "b")).toBe(0);
    expect(await redis.type("{a}:line")).toBe(
      { SET: "string", HSET: "hash", RPUSH: "list", SADD: "set", XADD: "stream" }[command],
    );
    notices.redis.length = 0;
  });
});

const TERMS: ScriptTerms = {
  incarnation: "",
  clockWindowMs: WINDOW_MS,
  leadMs: 100,
  fenceTtlMs: 3_000,
  lingerMs: 0,
  quarantineMs: 0,
};

const RELIC: Marker = {
  incarnation: `${"2".repeat(40)}:${"3".repeat(40)}`,
  replicationId: "3".repeat(40),
  history: "0/0/0/-",
  sinceUs: START_US,
  declared: undefined,
  floor: START_US + 50_000,
  ttlMs: 2_000,
  earlierTtlMs: 0,
  turnUs: START_US + 2_000_000,
  evictedKeys: 0,
  contactUs: START_US,
  forgotTtlMs: undefined,
  options: "others",
};

/** Some services check that a script names all its keys in KEYS. This fails where one does not. */
const ONLY_DECLARED_KEYS = `
local server, declared = redis, {}
for _, key in ipairs(KEYS) do declared[key] = true end
local KEYS_OF = {INFO = 0, TIME = 0, PUBLISH = 0, PUBSUB = 0, MGET = -1, DEL = -1}
local function checked(run)
  return function(command, ...)
    local count = KEYS_OF[command] or 1
    for i = 1, count < 0 and select('#', ...) or count do
      local key = select(i, ...)
      if not declared[key] then error(command .. ' uses the key ' .. tostring(key) .. ', which is not in KEYS') end
    end
    return run(command, ...)
  end
end
local redis = {call = checked(server.call), pcall = checked(server.pcall)}
`;

/** Lua 5.4, which Dragonfly runs, does not convert the arguments of these functions to numbers. */
const STRICT_MATH = `
local function strict(run)
  return function(a, b)
    if type(a) ~= 'number' or type(b) ~= 'number' then error('attempt to compare string with number') end
    return run(a, b)
  end
end
local math = {abs = math.abs, floor = math.floor, min = strict(math.min), max = strict(math.max)}
`;

/** Subscribed waiters, and two that are gone. */
const PRESENT = ["w#1++", "w#2++", "w#5++", "w#6++", "w#7++"];
const GONE = ["w#3++", "w#4++"];
const waiterOf = new Map(PRESENT.map((waiter) => [noticeChannel(waiter), waiter]));
const LISTENING = "test:listening";

type Limit = [name: string, value: number];

const LIMITS: Record<WriteRefusal, Record<"on" | "off", Limit>> = {
  growth: { on: ["maxmemory", 1], off: ["maxmemory", 0] },
  everything: { on: ["min-replicas-to-write", 1], off: ["min-replicas-to-write", 0] },
};

/** Error texts differ between Redis and the model. */
function withoutDetail(vote: Vote): Vote {
  return vote.kind === "faulted" ? { ...vote, detail: "" } : vote;
}

function wordFor(vote: Vote): string {
  if (vote.kind === "refused")
    return vote.reason === "held" && vote.ahead !== undefined ? "held, queued" : vote.reason;
  if (vote.kind === "faulted") return vote.kind;
  return [vote.woke === true ? "woke" : "granted", ...(vote.owesTombstone === true ? ["owed"] : [])].join(
    ", ",
  );
}

const VOTES = [
  ...["granted", "held", "stale", "clock", "unadmitted", "quarantined"].map((reply) => `acquire ${reply}`),
  ...["granted", "missing", "clock", "unadmitted", "quarantined"].map((reply) => `extend ${reply}`),
  "release granted",
  "release woke",
  "release granted, owed",
  "release woke, owed",
];

/** By then proposals are above the floor of a new incarnation. */
const FIRST_US = 200_000;

const ROUNDS_MIN = 1;
const ROUNDS_MAX = 20;

const ONE_LOCK = { letter: "a" };
const USUAL_TTL_MS = 500;

/** All requests of a call share one τ. */
function tauOf(requests: readonly Request[]): number {
  return requests.flatMap((request) => ("tauUs" in request ? [request.tauUs] : []))[0] ?? START_US;
}

const EVERY_REPLY = [
  ...VOTES,
  ...["short", "lone"].flatMap((form) =>
    [...VOTES, "acquire held, queued", "leave granted", "leave woke", "stay granted", "stay missing"].map(
      (vote) => `${form} ${vote}`,
    ),
  ),
  "acquire held, queued",
  ...["granted", "held", "held, queued", "stale", "clock", "unadmitted", "quarantined"].map(
    (reply) => `shared acquire ${reply}`,
  ),
  ...["granted", "missing", "clock", "unadmitted", "quarantined"].map((reply) => `shared extend ${reply}`),
  ...["granted", "woke", "granted, owed", "woke, owed"].map((reply) => `shared release ${reply}`),
  ...["acquire faulted", "release granted", "release granted, owed", "extend granted"].map(
    (reply) => `growth refused, shared ${reply}`,
  ),
  ...["acquire faulted", "extend faulted", "release faulted", "release granted"].map(
    (reply) => `everything refused, shared ${reply}`,
  ),
  "growth refused, release woke, owed",
  "growth refused, shared release woke",
  "everything refused, shared release granted, owed",
  ...["granted", "held", "stale", "clock", "unadmitted", "quarantined"].map((reply) => `exchange ${reply}`),
  "leave granted",
  "leave woke",
  ...[
    "acquire faulted",
    "acquire granted", // N5: a repeated request needs no write.
    "shared acquire granted",
    "exchange faulted",
    "release granted",
    "release granted, owed",
    "leave granted",
  ].flatMap((reply) => [`growth refused, ${reply}`, `everything refused, ${reply}`]),
  ...["extend granted", "release woke", "leave woke"].map((reply) => `growth refused, ${reply}`),
  ...["extend faulted", "release faulted"].map((reply) => `everything refused, ${reply}`),
  "notice",
  "forget some",
  "forget nothing",
  ...["admitted", "new", "clock", "other-incarnation"].map((reply) => `admit ${reply}`),
].sort();

/** These need two unlikely events at once, so some runs miss them. */
const RARE_REPLIES = [
  "growth refused, stay granted",
  "everything refused, stay granted",
  "growth refused, exchange granted",
  "everything refused, exchange granted",
  "growth refused, shared release woke, owed",
];

type Action =
  | {
      readonly kind: "vote";
      readonly traces: Pick<ScriptTerms, "fenceTtlMs" | "lingerMs">;
      readonly isStranger: boolean;
      readonly quarantineMs: number;
      readonly refuses: WriteRefusal | undefined;
      readonly requests: readonly ((nowUs: number) => Request)[];
    }
  | (Omit<AdmitRequest, "incarnation" | "tauUs" | "forgot"> & {
      readonly kind: "admit";
      readonly isStranger: boolean;
      readonly quarantineMs: number;
      readonly tauOffsetUs: number;
      readonly isOfAnother: boolean;
      readonly forgot: { readonly isOfThis: boolean; readonly ttlMs: number } | undefined;
    })
  | { readonly kind: "inspect"; readonly isStranger: boolean; readonly quarantineMs: number }
  | {
      readonly kind: "forget";
      readonly isStranger: boolean;
      readonly quarantineMs: number;
      readonly keys: readonly string[];
      readonly floorUs: number;
      readonly isShort: boolean;
    }
  | { readonly kind: "disturbance"; readonly what: Disturbance }
  /** A client of another library asks for a lock. */
  | { readonly kind: "stranger"; readonly key: string; readonly value: string; readonly ttlMs: number };

type Disturbance = "backup" | "promotion" | "statistics reset";

interface Step {
  readonly waitUs: number;
  readonly action: Action;
}

/** Most sequences start with a waiter behind a lock that then ends, which random steps rarely produce. */
function opening(): fc.Arbitrary<readonly Step[]> {
  const bid = (holder: string) => (nowUs: number) => ({
    op: "acquire" as const,
    keys: ["a"],
    holder,
    proposal: nowUs + 100_000,
    tauUs: nowUs,
    ttlMs: USUAL_TTL_MS,
  });
  const waits =
    (id: string, isReader: boolean) =>
    (nowUs: number): Request => ({
      ...bid("y#1")(nowUs),
      waiter: { id, sinceUs: scoreOf(START_US + 64, 900), leavesOthers: false },
      shared: isReader ? ["a"] : undefined,
    });
  const vote = (requests: ((nowUs: number) => Request)[], refuses?: WriteRefusal): Step["action"] => ({
    kind: "vote",
    traces: { fenceTtlMs: 3_000, lingerMs: 3_000 },
    isStranger: false,
    quarantineMs: 0,
    refuses,
    requests,
  });
  const end = (shared: string[] | undefined) =>
    fc
      .record({
        how: fc.constantFrom("release", "release", "leave", "extend", "acquire"),
        // The last is more than B ahead, so that the tombstone stays owed (R2).
        aheadUs: fc.constantFrom(100_000, 300_000),
        refuses: fc.constantFrom(undefined, undefined, "growth", "everything"),
        isAlone: fc.boolean(),
        released: fc.constantFrom(["a"], ["a"], ["a", "b"]),
        lateUs: fc.constantFrom(0, 0, 2_000 * WINDOW_MS),
      })
      .map(({ how, aheadUs, refuses, isAlone, released, lateUs }): Step => {
        const lock = { keys: ["a"], holder: "x#1", shared };
        const leave = (): Request => ({ op: "leave", keys: ["a"], waiter: "w#2++" });
        const request = (nowUs: number): Request => {
          if (how === "release")
            return { op: how, ...lock, keys: released, proposal: nowUs + aheadUs, wakes: true };
          // N5: the first request again.
          if (how === "acquire") return { ...bid("x#1")(START_US + FIRST_US), shared, tauUs: nowUs };
          return how === "extend"
            ? { op: how, ...lock, tauUs: nowUs - lateUs, ttlMs: USUAL_TTL_MS }
            : leave();
        };
        // Only a lock that has ended by itself wakes the next waiter when another one leaves.
        const waitUs = 1_000 * (how === "leave" ? USUAL_TTL_MS + 1 : 1);
        return { waitUs, action: vote(isAlone ? [request] : [request, leave], refuses) };
      });
  const admission: Step["action"] = {
    kind: "admit",
    isStranger: false,
    quarantineMs: 0,
    tauOffsetUs: 0,
    isOfAnother: false,
    declared: "init",
    notBeforeUs: 0,
    youngSinceUs: 0,
    staleAfterMs: 0,
    allowEviction: false,
    resetsFloor: false,
    forgot: undefined,
    options: "mine",
  };
  const first = (shared: string[] | undefined) => [
    { waitUs: 0, action: admission },
    { waitUs: FIRST_US, action: vote([(nowUs) => ({ ...bid("x#1")(nowUs), shared })]) },
  ];
  const waiting = fc
    .tuple(fc.constantFrom("w#1++", "w#5++"), fc.boolean())
    .map(([id, isReader]) => ({ waitUs: 1_000, action: vote([waits(id, isReader)]) }));
  const story = (shared?: string[]) =>
    fc.tuple(waiting, end(shared)).map((last) => [...first(shared), ...last]);
  return fc.oneof({ weight: 2, arbitrary: fc.constant([]) }, { weight: 2, arbitrary: story() }, story(["a"]));
}

function step(): fc.Arbitrary<Step> {
  const rarely = fc.nat(19).map((n) => n === 0);
  // Around the ms on which keys expire, and around the window and the lead.
  const pause = fc.oneof(
    fc.nat(2_000),
    fc.constantFrom(0, 999, 1_000, 1_001, 99_999, 100_000, 100_001, 500_000, 1_000_000, 3_001_000),
  );
  const offset = fc.oneof(
    { weight: 6, arbitrary: fc.integer({ min: -2_000, max: 2_000 }) },
    fc.constantFrom(-100_001, -100_000, 100_000, 100_001, 200_000),
  );
  const key = fc.constantFrom(["a"], ["b"], ["a", "b"]);
  const holder = fc.constantFrom("x#1", "x#2", "y#1");
  const ttlMs = fc.constantFrom(
    1,
    ...Array(5).fill(USUAL_TTL_MS),
    1_000,
    1_000,
    2_000,
  ) as fc.Arbitrary<number>;
  const waiter = fc.constantFrom(...PRESENT, ...GONE);
  const hasNoLease = fc.constantFrom(false, false, false, true);
  const bid = fc
    .record({ keys: key, holder, p: offset, tau: offset, ttlMs, hasNoLease })
    .map(({ keys, holder: v, p, tau, ttlMs: ttl, ...rest }) => (nowUs: number) => ({
      ...rest,
      keys,
      holder: v,
      proposal: nowUs + p,
      tauUs: nowUs + tau,
      ttlMs: ttl,
    }));
  const acquire = bid.map((make) => (nowUs: number): Request => ({ op: "acquire", ...make(nowUs) }));
  const wait = fc
    .tuple(bid, waiter, fc.oneof(fc.nat(3), fc.nat(191)), fc.boolean())
    .map(([make, id, sinceUs, leavesOthers]) => (nowUs: number): Request => ({
      op: "acquire",
      ...make(nowUs),
      waiter: { id, sinceUs: START_US + sinceUs, leavesOthers },
    }));
  const exchange = fc
    .tuple(bid, holder)
    .map(([make, from]) => (nowUs: number): Request => ({ op: "exchange", ...make(nowUs), from }));
  const leave = fc
    .tuple(key, waiter)
    .map(([keys, who]) => (): Request => ({ op: "leave", keys, waiter: who }));
  const stay = fc
    .tuple(fc.constantFrom("a", "b"), waiter, fc.constantFrom(undefined, START_US, START_US + 2))
    .map(([name, who, sinceUs]) => (): Request => ({ op: "stay", keys: [name], waiter: who, sinceUs }));
  const extend = fc
    .record({
      keys: key,
      holder,
      tau: fc.oneof(offset, fc.constantFrom(-100_001, 100_001)),
      ttlMs,
      hasNoLease,
    })
    .map(({ keys, holder: v, tau, ttlMs: ttl, ...rest }) => (nowUs: number): Request => ({
      ...rest,
      op: "extend",
      keys,
      holder: v,
      tauUs: nowUs + tau,
      ttlMs: ttl,
    }));
  const release = fc
    .record({
      keys: key,
      holder,
      // The last is more than B ahead.
      p: fc.oneof({ weight: 9, arbitrary: offset }, fc.constant(300_000)),
      wakes: fc.constantFrom(true, true, false),
    })
    .map(({ keys, holder: v, p, wakes }) => (nowUs: number): Request => ({
      op: "release",
      keys,
      holder: v,
      proposal: nowUs + p,
      wakes,
    }));
  /** Makes some or all keys of a request shared. */
  const sharing = fc
    .tuple(
      fc.oneof(
        { weight: 3, arbitrary: acquire },
        { weight: 2, arbitrary: wait },
        { weight: 2, arbitrary: extend },
        { weight: 3, arbitrary: release },
      ),
      fc.constantFrom(["a", "b"], ["a", "b"], ["a"], ["b"]),
      fc.boolean(),
    )
    .map(([make, keys, isTopUp]) => (nowUs: number): Request => {
      const made = make(nowUs);
      const request = made.op === "acquire" && isTopUp ? { ...made, isTopUp } : made;
      const shared = keys.filter((each) => request.keys.includes(each));
      return shared.length === 0 ? request : ({ ...request, shared } as Request);
    });
  const request = fc.oneof(
    { weight: 10, arbitrary: sharing },
    { weight: 3, arbitrary: acquire },
    { weight: 2, arbitrary: extend },
    { weight: 2, arbitrary: release },
    { weight: 3, arbitrary: wait },
    exchange,
    leave,
    stay,
  );
  const requests = fc.oneof(
    fc.array(request, { minLength: 1, maxLength: 1 }),
    fc.array(request, { minLength: 1, maxLength: 4 }),
  );
  const quarantineMs = fc.constantFrom(0, 0, 200);
  const action: fc.Arbitrary<Action> = fc.oneof(
    {
      weight: 12,
      arbitrary: fc.record({
        kind: fc.constant("vote" as const),
        // Clients with other options use the same keys.
        traces: fc.constantFrom(
          { fenceTtlMs: 3_000, lingerMs: 3_000 },
          { fenceTtlMs: 3_000, lingerMs: 0 },
          { fenceTtlMs: 1_000, lingerMs: 1_000 },
        ),
        isStranger: rarely,
        quarantineMs,
        requests,
        refuses: fc.oneof(
          { weight: 8, arbitrary: fc.constant(undefined) },
          fc.constantFrom<WriteRefusal>("growth", "everything"),
        ),
      }),
    },
    {
      weight: 3,
      arbitrary: fc.record({
        kind: fc.constant("admit" as const),
        isStranger: rarely,
        quarantineMs,
        tauOffsetUs: offset,
        isOfAnother: fc.boolean(),
        declared: fc.constantFrom(undefined, "init" as const),
        // Offsets before now; 0 for none.
        notBeforeUs: fc.constantFrom(0, 0, 0, 1, 100_000),
        youngSinceUs: fc.constantFrom(0, 0, 0, 1, 100_000),
        staleAfterMs: fc.constantFrom(0, 0, 0, 100),
        allowEviction: fc.boolean(),
        onlyFor: fc.constantFrom(undefined, undefined, undefined, "this", "this", "another"),
        resetsFloor: fc.constantFrom(false, false, true),
        forgot: fc.option(fc.record({ isOfThis: fc.boolean(), ttlMs: fc.constantFrom(0, 70, 3_000) }), {
          nil: undefined,
        }),
        options: fc.constantFrom("mine", "others"),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant("inspect" as const),
        isStranger: fc.constant(false),
        quarantineMs,
      }),
    },
    {
      weight: 2,
      arbitrary: fc.record({
        kind: fc.constant("forget" as const),
        isStranger: fc.constant(false),
        quarantineMs,
        keys: key,
        isShort: fc.boolean(),
        floorUs: fc.constantFrom(-1_000_000, -1_000, 0, 1_000),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant("disturbance" as const),
        what: fc.constantFrom<Disturbance>("backup", "backup", "promotion", "statistics reset"),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant("stranger" as const),
        key: fc.constantFrom("a", "b"),
        value: fc.oneof(holder, fc.constant(OTHER_TYPE)),
        ttlMs,
      }),
    },
  );
  return fc.record({ waitUs: pause, action });
}
