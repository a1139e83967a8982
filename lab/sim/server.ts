/** A simulated Redis server with its own wall clock. It runs whatever scripts it is given, and knows nothing of their meaning. */
import { hash } from "node:crypto";

import slotOf from "cluster-key-slot";

import { Channels, NO_NOTICE_FAULTS, type NoticeFaults, type Subscriber } from "./channels.ts";
import type { Prng } from "./prng.ts";
import { type Surroundings, unsupported } from "./redis/command.ts";
import { Commands, type WriteRefusal } from "./redis/commands.ts";
import { infoText, type Sections } from "./redis/info.ts";
import { Keyspace, sizeOf } from "./redis/keyspace.ts";
import { isFailure, type Value } from "./redis/lua.ts";
import type { VirtualClock } from "./virtual-clock.ts";

export type ServerState = "up" | "paused" | "dead";

/** The data that a restarted server loads from its disk. */
export type Disk = "everything" | "nothing" | "old-snapshot";

/** Wall clocks start here; any time would do. */
const EPOCH_MS = 1_800_000_000_000;

/** For INFO: the limit of a server that evicts or is full, unless it has its own, and the size of a key and of each of its elements. */
const SOME_LIMIT_BYTES = 1_000_000;
const [KEY_BYTES, ELEMENT_BYTES] = [400, 100];

/** As on a managed service, clients may try these and are refused. */
const DISABLED = new Set(["CONFIG", "ACL", "CLIENT", "COMMAND"]);

/** By script, since every server loads the same ones. */
const SHAS = new Map<string, string>();

/** The facts that INFO reports about the process. `calls` counts the commands that made it a replica or a master. */
class Facts {
  readonly runId: string;
  readonly replicationId: string;
  readonly wasReplica: boolean = false;
  readonly isReplica: boolean = false;
  readonly calls: number = 0;
  readonly evictedKeys: number = 0;
  /** Counts the commands that may have written. */
  offset = 0;
  refusedConnections = 0;
  refusedLogins = 0;
  knocks = 0;
  /** How often a replica has connected. */
  syncs = 0;
  /** FLUSHALL and SWAPDB. */
  flushes = 0;
  readonly startedAt: number;
  primarySince: number;

  constructor(prng: Prng, startedAt: number) {
    this.startedAt = this.primarySince = startedAt;
    this.runId = prng.hex(40);
    this.replicationId = prng.hex(40);
  }
}

/** A reply as a client library returns it; an error has the server's text. */
export type Reply = { readonly value: unknown } | { readonly error: string };

/** A command that a server has executed, as MONITOR would show it, with its reply. */
export interface ObservedCommand {
  /** The name of the process that sent it. */
  readonly client: string;
  /** The command and its arguments. */
  readonly words: readonly string[];
  /** The commands that its script ran, in order, with their names in upper case. */
  readonly calls: readonly (readonly string[])[];
  /** The commands that wrote: some of `calls`, or the command itself. */
  readonly writes: readonly (readonly string[])[];
  readonly reply: Reply;
}

/** @internal Called before each command. What it returns is called afterwards. */
export type Watcher = (words: readonly string[]) => ((command: ObservedCommand) => void) | undefined;

/** @internal A client's connection, as its server sees it. */
export interface ServerSide {
  /** When the last message passed, in either direction. */
  readonly usedAt: number;
  /** Closes the connection, and the client learns of it. */
  reset(): void;
  /** Discards all further messages, as a NAT does that has forgotten the connection. */
  silence(): void;
}

/** @internal What a server does as a member of a Redis Cluster. */
export interface ClusterRole {
  /** The reply to CLUSTER INFO or CLUSTER SLOTS. */
  describe(subcommand: string): Reply;
  /** The error for a key that the server does not serve now. */
  refusalOf(key: string): string | undefined;
}

