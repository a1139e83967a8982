/** A simulated Redis server with its own wall clock and the commands that holdfast uses. It runs the real scripts. */
import { leadMs } from "../../src/clock/validity.ts";
import type { VirtualClock } from "../../src/clock/virtual-clock.ts";
import { ownKeysOf } from "../../src/node/reserved-names.ts";
import { slotOf, tagOf } from "../../src/cluster/slots.ts";
import { isSameIncarnation, type ServerFacts } from "../../src/node/format/admission.ts";
import { isReservation } from "../../src/node/format/claims.ts";
import { OPEN_TIME, OPEN_TIME_SCORE } from "../../src/node/format/queue.ts";
import { isHeldBy, READERS } from "../../src/node/format/readers.ts";
import { LIST_SUFFIX, MARKER_KEY, QUEUE_SUFFIX, taggedKey } from "../../src/node/key-names.ts";
import type { Marker } from "../../src/node/lock-node.ts";
import { parseMarker } from "../../src/node/marker-text.ts";
import { ADMIT_SCRIPT, VOTE_SCRIPT } from "../../src/node/scripts.ts";
import { ADMIT } from "../../src/node/wire/opcodes.ts";
import { decodeAdmission } from "../../src/node/wire/replies.ts";
import { Channels, NO_NOTICE_FAULTS, type NoticeFaults, type Subscriber } from "./channels.ts";
import { type Execution, observeVote } from "./executions.ts";
import type { Prng } from "./prng.ts";
import { Commands, type Surroundings, type WriteRefusal } from "./redis/commands.ts";
import { historyOf, infoOf } from "./redis/info.ts";
import { Keyspace } from "./redis/keyspace.ts";
import { isFailure, type Value } from "./redis/lua.ts";
import { dropClaim, parseVote, shaOf } from "./scripts.ts";

export type { Execution };

export type ServerState = "up" | "paused" | "dead";

/** A node can grant a lock if its clock is within `clockWindowMs` and its incarnation is older than `silenceMs`. */
export interface OpenTerms {
  readonly clockWindowMs: number;
  readonly silenceMs: number;
}

/** The data that a restarted server loads from its disk. */
export type Disk = "everything" | "nothing" | "old-snapshot";

/** Wall clocks start here; any time would do. */
const EPOCH_MS = 1_800_000_000_000;

/** For INFO: the limit of a server that evicts or is full, unless it has its own, and the size of a listed key. */
const SOME_LIMIT_BYTES = 1_000_000;
const KEY_BYTES = 500;

const UNOBSERVED = (): void => {};
const NOT_BEFORE = Object.keys(ADMIT).indexOf("notBeforeUs");

/** The facts that INFO reports about the process. `calls` counts the commands that made it a replica or a master. */
class Facts implements ServerFacts {
  readonly runId: string;
  readonly replicationId: string;
  readonly wasReplica = false;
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

  constructor(prng: Prng, startedAt: number) {
    this.startedAt = startedAt;
    this.runId = prng.hex(40);
    this.replicationId = prng.hex(40);
  }

  get history(): string {
    return `${this.calls}`;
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
  readonly reply: Reply;
}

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
  /** Called with every request of a script, right after its execution. */
  executed: (execution: Execution) => void = UNOBSERVED;
  /** @internal G6: called when a client begins a new incarnation, because it heard from another one `agoMs` ago. */
  superseded: (agoMs: number) => void = () => {};
  noticeWeather: NoticeFaults = NO_NOTICE_FAULTS;
  /** The writes that the server refuses now: at maxmemory, or without its replicas or its disk. */
  refuses: WriteRefusal | undefined;
  /** The number of replicas that acknowledge writes (WAIT). */
  replicas = 0;
  /** @internal Whether INFO reports a backlog and past promotions, so that guarded clients need a mandate (P1). */
  hasBacklog = false;
  /** @internal */
  cluster: ClusterRole | undefined;
  /** @internal What a new connection must log in with. Open connections stay when it changes. */
  password = "";
  /** @internal Another program fails to log in between any two INFO commands. */
  hasNoisyLogins = false;
  /** @internal Another program knocks that often, so that no count tells a probe from it. Two full servers have that effect (P6). */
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
  /** Whether INFO reports a memory policy that may evict locks. `evict` evicts one in any case. */
  mayEvict = false;
  /** @internal The limit that INFO reports. Only `refuses` enforces it. */
  maxMemory = 0;
  /** How long each script request blocks the server, in ms. Default 0. */
  requestMs = 0;
  /** @internal The keys for which the server ignores all claims (Q9), so that a run can compare keys with and without them. */
  ignoresClaimsOn: (key: string) => boolean = () => false;
  readonly #channels: Channels;
  readonly #clock: VirtualClock;
  readonly #prng: Prng;
  readonly #scripts = new Map<string, string>();
  #data = new Keyspace();
  #snapshot = new Keyspace();
  /** The database that SWAPDB exchanges with `#data`; empty at first. */
  #otherDatabase: Keyspace | undefined;
  /** The keys of all requests: candidates for eviction. */
  readonly #locks = new Set<string>();
  readonly #facts: Facts;
  #clockBase = { at: 0, wallMs: EPOCH_MS, rate: 1 };
  /** The commands in the sockets of a stopped or busy process. */
  #backlog: (() => void)[] = [];
  #busyUntil = 0;
  #starts = 0;

