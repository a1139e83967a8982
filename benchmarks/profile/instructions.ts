/**
 * Machine instructions that a server executes for each kind of call, counted by valgrind's callgrind. Unlike times, these counts do not depend on
 * the load of the machine. They include reading the command and writing the reply, but not the kernel.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";

import { Redis } from "ioredis";

import { findRedisServer } from "../../lab/chaos/servers/redis-binary.ts";
import { argumentsOf } from "../../src/node/wire/commands.ts";
import { holderOf } from "../../src/node/holder.ts";
import { LIST_SUFFIX, MARKER_KEY, OWN_KEYS, WAITING_KEY } from "../../src/node/key-names.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { knownNode, parseMarker } from "../../src/node/marker-text.ts";
import { NEUTRAL_ADMISSION } from "../../src/node/format/admission.ts";
import { decodeVotes } from "../../src/node/wire/replies.ts";
import {
  admissionWire,
  admitCall,
  callHead,
  callKeysOf,
  type EncodedRequest,
  encodeRequest,
  LONE_RELEASE,
  loneReleaseCall,
  releaseKeysOf,
  voteCall,
} from "../../src/node/wire/script-codec.ts";
import { ADMIT_SCRIPT, FORGET_SCRIPT, SPENT_SCRIPT, VOTE_SCRIPT } from "../../src/node/scripts.ts";
import { decodeSpent, forgetCall, spentCall } from "../../src/node/wire/upkeep-codec.ts";
import type { Wire } from "../../src/node/wire/wire.ts";

const ttlMs = 600_000;
const DAY_MS = 86_400_000;
const TERMS = {
  // A quorum has a window, and this one outlasts the run.
  clockWindowMs: ttlMs,
  leadMs: 1_000,
  fenceTtlMs: DAY_MS,
  lingerMs: DAY_MS,
  quarantineMs: 0,
  usualTtlMs: ttlMs,
};
const LOCKS = 320;

/** A server under callgrind, which writes its count to a new file at every ECHO. */
async function startCounted() {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-instructions-"));
  const socket = join(folder, "socket");
  // The server that setup fetches is started by a shell script.
  const tool = [
    "--tool=callgrind",
    "--trace-children=yes",
    "--dump-before=echoCommand",
    "--callgrind-out-file=count",
  ];
  const binary = findRedisServer();
  const options = ["--port", "0", "--unixsocket", socket, "--save", "", "--hz", "1"];
  // A list of records in use is too long for the compact encoding, whose cost grows with its length.
  options.push("--zset-max-ziplist-entries", "0");
  const server = spawn("valgrind", [...tool, binary, ...options], { cwd: folder, stdio: "ignore" });
  await once(server, "spawn");
  while (!existsSync(socket)) {
    if (server.exitCode !== null) throw new Error(`valgrind could not start ${binary}`);
    await sleep(100);
  }
  const redis = new Redis(socket, { protocol: 2 });
  let dumps = 0;
  return {
    redis,
    /** The instructions since the last call. */
    async count(): Promise<number> {
      await redis.echo("");
      return Number(/^summary: (\d+)/m.exec(readFileSync(join(folder, `count.${++dumps}`), "utf8"))?.[1]);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      redis.disconnect();
      server.kill("SIGKILL");
      await once(server, "exit");
      rmSync(folder, { recursive: true });
    },
  };
}

async function admit(redis: Redis): Promise<void> {
  const info = await redis.info();
  const incarnation = [/run_id:(\w+)/, /master_replid:(\w+)/].map((id) => id.exec(info)?.[1]).join(":");
  const admission = admissionWire(
    { ...NEUTRAL_ADMISSION, incarnation, options: "x".repeat(60) },
    { clockWindowMs: 0, leadMs: 0 },
  );
  await redis.call("EVAL", ADMIT_SCRIPT, ...argumentsOf(admitCall(MARKER_KEY, admission)));
}

type Counted = Awaited<ReturnType<typeof startCounted>>;
type Step = [Request, "granted" | "refused"];
type Run = (call: Wire) => Promise<unknown>;

/** The requests in the life of one lock, each with the vote that it must get. */
function stepsOf(key: string, proposal: number, tauUs: number) {
  const lock = { keys: [key], holder: holderOf("host:1", proposal, "0".repeat(36)), proposal, tauUs, ttlMs };
  return {
    acquire: [{ op: "acquire", ...lock }, "granted"],
    extend: [{ op: "extend", keys: lock.keys, holder: lock.holder, tauUs, ttlMs }, "granted"],
    "acquire, held": [{ op: "acquire", ...lock, holder: "other#1.1" }, "refused"],
    "stay, joins": [{ op: "stay", keys: lock.keys, waiter: "other#1+", sinceUs: tauUs }, "granted"],
    stay: [{ op: "stay", keys: lock.keys, waiter: "other#1+", sinceUs: tauUs }, "granted"],
    leave: [{ op: "leave", keys: lock.keys, waiter: "other#1+" }, "granted"],
    release: [{ op: "release", ...lock, wakes: true }, "granted"],
  } satisfies Record<string, Step>;
}