export class SimServer {
  readonly name: string;
  state: ServerState = "up";
  /** Called after each command, before its reply is sent. */
  onCommand: ((command: ObservedCommand) => void) | undefined;
  /** @internal The simulation's own observers, which leave `onCommand` to its user. */
  readonly watchers: Watcher[] = [];
  noticeWeather: NoticeFaults = NO_NOTICE_FAULTS;
  /** The writes that the server refuses now: at maxmemory, or without its replicas or its disk. */
  refuses: WriteRefusal | undefined;
  /** The number of replicas that acknowledge writes (WAIT). */
  replicas = 0;
  /** @internal Whether INFO reports a backlog and past promotions, so that guarded clients need a mandate (M1). */
  hasBacklog = false;
  /** @internal */
  cluster: ClusterRole | undefined;
  /** @internal What a new connection must log in with. Open connections stay when it changes. */
  password = "";
  /** @internal Another program fails to log in between any two INFO commands. */
  hasNoisyLogins = false;
  /** @internal Another program knocks that often, so that no count tells a probe from it. Two full servers have that effect (M6). */
  hasNoisyKnocks = false;
  /** @internal At `maxclients`: the server turns new connections away. */
  isFull = false;
  /** @internal By replica that is connected: how much of the replication stream it has acknowledged. */
  readonly acknowledged: Map<string, number> = new Map();
  /** @internal The one address under which all its replicas appear, as behind a sidecar or a NAT. */
  replicaAddress: string | undefined;
  /** @internal */
  beforeCommand: (() => void) | undefined;
  /** @internal */
  readonly connections: Set<ServerSide> = new Set();
  /** Whether INFO reports `evictionPolicy`, and not `noeviction`. `evict` evicts a key in any case. */
  mayEvict = false;
  /** Which keys `evict` chooses from: all, or those with a ttl. */
  evictionPolicy: "allkeys-random" | "volatile-random" = "allkeys-random";
  /** @internal The limit that INFO reports. Only `refuses` enforces it. */
  maxMemory = 0;
  /** How long each call of a script blocks the server, in ms. Default 0. */
  requestMs = 0;
  /** @internal How many times `requestMs` a call with these words takes. */
  weightOf: (words: readonly string[]) => number = () => 1;
  readonly #channels: Channels;
  readonly #clock: VirtualClock;
  readonly #prng: Prng;
  readonly #scripts = new Map<string, string>();
  #data = new Keyspace();
  #snapshot = new Keyspace();
  /** The database that SWAPDB exchanges with `#data`; empty at first. */
  #otherDatabase: Keyspace | undefined;
  readonly #facts: Facts;
  #clockBase = { at: 0, wallMs: EPOCH_MS, rate: 1 };
  /** The commands in the sockets of a stopped or busy process. */
  #backlog: (() => void)[] = [];
  #busyUntil = 0;
  #starts = 0;
  #losses = 0;

  constructor(name: string, clock: VirtualClock, prng: Prng) {
    this.name = name;
    this.#clock = clock;
    this.#prng = prng;
    this.#facts = new Facts(prng, clock.now());
    this.#channels = new Channels(clock, prng);
  }

  /** The facts that INFO reports about the process, which outlive a flush. */
  get facts(): Readonly<{ runId: string; replicationId: string; wasReplica: boolean; evictedKeys: number }> {
    return this.#facts;
  }

  /** @internal When it last started or was promoted. */
  get primarySince(): number {
    return this.#facts.primarySince;
  }

  /** @internal How often it may have lost data. */
  get losses(): number {
    return this.#losses;
  }

  /** @internal */
  get data(): Keyspace {
    return this.#data;
  }

  /** @internal */
  get isReplica(): boolean {
    return this.#facts.isReplica;
  }

  /** @internal The end of the replication stream. */
  get offset(): number {
    return this.#facts.offset;
  }

  /** @internal The error with which the server turns a new connection away, if any. `password` is undefined for a knock (M6). */
  logIn(password: string | undefined): string | undefined {
    if (this.isFull) {
      this.#facts.refusedConnections++;
      return "ERR max number of clients reached";
    }
    if (password === undefined) {
      this.#facts.knocks++;
      return "NOPROTO unsupported protocol version";
    }
    if (this.password === "" || this.password === password) return undefined;
    this.#facts.refusedLogins++;
    return "WRONGPASS invalid username-password pair or user is disabled.";
  }

  /** The number of restarts. Each one ends all connections. */
  get starts(): number {
    return this.#starts;
  }