  constructor(name: string, clock: VirtualClock, prng: Prng) {
    this.name = name;
    this.#clock = clock;
    this.#prng = prng;
    this.#facts = new Facts(prng, clock.now());
    this.#channels = new Channels(clock, prng);
  }

  /** The facts that INFO reports about the process, which outlive a flush. */
  get facts(): ServerFacts {
    return this.#facts;
  }

  /** @internal */
  get isReplica(): boolean {
    return this.#facts.isReplica;
  }

  /** @internal The end of the replication stream. */
  get offset(): number {
    return this.#facts.offset;
  }

  /** @internal The error with which the server turns a new connection away, if any. `password` is undefined for a knock (P6). */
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

  /** The holder of the key on this server now. */
  holderOf(key: string): string | undefined {
    const nowUs = this.nowUs();
    const [value, { holder }] = [this.#data.textOf(key, nowUs), this.#data.snapshotOf(key, nowUs)];
    return value !== undefined && isReservation(value) ? value : holder;
  }

  /** @internal For how much longer the key is open to all clients, whatever the waiters claim (Q10). */
  openMsOf(key: string): number {
    const score =
      this.#data.setOf(taggedKey(key) + QUEUE_SUFFIX, this.nowUs())?.scoreOf(OPEN_TIME) ?? OPEN_TIME_SCORE;
    return Math.max(0, (score - OPEN_TIME_SCORE) / 2 - this.nowUs() / 1_000);
  }

  /** Whether the holder has the key on this server now, alone or with other readers. */
  isHeldBy(key: string, holder: string): boolean {
    return isHeldBy(this.#data.snapshotOf(key, this.nowUs()), holder);
  }

  /** Whether the server could grant one of these keys to a client other than `holder`. */
  isOpenTo(keys: readonly string[], holder: string, { clockWindowMs, silenceMs }: OpenTerms): boolean {
    const marker = this.#markerFor(keys[0] ?? "");
    const { runId, replicationId, wasReplica, evictedKeys } = this.#facts;
    const facts = {
      runId,
      replicationId,
      wasReplica,
      evictedKeys,
      history: historyOf(this.#facts, this.cluster !== undefined),
    };
    if (this.state === "dead" || marker === undefined || !isSameIncarnation(marker, facts)) return false;
    const isOld = marker.declared === "init" || this.nowUs() >= marker.sinceUs + silenceMs * 1_000;
    const isInTime = clockWindowMs === 0 || Math.abs(this.skewMs) <= clockWindowMs;
    // N7, N8: a fence or floor that is B ahead of the clock leaves no proposal to accept. N4 and N11 rely on that after an early expiry.
    const proposalMax = this.nowUs() + leadMs(clockWindowMs) * 1_000;
    const isFree = (key: string) => {
      const state = this.#data.snapshotOf(key, this.nowUs());
      return !isHeldBy(state, holder) && Math.max(state.fence, marker.floor) < proposalMax;
    };
    return isOld && isInTime && keys.some(isFree);
  }

  /** In a cluster, each hash slot has a marker of its own. */
  #markerFor(key: string): Marker | undefined {
    const name = this.cluster === undefined ? MARKER_KEY : ownKeysOf(tagOf(slotOf(key))).marker;
    return parseMarker(this.#data.textOf(name, this.nowUs()));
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

  /** FLUSHALL: deletes all data, including the marker. The run id stays. */
  flush(): void {
    this.#facts.flushes++;
    this.#data = new Keyspace();
    this.#otherDatabase = undefined;
  }

  /** SWAPDB: exchanges the database of the locks with another one; a second call brings the first back, marker and all. */
  swapDatabases(): void {
    this.#facts.flushes++;
    [this.#data, this.#otherDatabase] = [this.#otherDatabase ?? new Keyspace(), this.#data];
  }

  /** Evicts one lock that is held, as a memory policy may do. */
  evict(): void {
    const held = [...this.#locks].filter((key) => this.holderOf(key) !== undefined);
    const victim = held[this.#prng.int(0, held.length - 1)];
    if (victim === undefined) return;
    this.deleteIfEqual(victim, this.holderOf(victim) ?? "");
    Object.assign(this.#facts, { evictedKeys: this.#facts.evictedKeys + 1 });
  }

  /** @internal `SET <key> <value> NX PX <ttl>` of another library. Returns whether the key has that value now. */
  setIfAbsent(key: string, value: string, ttlMs: number): boolean {
    const nowUs = this.nowUs();
    if (this.#data.peek(key, nowUs) === undefined)
      this.#data.entries.set(key, { value, endMs: Math.floor(nowUs / 1_000) + ttlMs });
    return this.holderOf(key) === value;
  }

  /** @internal Removes a lock as an eviction or another library does: without a tombstone or a notice. */
  deleteIfEqual(key: string, holder: string): void {
    if (holder !== READERS && this.#data.textOf(key, this.nowUs()) === holder) this.#data.entries.delete(key);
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
  }

  /** @internal A replica reports that it has the whole stream. Its first report follows a new sync. */
  acknowledge(replica: string): void {
    if (!this.acknowledged.has(replica)) this.#facts.syncs++;
    this.acknowledged.set(replica, this.offset);
  }

  /** @internal Resharding: the keys of a hash slot leave `source` for this server. */
  importSlot(slot: number, source: SimServer): void {
    this.#data.take(source.#data, (name) => slotOf(name) === slot);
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
    Object.assign(this.#facts, { replicationId, wasReplica: true, isReplica: false, calls });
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

  /** Executes a command at once, whatever the server's state. */
  execute(command: string, args: readonly (string | number)[], client = ""): Reply {
    const calls: (readonly string[])[] = [];
    const reply = this.#execute(command, args, calls);
    this.onCommand?.({ client, words: [command, ...args.map(String)], calls, reply });
    return reply;
  }

  #execute(command: string, args: readonly (string | number)[], calls: (readonly string[])[]): Reply {
    switch (command) {
      case "TIME":
        return { value: [String(Math.floor(this.nowUs() / 1e6)), String(this.nowUs() % 1e6)] };
      case "INFO":
        return { value: this.#info() };
      case "WAIT":
        return { value: this.replicas };
      case "PUBLISH":
        this.#facts.offset++;
        return {
          value: Number(this.#channels.publish(String(args[0]), String(args[1]), this.noticeWeather)),
        };
      case "CLUSTER":
        return (
          this.cluster?.describe(String(args[0])) ?? {
            error: "ERR This instance has cluster support disabled",
          }
        );
      case "SCRIPT":
        return { value: this.#askForScript(String(args[0]), String(args[1])) };
      default:
        return this.#onKeys(command, args.map(String), calls);
    }
  }

  #restore(disk: Disk): void {
    const kept = disk === "old-snapshot" ? this.#snapshot : this.#data;
    this.#data = disk === "nothing" ? new Keyspace() : kept.copy();
  }

  #askForScript(command: string, script: string): unknown {
    return command === "EXISTS" ? [this.#scripts.has(script) ? 1 : 0] : this.#load(script);
  }

  #load(text: string): string {
    const sha = shaOf(text);
    this.#scripts.set(sha, text);
    return sha;
  }

  #onKeys(command: string, [first = "", ...words]: string[], calls: (readonly string[])[]): Reply {
    const script = this.#scripts.get(command === "EVAL" ? this.#load(first) : first);
    if (command === "EVALSHA" && script === undefined)
      return { error: "NOSCRIPT No matching script. Please use EVAL." };
    const error = this.cluster?.refusalOf(script === undefined ? first : (words[1] ?? ""));
    if (error !== undefined) return { error };
    const commands = new Commands(this.#data, this.#surroundings(), this.nowUs(), calls);
    const value =
      script === undefined
        ? commands.run([command, first, ...words])
        : this.#evaluate(commands, script, words);
    return isFailure(value) ? { error: value.err } : { value };
  }

  #surroundings(): Surroundings {
    const { refuses, isReplica } = this;
    return {
      refuses,
      isReplica,
      info: (section) => infoOf(section, this.#facts, { isReplica, isCluster: this.cluster !== undefined }),
      publish: (channel, message) => this.#channels.publish(channel, message, this.noticeWeather),
    };
  }

  #evaluate(commands: Commands, script: string, words: string[]): Value {
    this.#facts.offset++;
    if (script === VOTE_SCRIPT) return this.#vote(commands, words);
    return script === ADMIT_SCRIPT ? this.#admit(commands, words) : commands.evaluate(script, words);
  }

  #admit(commands: Commands, words: readonly string[]): Value {
    const [nowUs, notBeforeUs] = [this.nowUs(), Number(words[2 + NOT_BEFORE])];
    const sinceUs = parseMarker(this.#data.textOf(words[1] ?? "", nowUs))?.sinceUs ?? Infinity;
    const reply = commands.evaluate(ADMIT_SCRIPT, words);
    if (sinceUs < notBeforeUs && decodeAdmission(reply)?.kind === "admitted")
      this.superseded((nowUs - notBeforeUs) / 1_000);
    return reply;
  }

  #vote(commands: Commands, words: string[]): Value {
    const call = parseVote(words);
    this.#busyUntil = this.#clock.now() + this.requestMs * call.parts.length;
    for (const part of call.parts) {
      for (const key of part.request.keys) this.#locks.add(key);
      if (part.request.keys.some(this.ignoresClaimsOn)) dropClaim(part, words);
    }
    if (this.executed === UNOBSERVED) return commands.evaluate(VOTE_SCRIPT, words);
    const place = {
      name: this.name,
      data: this.#data,
      surroundings: this.#surroundings(),
      nowUs: this.nowUs(),
    };
    const executionsIn = observeVote(call, words, place);
    const reply = commands.evaluate(VOTE_SCRIPT, words);
    for (const execution of executionsIn(reply)) this.executed(execution);
    return reply;
  }

  #info(): string {
    if (this.hasNoisyLogins) this.#facts.refusedLogins++;
    if (this.hasNoisyKnocks) this.#facts.knocks++;
    const { runId, isReplica, replicationId, evictedKeys } = this.#facts;
    return [
      `run_id:${runId}`,
      `role:${isReplica ? "slave" : "master"}`,
      `master_replid:${replicationId}`,
      `master_repl_offset:${this.offset}`,
      ...(this.cluster === undefined ? [] : ["redis_mode:cluster"]),
      `uptime_in_seconds:${Math.floor(this.uptimeMs / 1_000)}`,
      `sync_full:${this.#facts.syncs}`,
      "sync_partial_ok:0",
      `connected_slaves:${this.acknowledged.size}`,
      ...(this.hasBacklog ? this.#replicationInfo() : []),
      `evicted_keys:${evictedKeys}`,
      `rejected_connections:${this.#facts.refusedConnections}`,
      `errorstat_WRONGPASS:count=${this.#facts.refusedLogins}`,
      `errorstat_NOPROTO:count=${this.#facts.knocks}`,
      `cmdstat_flushall:calls=${this.#facts.flushes}`,
      ...this.#memoryInfo(),
      "",
    ].join("\r\n");
  }

  #memoryInfo(): string[] {
    const isFull = this.refuses === "growth";
    const limit = this.maxMemory || (isFull || this.mayEvict ? SOME_LIMIT_BYTES : 0);
    const used = this.#listedKeys() * KEY_BYTES;
    return [
      `used_memory:${isFull ? limit + 1 : Math.min(used, limit || Infinity)}`,
      `maxmemory:${limit}`,
      `maxmemory_policy:${this.mayEvict ? "allkeys-lru" : "noeviction"}`,
    ];
  }

  /** lua/record-list.lua describes the scores. That of the tally is negative. */
  #listedKeys(): number {
    let count = 0;
    for (const name of this.#data.entries.keys())
      if (name.endsWith(LIST_SUFFIX))
        for (const [, score] of this.#data.setOf(name, this.nowUs())?.members ?? [])
          count += score < 0 ? 0 : 1 + (score % 1_000);
    return count;
  }

  #replicationInfo(): string[] {
    return [
      ...[...this.acknowledged].map(
        ([ip, offset], index) =>
          `slave${index}:ip=${this.replicaAddress ?? ip},state=online,offset=${offset}`,
      ),
      "repl_backlog_active:1",
      `master_replid2:${Number(this.#facts.wasReplica)}`,
    ];
  }
}
