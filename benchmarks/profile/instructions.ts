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
import { MARKER_KEY, OWN_KEYS, WAITING_KEY } from "../../src/node/key-names.ts";
import type { Request } from "../../src/node/lock-node.ts";
import { knownNode, parseMarker } from "../../src/node/marker-text.ts";
import { NEUTRAL_ADMISSION } from "../../src/node/memory/node-admission.ts";
import { decodeVotes } from "../../src/node/wire/replies.ts";
import {
  admissionWire,
  admitCall,
  callHead,
  callKeysOf,
  encodeRequest,
  LONE_RELEASE,
  loneReleaseCall,
  voteCall,
} from "../../src/node/wire/script-codec.ts";
import { ADMIT_SCRIPT, VOTE_SCRIPT } from "../../src/node/scripts.ts";
import { type Wire, wireOf } from "../../src/node/wire/wire.ts";

const ttlMs = 600_000;
const DAY_MS = 86_400_000;
const TERMS = {
  clockWindowMs: 0,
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
    { ...TERMS, leadMs: 0 },
  );
  await redis.call("EVAL", ADMIT_SCRIPT, ...argumentsOf(admitCall(MARKER_KEY, admission)));
}

/** The requests in the life of one lock, each with the vote that it must get. */
function stepsOf(index: number, tauUs: number): Record<string, [Request, "granted" | "refused"]> {
  const proposal = tauUs + index;
  const lock = {
    keys: [`cost:${index}`],
    holder: holderOf("host:1", proposal, "0".repeat(36)),
    proposal,
    tauUs,
    ttlMs,
  };
  return {
    acquire: [{ op: "acquire", ...lock }, "granted"],
    extend: [{ op: "extend", keys: lock.keys, holder: lock.holder, tauUs, ttlMs }, "granted"],
    "acquire, held": [{ op: "acquire", ...lock, holder: "other#1.1" }, "refused"],
    "stay, joins": [{ op: "stay", keys: lock.keys, waiter: "other#1+", sinceUs: tauUs }, "granted"],
    stay: [{ op: "stay", keys: lock.keys, waiter: "other#1+", sinceUs: tauUs }, "granted"],
    leave: [{ op: "leave", keys: lock.keys, waiter: "other#1+" }, "granted"],
    release: [{ op: "release", ...lock, wakes: true }, "granted"],
  };
}

/** Instructions per request, with `size` requests in each call. */
async function countsOf(server: Awaited<ReturnType<typeof startCounted>>, size: number, hasFastPaths = true) {
  const { redis } = server;
  const script = hasFastPaths
    ? VOTE_SCRIPT
    : VOTE_SCRIPT.replace("first_letter = string.byte(opcodes)", "first_letter = nil");
  if (!hasFastPaths && script === VOTE_SCRIPT) throw new Error("the fast path was not found in the script");
  const sha = String(await redis.script("LOAD", script));
  const marker = parseMarker(await redis.get(MARKER_KEY));
  if (marker === undefined) throw new Error("the server was not admitted");
  const head = callHead(knownNode(marker, TERMS), TERMS, ttlMs);
  const tauUs = (Date.now() + 1) * 1_000;
  const locks = Array.from({ length: LOCKS }, (_, index) => stepsOf(index, tauUs));
  const counts: Record<string, number> = {};
  for (const [step, [, expected]] of Object.entries(stepsOf(0, tauUs))) {
    const requests = locks.flatMap(({ [step]: own }) => (own ? [encodeRequest(own[0], ttlMs)] : []));
    await redis.del(WAITING_KEY);
    // Otherwise a step would pay for the garbage of the one before.
    const collect = () => redis.eval("collectgarbage()", 0);
    await collect();
    await server.count();
    while (requests.length > 0) {
      const batch = requests.splice(0, size);
      const only = hasFastPaths && size === 1 ? batch[0] : undefined;
      const call: Wire =
        only?.opcodes === LONE_RELEASE
          ? loneReleaseCall(only, wireOf([WAITING_KEY]))
          : voteCall(batch, head, tauUs, tauUs + 1_000 * ttlMs, callKeysOf(OWN_KEYS, true));
      const reply = await redis.call("EVALSHA", sha, ...argumentsOf(call));
      if (reply === 0 || decodeVotes(reply, batch)?.votes.every(({ kind }) => kind === expected) !== true)
        throw new Error(`${step} was not ${expected}: ${JSON.stringify(reply)}`);
    }
    await collect();
    counts[step] = Math.round((await server.count()) / LOCKS);
  }
  return counts;
}

export async function printInstructions(): Promise<void> {
  await using server = await startCounted();
  await admit(server.redis);
  await countsOf(server, 64); // Leaves a record for each key, and the ttl in the marker.
  console.table({
    "1 per call": await countsOf(server, 1),
    "1, no fast path": await countsOf(server, 1, false),
    "5 per call": await countsOf(server, 5),
    "64 per call": await countsOf(server, 64),
    "64, no fast path": await countsOf(server, 64, false),
  });
}
