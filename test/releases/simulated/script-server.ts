/** A simulated server that executes real Lua, unlike `SimServer`, so that clients of both builds can each send their own scripts. */
import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";

import { Lua } from "wasmoon-lua5.1";

import type { VirtualClock } from "../../../src/clock/virtual-clock.ts";
import { Prng } from "../../../lab/sim/prng.ts";
import type { Subscriber } from "../../../lab/sim/channels.ts";
import { type Disk, type Reply, SimServer } from "../../../lab/sim/server.ts";

/** The functions of redis.lua. */
interface Redis {
  /** Compiles a script once: passing its text to Lua takes longer than running it. */
  learn(sha: string, text: string): void;
  run(server: string, timeUs: number, program: string, ...lists: string[]): string;
  copy(from: string, to: string): void;
  forget(server: string): void;
}

export async function startRedis(): Promise<Redis> {
  const lua = await Lua.create();
  await lua.doString(readFileSync(new URL("redis.lua", import.meta.url), "utf8"));
  return lua.ctx as Redis;
}

const NO_REPLICATION_ID = "0".repeat(40);

export class ScriptServer extends SimServer {
  readonly #redis: Redis;
  /** Separates this server's keys from those of other simulations. */
  readonly #id: string;
  readonly #scripts = new Set<string>();
  readonly #subscribers = new Map<string, Subscriber[]>();

  constructor(redis: Redis, name: string, clock: VirtualClock, seed: string) {
    super(name, clock, new Prng(`${seed} ${name}`));
    this.#redis = redis;
    this.#id = `${seed} ${name}`;
  }

  override kill(): void {
    super.kill();
    this.#subscribers.clear();
  }

  override start(disk: Disk): void {
    super.start(disk);
    if (disk === "nothing") this.flush();
    if (disk === "old-snapshot") this.#redis.copy(`${this.#id} snapshot`, this.#id);
  }

  override flush(): void {
    this.#redis.forget(this.#id);
  }

  override takeSnapshot(): void {
    this.#redis.copy(this.#id, `${this.#id} snapshot`);
  }

  override subscribe(channel: string, subscriber: Subscriber): void {
    this.#subscribers.set(channel, [...this.#connected(channel), subscriber]);
  }

  override forgetScripts(): void {
    this.#scripts.clear();
  }

  override execute(command: string, args: readonly (string | number)[]): Reply {
    const [first = "", ...rest] = args.map(String);
    switch (command) {
      case "WAIT":
        return super.execute(command, args);
      case "INFO":
        return {
          value: first === "" ? Object.values(this.#facts()).join("") : (this.#facts()[first] ?? "\r\n"),
        };
      case "SCRIPT":
        return {
          value:
            first === "EXISTS"
              ? rest.map((sha) => (this.#scripts.has(sha) ? 1 : 0))
              : this.#load(rest[0] ?? ""),
        };
      case "EVAL":
        return this.#run(this.#load(first), rest);
      case "EVALSHA":
        return this.#scripts.has(first)
          ? this.#run(first, rest)
          : { error: "NOSCRIPT No matching script. Please use EVAL." };
      default:
        return this.#run(command, ["0", first, ...rest]);
    }
  }

  #load(text: string): string {
    const sha = createHash("sha1").update(text).digest("hex");
    if (!this.#scripts.has(sha)) this.#redis.learn(sha, text);
    this.#scripts.add(sha);
    return sha;
  }

  #run(program: string, [count = "", ...args]: readonly string[]): Reply {
    const [keys, values] = [args.slice(0, Number(count)), args.slice(Number(count))];
    const facts = Object.entries(this.#facts()).flat();
    const listeners = [...this.#subscribers.keys()].flatMap((channel) => [
      channel,
      String(this.#connected(channel).length),
    ]);
    const lists = [keys, values, facts, listeners].map((words) =>
      words.map((word) => `${word}\u0001`).join(""),
    );
    const [reply, notices] = JSON.parse(this.#redis.run(this.#id, this.nowUs(), program, ...lists)) as [
      unknown,
      [string, string][],
    ];
    for (const [channel, message] of notices) for (const { hear } of this.#connected(channel)) hear(message);
    if (typeof reply === "object" && reply !== null && "error" in reply)
      return { error: String(reply.error) };
    return { value: reply };
  }

  #connected(channel: string): Subscriber[] {
    return (this.#subscribers.get(channel) ?? []).filter(({ isConnected }) => isConnected());
  }

  /** INFO by section. */
  #facts(): Record<string, string> {
    const { runId, replicationId, history, evictedKeys } = this.facts;
    const text = (lines: Record<string, string | number>) =>
      Object.entries(lines)
        .map(([name, value]) => `${name}:${value}\r\n`)
        .join("");
    return {
      server: text({ redis_version: "7.4.0", redis_mode: "standalone", run_id: runId }),
      replication: text({ role: "master", master_replid: replicationId, master_replid2: NO_REPLICATION_ID }),
      stats: text({ evicted_keys: evictedKeys }),
      memory: text({ maxmemory: 0, maxmemory_policy: "noeviction" }),
      commandstats: text({ cmdstat_info: "calls=1,usec=1", cmdstat_replicaof: `calls=${history},usec=1` }),
    };
  }
}