  nowUs(): number {
    const { at, wallMs, rate } = this.#clockBase;
    return Math.floor((wallMs + (this.#clock.now() - at) * rate) * 1_000);
  }

  protected get uptimeMs(): number {
    return this.#clock.now() - this.#facts.startedAt;
  }

  /** How far the server's wall clock is ahead of the true time, in ms. */
  get skewMs(): number {
    return this.nowUs() / 1_000 - EPOCH_MS - this.#clock.now();
  }

  /** The value of a key, if it is a string. Looking changes nothing. */
  get(key: string): string | undefined {
    return this.#data.textOf(key, this.nowUs());
  }

  /** Whether any name, value, field or member contains the text, such as the `holder` of a shared lease. Looking changes nothing. */
  stores(text: string): boolean {
    return this.#data.contains(text, this.nowUs());
  }

  forgetScripts(): void {
    this.#scripts.clear();
  }

  kill(): void {
    this.state = "dead";
    this.#backlog = [];
    this.#channels.clear();
  }

  /** Restarts the server. This begins a new incarnation, whatever data it loads. */
  start(disk: Disk): void {
    this.#starts++;
    Object.assign(this.#facts, new Facts(this.#prng, this.#clock.now()));
    this.#otherDatabase = undefined;
    this.#restore(disk);
    this.forgetScripts();
    this.state = "up";
  }

  pause(): void {
    if (this.state === "up") this.state = "paused";
  }

  resume(): void {
    if (this.state !== "paused") return;
    this.state = "up";
    this.#work();
  }

  /** FLUSHALL: deletes all data. The run id stays. */
  flush(): void {
    this.#facts.flushes++;
    this.#losses++;
    this.#data = new Keyspace();
    this.#otherDatabase = undefined;
  }

  /** SWAPDB: exchanges the database of the locks with another one; a second call brings the first back. */
  swapDatabases(): void {
    this.#facts.flushes++;
    this.#losses++;
    [this.#data, this.#otherDatabase] = [this.#otherDatabase ?? new Keyspace(), this.#data];
  }

  /** Evicts this key, or a random one that `evictionPolicy` allows. Does nothing if there is none. */
  evict(key?: string): void {
    const isAllowed = (name: string) =>
      this.evictionPolicy === "allkeys-random" || this.#data.entries.get(name)?.endMs !== Infinity;
    const names = this.#data
      .names(this.nowUs())
      .filter((name) => (key === undefined ? isAllowed(name) : name === key));
    if (names.length === 0) return;
    this.#data.entries.delete(this.#prng.pick(names));
    this.#losses++;
    Object.assign(this.#facts, { evictedKeys: this.#facts.evictedKeys + 1 });
  }

  /** @internal `SET <key> <value> NX PX <ttl>` of another library. Returns whether the key has that value now. */
  setIfAbsent(key: string, value: string, ttlMs: number): boolean {
    const nowUs = this.nowUs();
    if (this.#data.peek(key, nowUs) === undefined)
      this.#data.entries.set(key, { value, endMs: Math.floor(nowUs / 1_000) + ttlMs });
    return this.get(key) === value;
  }

  /** @internal The release of another library. */
  deleteIfEqual(key: string, value: string): void {
    if (this.get(key) === value) this.#data.entries.delete(key);
  }

  /** The number of connected subscribers, over all channels. */
  get subscriptions(): number {
    return this.#channels.subscriptions;
  }

  subscribe(channel: string, subscriber: Subscriber): void {
    this.#channels.subscribe(channel, subscriber);
  }

  /** @internal */
  publish(channel: string, message: string): void {
    this.#channels.publish(channel, message, this.noticeWeather);
  }

  /** Promotes a replica with the given data, at the same address and without breaking connections. */
  failOver(disk: Disk): void {
    this.promote();
    this.#restore(disk);
  }

  /** REPLICAOF: the server refuses writes. If `master` is given, it copies that server's data and replication id. */
  demote(master?: SimServer): void {
    Object.assign(this.#facts, { wasReplica: false, isReplica: true, calls: this.#facts.calls + 1 });
    this.refuses = "everything";
    if (master === undefined) this.renewReplicationId();
    else this.copyFrom(master);
  }

  /** @internal A replica catches up with its primary. */
  copyFrom(primary: SimServer): void {
    Object.assign(this.#facts, { replicationId: primary.facts.replicationId });
    this.#data = primary.#data.copy();
    this.#losses++;
  }

  /** @internal A replica reports that it has the whole stream. Its first report follows a new sync. */
  acknowledge(replica: string): void {
    if (!this.acknowledged.has(replica)) this.#facts.syncs++;
    this.acknowledged.set(replica, this.offset);
  }

  /** @internal Resharding: the keys of a hash slot leave `source` for this server. */
  importSlot(slot: number, source: SimServer): void {
    this.#data.take(source.#data, (name) => slotOf(name) === slot);
    this.#losses++;
  }

  /** @internal CLIENT KILL, or the end of the process on a host that stays up. */
  resetConnections(): void {
    for (const connection of this.connections) connection.reset();
  }

  /** REPLICAOF NO ONE. */
  promote(): void {
    const calls = this.#facts.calls + 1;
    const replicationId = this.#prng.hex(40);
    if (this.#facts.isReplica) this.refuses = undefined;
    Object.assign(this.#facts, {
      replicationId,
      wasReplica: true,
      isReplica: false,
      calls,
      primarySince: this.#clock.now(),
    });
  }

  /** A first replica attaches (any backup does so), or an idle backlog is freed: the replication id changes, and no data is lost. */
  renewReplicationId(): void {
    Object.assign(this.#facts, { replicationId: this.#prng.hex(40), wasReplica: false });
  }

  /** Keeps the data for a later start from an old snapshot. */
  takeSnapshot(): void {
    this.#snapshot = this.#data.copy();
  }

  stepClock(ms: number): void {
    this.#clockBase = { ...this.#clockBase, at: this.#clock.now(), wallMs: this.nowUs() / 1_000 + ms };
  }

  setClockRate(rate: number): void {
    this.#clockBase = { at: this.#clock.now(), wallMs: this.nowUs() / 1_000, rate };
  }

  /** Sets the clock to the true time, to the microsecond. */
  setClockRight(): void {
    this.#clockBase = { at: this.#clock.now(), wallMs: EPOCH_MS + this.#clock.now(), rate: 1 };
  }

  /** Redis's expire cycle: drops keys that have expired by now, even if the clock is set back later. */
  expire(): void {
    this.#data.sweep(this.nowUs());
  }

  /** Executes a command now, or once the server is neither paused nor busy. */
  perform(execute: () => void): void {
    if (this.state === "dead") return;
    this.#backlog.push(execute);
    this.#work();
  }

  #work(): void {
    while (this.state === "up" && this.#busyUntil <= this.#clock.now()) {
      const execute = this.#backlog.shift();
      if (execute === undefined) return;
      const wasFree = this.#busyUntil;
      this.beforeCommand?.();
      execute();
      if (this.#busyUntil > wasFree) this.#clock.at(this.#busyUntil, () => this.#work());
    }
  }

  /** Executes a command at once, whatever the server's state. Throws if the simulation lacks the command. */
  execute(command: string, args: readonly (string | number)[], client = ""): Reply {
    const words = [command.toUpperCase(), ...args.map(String)];
    const watching = this.watchers.map((watch) => watch(words));
    const commands = new Commands(this.#data, this.surroundings, this.nowUs());
    const reply = this.replyTo(words, commands);
    const observed = { client, words, calls: commands.calls, writes: commands.writes, reply };
    for (const observe of [...watching, this.onCommand]) observe?.(observed);
    return reply;
  }

  /** @internal */
  get surroundings(): Surroundings {
    const { refuses, isReplica, cluster } = this;
    return {
      refuses,
      isReplica,
      info: (...sections) => infoText(this.#sections(), sections),
      cluster: (subcommand) => {
        const reply = cluster?.describe(subcommand) ?? {
          error: "ERR This instance has cluster support disabled",
        };
        if ("error" in reply) return { err: reply.error };
        return subcommand === "INFO"
          ? `${String(reply.value)}cluster_stats_messages_sent:1\r\n`
          : (reply.value as Value);
      },
      publish: (channel, message) => this.#channels.publish(channel, message, this.noticeWeather),
      refusalOf: cluster && ((key) => cluster.refusalOf(key)),
      random: () => this.#prng.next(),
    };
  }

  /** @internal */
  protected replyTo(words: readonly string[], commands: Commands): Reply {
    const value = this.#run(words, commands);
    if (isFailure(value)) return { error: value.err };
    return { value: typeof value === "object" && value !== null && "ok" in value ? value.ok : value };
  }

  #run(words: readonly string[], commands: Commands): Value {
    const [command = "", first = "", ...rest] = words;
    if (DISABLED.has(command)) return { err: `ERR unknown command '${command}'` };
    if (/^EVAL(SHA)?(_RO)?$/.test(command)) return this.#evaluate(words, commands);
    if (command === "WAIT") return this.replicas;
    if (command === "SCRIPT") return this.#askForScript(first.toUpperCase(), rest);
    if (command === "INFO") this.#makeNoise();
    const value = commands.run(words);
    if (command === "PUBLISH" || commands.writes.length > 0) this.#facts.offset++;
    return value;
  }

  #restore(disk: Disk): void {
    const kept = disk === "old-snapshot" ? this.#snapshot : this.#data;
    this.#data = disk === "nothing" ? new Keyspace() : kept.copy();
    this.#losses++;
  }

  #askForScript(subcommand: string, args: readonly string[]): Value {
    if (subcommand === "EXISTS") return args.map((sha) => Number(this.#scripts.has(sha)));
    return subcommand === "LOAD" ? this.#load(args[0] ?? "") : unsupported(`SCRIPT ${subcommand}`);
  }

  #load(text: string): string {
    const sha = SHAS.get(text) ?? hash("sha1", text);
    SHAS.set(text, sha);
    this.#scripts.set(sha, text);
    return sha;
  }

  #evaluate([command = "", first = "", ...words]: readonly string[], commands: Commands): Value {
    const script = this.#scripts.get(command.includes("SHA") ? first : this.#load(first));
    if (script === undefined) return { err: "NOSCRIPT No matching script. Please use EVAL." };
    this.#facts.offset++;
    if (this.requestMs > 0) this.#busyUntil = this.#clock.now() + this.requestMs * this.weightOf(words);
    return commands.evaluate(script, words, command.endsWith("_RO"));
  }

  #makeNoise(): void {
    if (this.hasNoisyLogins) this.#facts.refusedLogins++;
    if (this.hasNoisyKnocks) this.#facts.knocks++;
  }

  #sections(): Sections {
    const [facts, isCluster] = [this.#facts, this.cluster !== undefined];
    return {
      server: () => [
        `redis_mode:${isCluster ? "cluster" : "standalone"}`,
        `run_id:${facts.runId}`,
        `uptime_in_seconds:${Math.floor(this.uptimeMs / 1_000)}`,
      ],
      memory: () => this.#memoryInfo(),
      stats: () => [
        `rejected_connections:${facts.refusedConnections}`,
        `sync_full:${facts.syncs}`,
        "sync_partial_ok:0",
        `evicted_keys:${facts.evictedKeys}`,
      ],
      replication: () => this.#replicationInfo(),
      commandstats: () => [
        "cmdstat_info:calls=1",
        `cmdstat_${isCluster ? "cluster|failover" : "replicaof"}:calls=${facts.calls}`,
        `cmdstat_flushall:calls=${facts.flushes}`,
      ],
      errorstats: () => [
        `errorstat_NOPROTO:count=${facts.knocks}`,
        `errorstat_WRONGPASS:count=${facts.refusedLogins}`,
      ],
      cluster: () => [`cluster_enabled:${Number(isCluster)}`],
    };
  }

  #memoryInfo(): string[] {
    const isFull = this.refuses === "growth";
    const limit = this.maxMemory || (isFull || this.mayEvict ? SOME_LIMIT_BYTES : 0);
    let used = 0;
    for (const { value } of this.#data.entries.values()) used += KEY_BYTES + ELEMENT_BYTES * sizeOf(value);
    return [
      `used_memory:${isFull ? limit + 1 : Math.min(used, limit || Infinity)}`,
      `maxmemory:${limit}`,
      `maxmemory_policy:${this.mayEvict ? this.evictionPolicy : "noeviction"}`,
    ];
  }

  #replicationInfo(): string[] {
    const { isReplica, replicationId, wasReplica } = this.#facts;
    const replicas = this.hasBacklog ? [...this.acknowledged] : [];
    return [
      `role:${isReplica ? "slave" : "master"}`,
      `connected_slaves:${this.acknowledged.size}`,
      ...replicas.map(
        ([ip, offset], index) =>
          `slave${index}:ip=${this.replicaAddress ?? ip},state=online,offset=${offset}`,
      ),
      `master_replid:${replicationId}`,
      `master_replid2:${(wasReplica && this.hasBacklog ? "1" : "0").repeat(40)}`,
      `master_repl_offset:${this.offset}`,
      `repl_backlog_active:${Number(this.hasBacklog)}`,
    ];
  }
}