async function loaded(redis: Redis, script: string): Promise<Run> {
  const sha = String(await redis.script("LOAD", script));
  return (call) => redis.call("EVALSHA", sha, ...argumentsOf(call));
}

/** The instructions of `work` for each lock. It pays for collecting its own garbage, but not for a collection that finds none. */
async function perLock(server: Counted, work: () => Promise<void>): Promise<number> {
  const collect = () => server.redis.eval("collectgarbage()", 0).then(() => server.count());
  await collect();
  const idle = await collect();
  await work();
  return Math.round(((await collect()) - idle) / LOCKS);
}

interface Voting {
  /** The requests in each call. */
  readonly size: number;
  /** Whether each call checks the incarnation, as under every guard but `trust` (G11). */
  readonly isGuarded?: boolean;
  readonly listsRecords?: boolean;
}

/** Gives a function that takes one step of every lock, and returns its instructions per request. */
async function locksOn(server: Counted, prefix: string, voting: Voting) {
  const { size, isGuarded = true, listsRecords = true } = voting;
  const { redis } = server;
  const vote = await loaded(redis, VOTE_SCRIPT);
  const marker = parseMarker(await redis.get(MARKER_KEY));
  if (marker === undefined) throw new Error("the server was not admitted");
  const head = callHead(knownNode(marker, TERMS), TERMS, ttlMs);
  const tauUs = (Date.now() + 1) * 1_000;
  const locks = Array.from({ length: LOCKS }, (_, index) => stepsOf(prefix + index, tauUs + index, tauUs));
  const callOf = (batch: EncodedRequest[]): Wire =>
    size === 1 && batch[0]?.opcodes === LONE_RELEASE
      ? loneReleaseCall(batch[0], releaseKeysOf(OWN_KEYS))
      : voteCall(
          batch,
          head,
          tauUs,
          isGuarded ? 0 : tauUs + 1_000 * ttlMs,
          callKeysOf(OWN_KEYS, listsRecords),
        );
  return async (step: keyof ReturnType<typeof stepsOf>): Promise<number> => {
    const expected = locks[0]![step][1];
    const requests = locks.map((lock) => encodeRequest(lock[step][0], ttlMs));
    await redis.del(WAITING_KEY);
    return perLock(server, async () => {
      while (requests.length > 0) {
        const batch = requests.splice(0, size);
        const reply = await vote(callOf(batch));
        if (reply === 0 || decodeVotes(reply, batch)?.votes.every(({ kind }) => kind === expected) !== true)
          throw new Error(`${step} was not ${expected}: ${JSON.stringify(reply)}`);
      }
    });
  };
}

async function countsOf(server: Counted, voting: Voting): Promise<Record<string, number>> {
  const take = await locksOn(server, "cost:", voting);
  const counts: Record<string, number> = {};
  for (const step of Object.keys(stepsOf("", 0, 0)) as Parameters<typeof take>[0][])
    counts[step] = await take(step);
  return counts;
}

/** Instructions for an acquire of a new key and its release, by what becomes of its record (N11). */
async function newKeyCountsOf(server: Counted, size: number): Promise<Record<string, number>> {
  const { redis } = server;
  const list = MARKER_KEY + LIST_SUFFIX;
  const [spent, forget] = [await loaded(redis, SPENT_SCRIPT), await loaded(redis, FORGET_SCRIPT)];
  const pair = async (listsRecords: boolean): Promise<number> => {
    const take = await locksOn(server, `order:${String(Date.now()).padStart(31, "0")}`, {
      size,
      listsRecords,
    });
    return (await take("acquire")) + (await take("release"));
  };
  await redis.del(list);
  const [unlisted, listed] = [await pair(false), await pair(true)];
  const sweep = await perLock(server, async () => {
    const tauUs = 1_000 * Date.now();
    const { entries } = decodeSpent(
      await spent(spentCall({ tauUs, keysMax: 0, keptUs: 0, keptIfShortUs: 0 }, list)),
    );
    const keys = entries.flatMap((entry) => entry.keys);
    const count = await forget(forgetCall({ keys, entries, floor: tauUs, isShort: true }));
    if (count !== LOCKS) throw new Error(`${String(count)} of ${LOCKS} keys were forgotten`);
  });
  return {
    "without the list": unlisted,
    "while there is room": listed,
    "displacing a record": listed + sweep,
  };
}

export async function printInstructions(): Promise<void> {
  await using server = await startCounted();
  await admit(server.redis);
  await countsOf(server, { size: 64 }); // Leaves a record for each key, and the ttl in the marker.
  console.table({
    "1 per call": await countsOf(server, { size: 1 }),
    "1, trust": await countsOf(server, { size: 1, isGuarded: false }),
    "5 per call": await countsOf(server, { size: 5 }),
    "64 per call": await countsOf(server, { size: 64 }),
  });
  console.table({
    "new keys, 1 per call": await newKeyCountsOf(server, 1),
    "new keys, 8 per call": await newKeyCountsOf(server, 8),
    "new keys, 64 per call": await newKeyCountsOf(server, 64),
  });
}
