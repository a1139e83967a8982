/**
 * A simulated Redis server with its own wall clock and the commands that holdfast uses. It recognizes scripts by their text and runs
 * node-state.ts instead. A test against real servers checks that both behave alike.
 */
import { leadMs } from "../../src/clock/validity.ts";
import type { VirtualClock } from "../../src/clock/virtual-clock.ts";
import { fenceIn, ownerIn } from "../../src/node/holder-parts.ts";
import { LIST_SUFFIX, noticeChannel } from "../../src/node/key-names.ts";
import type { Marker, Request, Vote } from "../../src/node/lock-node.ts";
import {
  keptRecord,
  type MandateRecord,
  mandateText,
  recordMandate,
} from "../../src/redis/mandate/record.ts";
import { markerText } from "../../src/node/marker-text.ts";
import { scoreOf } from "../../src/node/format/claims.ts";
import type { ServerFacts } from "../../src/node/format/admission.ts";
import type { NodeState, WriteRefusal } from "../../src/node/memory/node-state.ts";
import type { ScriptTerms } from "../../src/node/format/terms.ts";
import { OPEN_TIME_SCORE } from "../../src/node/format/queue.ts";
import { isHeldBy } from "../../src/node/format/readers.ts";
import type { Notify } from "../../src/node/memory/wait-queue.ts";
import { STATUS } from "../../src/node/wire/opcodes.ts";
import { failed } from "../../src/node/faults.ts";
import { Channels, NO_NOTICE_FAULTS, type NoticeFaults, type Subscriber } from "./channels.ts";
import { Database } from "./database.ts";
import type { Prng } from "./prng.ts";
import { RecordList } from "./record-list.ts";
import {
  admissionReply,
  inspectionReply,
  KNOWN_SCRIPTS,
  parseCall,
  type ScriptCall,
  shaOf,
  votesReply,
} from "./scripts.ts";

export type ServerState = "up" | "paused" | "dead";

/** The effect of one request on a server's locks. Requests that only touch the queue are not reported. */
export interface Execution {
  readonly server: string;
  readonly request: Extract<Request, { readonly holder: string }>;
  /** @internal What the client has asked the server to check. */
  readonly terms?: ScriptTerms;
  readonly vote: Vote;
  /** The holder of each key, before and after. */
  readonly before: readonly (string | undefined)[];
  readonly after: readonly (string | undefined)[];
  /** The other readers of each key, before and after; undefined where no key is shared. */
  readonly readers: { readonly before: readonly string[][]; readonly after: readonly string[][] } | undefined;
}

/** The holders of a request's keys. For a shared request, other readers do not count as holders. */
interface Holders {
  readonly holders: readonly (string | undefined)[];
  readonly readers: readonly string[][];
}

/** A node can grant a lock if its clock is within `clockWindowMs` and its incarnation is older than `silenceMs`. */
export interface OpenTerms {
  readonly clockWindowMs: number;
  readonly silenceMs: number;
}

/** The data that a restarted server loads from its disk. */
export type Disk = "everything" | "nothing" | "old-snapshot";

/** Wall clocks start here; any time would do. */
const EPOCH_MS = 1_800_000_000_000;

const REFUSALS: Record<WriteRefusal, string> = {
  growth: "OOM command not allowed when used memory > 'maxmemory'.",
  everything: "NOREPLICAS Not enough good replicas to write.",
};

const READ_ONLY = "READONLY You can't write against a read only replica.";

/** For INFO: the limit of a server that evicts or is full, unless it has its own, and the size of a listed key. */
const SOME_LIMIT_BYTES = 1_000_000;
const KEY_BYTES = 500;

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
  /** Called with every request of a script, right after its execution. */
  executed: (execution: Execution) => void = () => {};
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
  #data: Database;
  #markerText: { readonly of: Marker; readonly text: string } | undefined;
  /** P5, by key. A record of another incarnation counts as none, so no data loss needs to clear them. */
  readonly #mandates = new Map<string, MandateRecord>();
  /** N11, by key. FORGET unlists a key that has no record, so no data loss needs to clear them. */
  readonly #lists = new Map<string, RecordList>();
  #snapshot: Database;
  /** The database that SWAPDB exchanges with `#data`; empty at first. */
  #otherDatabase: Database | undefined;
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
    this.#data = this.#emptyData();
    this.#snapshot = this.#data.copy();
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

  /** The holder of the key on this server now. */
  holderOf(key: string): string | undefined {
    return this.#data.of(key).holders([key], this.nowUs())[0];
  }

  /** @internal For how much longer the key is open to all clients, whatever the waiters claim (Q10). */
  openMsOf(key: string): number {
    const score = this.#data.of(key).openTimeOf(key, this.nowUs()) ?? OPEN_TIME_SCORE;
    return Math.max(0, (score - OPEN_TIME_SCORE) / 2 - this.nowUs() / 1_000);
  }

  /** Whether the holder has the key on this server now, alone or with other readers. */
  isHeldBy(key: string, holder: string): boolean {
    const [state] = this.#data.of(key).inspect([key], this.nowUs()).keys;
    return state !== undefined && isHeldBy(state, holder);
  }

  /** Whether the server could grant one of these keys to a client other than `holder`. */
  isOpenTo(keys: readonly string[], holder: string, { clockWindowMs, silenceMs }: OpenTerms): boolean {
    const { isAdmitted, marker } = this.#data.of(keys[0] ?? "");
    if (this.state === "dead" || !isAdmitted || marker === undefined) return false;
    const isOld = marker.declared === "init" || this.nowUs() >= marker.sinceUs + silenceMs * 1_000;
    const isInTime = clockWindowMs === 0 || Math.abs(this.skewMs) <= clockWindowMs;
    const isFree = (key: string) => !this.isHeldBy(key, holder) && this.#hasRoomForFence(key, clockWindowMs);
    return isOld && isInTime && keys.some(isFree);
  }

  /** N7, N8: a fence or floor that is B ahead of the clock leaves no proposal to accept. N4 and N11 rely on that after an early expiry. */
  #hasRoomForFence(key: string, clockWindowMs: number): boolean {
    const { keys, marker } = this.#data.of(key).inspect([key], this.nowUs());
    return Math.max(keys[0]?.fence ?? 0, marker?.floor ?? 0) < this.nowUs() + leadMs(clockWindowMs) * 1_000;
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
    this.#data = this.#emptyData();
    this.#otherDatabase = undefined;
  }

  /** SWAPDB: exchanges the database of the locks with another one; a second call brings the first back, marker and all. */
  swapDatabases(): void {
    this.#facts.flushes++;
    [this.#data, this.#otherDatabase] = [this.#otherDatabase ?? this.#emptyData(), this.#data];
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
    this.#data.of(key).setIfAbsent(key, value, ttlMs, this.nowUs());
    return this.holderOf(key) === value;
  }

  /** @internal Removes a lock as an eviction or another library does: without a tombstone or a notice. */
  deleteIfEqual(key: string, holder: string): void {
    const release = { op: "release", keys: [key], holder, proposal: 0, wakes: false } as const;
    this.#data.of(key).apply(release, NO_TERMS, this.nowUs());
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
    this.#data = primary.#data.copy(this.#facts, this.#notify);
  }

  /** @internal A replica reports that it has the whole stream. Its first report follows a new sync. */
  acknowledge(replica: string): void {
    if (!this.acknowledged.has(replica)) this.#facts.syncs++;
    this.acknowledged.set(replica, this.offset);
  }

  /** @internal Resharding: the keys of a hash slot leave `source` for this server. */
  importSlot(slot: number, source: SimServer): void {
    this.#data.take(slot, source.#data);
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

  execute(command: string, args: readonly (string | number)[]): Reply {
    switch (command) {
      case "TIME":
        return { value: [String(Math.floor(this.nowUs() / 1e6)), String(this.nowUs() % 1e6)] };
      case "INFO":
        return { value: this.#info() };
      case "WAIT":
        return { value: this.replicas };
      case "MGET":
        return this.#readOwnKey(String(args[0]));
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
      case "ZADD":
      case "ZREM":
      case "PEXPIRE":
        return this.#changeList(command, args.map(String));
      case "SCRIPT":
        return { value: this.#askForScript(String(args[0]), String(args[1])) };
      case "EVAL":
        this.#load(String(args[0]));
        return this.#runScript(String(args[0]), args.slice(1));
      case "EVALSHA":
        return this.#runKnownScript(String(args[0]), args.slice(1));
      default:
        return { error: `ERR unknown command '${command}'` };
    }
  }

  #restore(disk: Disk): void {
    const kept = disk === "old-snapshot" ? this.#snapshot : this.#data;
    this.#data = disk === "nothing" ? this.#emptyData() : kept.copy();
  }

  #emptyData(): Database {
    return new Database(this.#facts, this.#notify, () => this.cluster !== undefined);
  }

  #readOwnKey(key: string): Reply {
    const error = this.cluster?.refusalOf(key);
    if (error !== undefined) return { error };
    const record = this.#mandates.get(key);
    if (record !== undefined) return { value: [mandateText(record)] };
    const { marker } = this.#data.of(key);
    return { value: [marker === undefined ? null : markerText(marker)] };
  }

  /** Outside of scripts, clients write only to the list of crowded slots (N11). */
  #changeList(command: string, [key = "", first = "", second = ""]: readonly string[]): Reply {
    const error = this.cluster?.refusalOf(key);
    if (error !== undefined) return { error };
    if (command === "ZADD") this.#list(key).scores.set(second, Number(first));
    if (command === "ZREM") this.#list(key).scores.delete(first);
    return { value: 1 };
  }

  get #refuses(): WriteRefusal | undefined {
    return this.isReplica ? "everything" : this.refuses;
  }

  get #writeError(): string {
    return this.isReplica ? READ_ONLY : REFUSALS[this.refuses ?? "everything"];
  }

  readonly #notify: Notify = (waiter, key) =>
    this.#channels.publish(noticeChannel(waiter), key, this.noticeWeather);

  #askForScript(command: string, script: string): unknown {
    return command === "EXISTS" ? [this.#scripts.has(script) ? 1 : 0] : this.#load(script);
  }

  #load(text: string): string {
    const sha = shaOf(text);
    this.#scripts.set(sha, text);
    return sha;
  }

  #runKnownScript(sha: string, args: readonly (string | number)[]): Reply {
    const text = this.#scripts.get(sha);
    if (text === undefined) return { error: "NOSCRIPT No matching script. Please use EVAL." };
    return this.#runScript(text, args);
  }

  #runScript(text: string, args: readonly (string | number)[]): Reply {
    const script = KNOWN_SCRIPTS.get(text);
    if (script === undefined) return { error: "ERR this simulated server runs only holdfast's scripts" };
    const call = parseCall(script, args);
    const firstKey = String(args[1]);
    const error = this.cluster?.refusalOf(firstKey) ?? this.#refusalOf(call);
    return error === undefined ? { value: this.#apply(call, firstKey) } : { error };
  }

  /** These scripts fail as a whole. The others report a refused write in their reply. */
  #refusalOf({ kind }: ScriptCall): string | undefined {
    if (this.isReplica) return kind === "admit" || kind === "mandate" ? READ_ONLY : undefined;
    return kind === "admit" && this.refuses !== undefined ? REFUSALS[this.refuses] : undefined;
  }

  #admit({ request, terms }: ScriptCall & { kind: "admit" }, data: NodeState, nowUs: number): unknown {
    const isTooOld = (data.marker?.sinceUs ?? Infinity) < request.notBeforeUs;
    const admission = data.admit(request, terms, nowUs);
    if (admission.kind === "admitted" && isTooOld) this.superseded((nowUs - request.notBeforeUs) / 1_000);
    return admissionReply(admission);
  }

  #recordMandate(call: ScriptCall & { kind: "mandate" }, data: NodeState, nowUs: number): unknown {
    const old = this.#mandates.get(call.key);
    const record = recordMandate(old, call, nowUs);
    if ("detail" in record) return STATUS.clock;
    this.#mandates.set(call.key, keptRecord(old, record, data.marker?.incarnation));
    return mandateText(record);
  }

  /** All keys of a call are in the hash slot of its first. */
  #apply(call: ScriptCall, firstKey: string): unknown {
    const nowUs = this.nowUs();
    const data = this.#data.of(firstKey);
    this.#facts.offset++;
    switch (call.kind) {
      case "vote":
        this.#busyUntil = this.#clock.now() + this.requestMs * call.requests.length;
        return votesReply(nowUs, this.#votes(call, firstKey, nowUs), this.#markerUpdateFor(call, data));
      case "lone release":
        this.#busyUntil = this.#clock.now() + this.requestMs;
        if (this.#refuses === "everything" || !data.isPlainRelease(call.request, nowUs)) return 0;
        return "woke" in this.#vote(call.request, NO_TERMS, nowUs) ? 2 : 1;
      case "admit":
        return this.#admit(call, data, nowUs);
      case "mandate":
        return this.#recordMandate(call, data, nowUs);
      case "forget": {
        data.refuses = this.#refuses;
        const count = data.forget(call.request, nowUs);
        this.#list(firstKey + LIST_SUFFIX).update(call.request, data, nowUs);
        return count;
      }
      case "spent":
        return this.#list(firstKey).takeDue(call.request, nowUs);
      case "inspect":
        return inspectionReply(data.inspect(call.keys, nowUs));
    }
  }

  #list(name: string): RecordList {
    const list = this.#lists.get(name) ?? new RecordList();
    this.#lists.set(name, list);
    return list;
  }

  #votes(
    { requests, terms, listsAtUs }: ScriptCall & { kind: "vote" },
    markerKey: string,
    nowUs: number,
  ): Vote[] {
    const data = this.#data.of(markerKey);
    const hasRecord = (key: string) => data.recordOf(key, nowUs).fence > 0;
    const unrecorded = requests.flatMap(({ keys }) => keys.filter((key) => !hasRecord(key)));
    const votes = requests.map((request) => this.#vote(request, terms, nowUs));
    if (listsAtUs !== undefined && unrecorded.length > 0)
      this.#list(markerKey + LIST_SUFFIX).add(unrecorded.filter(hasRecord), Math.min(listsAtUs, nowUs));
    return votes;
  }

  /** The marker's text, if the client knows this incarnation but its copy is outdated. */
  #markerUpdateFor({ known, terms }: ScriptCall & { kind: "vote" }, data: NodeState): string | undefined {
    const { isAdmitted, marker } = data;
    if (!isAdmitted || marker?.incarnation !== terms.incarnation) return undefined;
    // Markers are immutable, so identity is a valid cache key.
    if (this.#markerText?.of !== marker) this.#markerText = { of: marker, text: markerText(marker) };
    const { text } = this.#markerText;
    return text === known ? undefined : text;
  }

  #vote(request: Request, terms: ScriptTerms, nowUs: number): Vote {
    const before = this.#holdersFor(request, nowUs);
    for (const key of request.keys) this.#locks.add(key);
    const data = this.#data.of(request.keys[0] ?? "");
    data.refuses = this.#refuses;
    const obeyed = request.keys.some(this.ignoresClaimsOn) ? withoutClaim(request) : request;
    const applied = data.apply(obeyed, terms, nowUs);
    const vote = applied.kind === "faulted" ? failed(this.#writeError) : applied;
    if (!("holder" in request)) return vote;
    const after = vote.kind === "granted" ? this.#holdersFor(request, nowUs) : before;
    const isShared = [before, after].some(({ readers }) => readers.some(({ length }) => length > 0));
    const readers = isShared ? { before: before.readers, after: after.readers } : undefined;
    const holders = { before: before.holders, after: after.holders, readers };
    this.executed({ server: this.name, request, terms, vote, ...holders });
    return vote;
  }

  #holdersFor(request: Request, nowUs: number): Holders {
    const holder = "holder" in request ? request.holder : "";
    const shared = "shared" in request ? (request.shared ?? []) : [];
    const { keys } = this.#data.of(request.keys[0] ?? "").inspect(request.keys, nowUs);
    const holders = keys.map((key, index) => {
      if (isHeldBy(key, holder)) return holder;
      if (key.readers !== undefined && shared.includes(request.keys[index] ?? "")) return undefined;
      return isKeptForWriter(key.holder) ? undefined : key.holder;
    });
    const readers = keys.map((key) =>
      (key.readers ?? []).map((reader) => reader.holder).filter((each) => each !== holder),
    );
    return { holders, readers };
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
    let used = 0;
    for (const { size } of this.#lists.values()) used += size * KEY_BYTES;
    return [
      `used_memory:${isFull ? limit + 1 : Math.min(used, limit || Infinity)}`,
      `maxmemory:${limit}`,
      `maxmemory_policy:${this.mayEvict ? "allkeys-lru" : "noeviction"}`,
    ];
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

/** For releases that write no tombstone. */
const NO_TERMS: ScriptTerms = {
  incarnation: "",
  clockWindowMs: 0,
  leadMs: 0,
  fenceTtlMs: 0,
  lingerMs: 0,
  quarantineMs: 0,
};

/** J7: the key is reserved for a waiting writer, and has no holder. */
function isKeptForWriter(holder: string | undefined): boolean {
  return holder !== undefined && ownerIn(holder) !== undefined && fenceIn(holder) === undefined;
}

function withoutClaim(request: Request): Request {
  if (request.op === "acquire" && request.waiter !== undefined)
    return { ...request, waiter: { ...request.waiter, sinceUs: scoreOf(request.waiter.sinceUs) } };
  if (request.op === "stay" && request.sinceUs !== undefined)
    return { ...request, sinceUs: scoreOf(request.sinceUs) };
  return request;
}
