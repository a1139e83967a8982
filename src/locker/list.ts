/** `locker.list`: reads every server with the reader of `holdfast list`, over the locker's own connections. */
import { sleep } from "../clock/latch.ts";
import { QuorumUnreachableError } from "../errors.ts";
import { hasPrefix, type ListOptions, matchesFilter } from "../listing/lock-filter.ts";
import {
  isInEveryQuorum,
  type LockView,
  lockView,
  type NodeState,
  type Readings,
} from "../listing/lock-view.ts";
import { NodeReader } from "../listing/node-reader.ts";
import { Listeners } from "../listing/waiters.ts";
import type { FleetNodeState } from "../node/fleet.ts";
import { quorumOf } from "../node/majority.ts";
import { mayHoldOwnData } from "../node/reserved-names.ts";
import { namedOptions, text } from "../options/checks.ts";
import { reportsOfStates } from "../quorum/report.ts";
import type { Link } from "../redis/link.ts";
import { withRemedy } from "../redis/remedies.ts";
import { type Trouble, troubleOf } from "../redis/trouble.ts";
import type { LockerParts } from "./environment.ts";
import type { Shard } from "./shard.ts";

/** One holder of one key, as `locker.list` found it. Pass it to `forceRelease` to end this holder's lock, and no later one. */
export interface ListedLock {
  /** The key or the semaphore's name, without `keyPrefix` and without the prefix of the workspace that listed it. */
  readonly key: string;
  /** The number of the semaphore's permit, from 0; undefined for a lock. */
  readonly permit: number | undefined;
  /** `held`: a quorum names this holder. `unknown`: that depends on nodes that did not reply, or lost their data. */
  readonly state: "held" | "unknown";
  /** The `holder` of its lease. */
  readonly holder: string;
  /** The holder's option `owner`; undefined for another library's lock. */
  readonly owner: string | undefined;
  /** The holder's option `note`, if it gave one. */
  readonly note: string | undefined;
  /** Whether the holder is a reader. Each reader of a key has its own entry. */
  readonly shared: boolean;
  /** The holder's fence; undefined for another library's lock. */
  readonly fence: number | undefined;
  /** The time since the acquire, by the nodes' clocks, in ms; undefined without a fence. */
  readonly ageMs: number | undefined;
  /** The time until the lock expires unless it is extended, in ms; Infinity without a ttl. */
  readonly remainingMs: number;
  /** The living clients that the nodes have queued for this key or permit, longest wait first. */
  readonly waiters: readonly {
    /** The option `owner` of the waiting call. */
    readonly owner: string | undefined;
    /** How long it has waited, in ms. */
    readonly waitedMs: number;
  }[];
}

export function listTerms(given: ListOptions): { prefix: string; owner: string } {
  const { prefix, owner } = namedOptions(given, { prefix: true, owner: true });
  return { prefix: text("prefix", prefix, ""), owner: text("owner", owner, "*") };
}

export async function listLocks(parts: LockerParts, options: ListOptions): Promise<ListedLock[]> {
  const filter = listTerms(options);
  parts.shards.throwIfClosed();
  const locks =
    parts.settings.mode === "memory"
      ? locksInMemory(parts)
      : (await Promise.all(parts.shards.all.map((shard) => locksOn(shard, filter.prefix, parts)))).flat();
  return locks
    .filter((lock) => lock.state !== "minority" && matchesFilter(lock, filter))
    .map(listed)
    .sort((a, b) => (a.key < b.key ? -1 : Number(a.key > b.key) || (a.permit ?? -1) - (b.permit ?? -1)));
}

type Holding = LockView & { readonly shared: boolean };

function listed({
  key,
  permit,
  state,
  holder,
  owner,
  note,
  shared,
  fence,
  ageMs,
  remainingMs,
  waiters,
}: Holding): ListedLock {
  return {
    key: permit?.key ?? key,
    permit: permit?.slot,
    state: state === "held" ? state : "unknown",
    holder,
    owner,
    note,
    shared,
    fence,
    ageMs,
    remainingMs,
    waiters: waiters.map(({ owner, waitedMs }) => ({ owner, waitedMs })),
  };
}

/** Each reader is judged as if it held the key alone. */
function holdingsOf(key: string, states: readonly NodeState[], readings: Readings): Holding[] {
  const lock = lockView(key, "", states, readings);
  if (lock === undefined) return [];
  if (lock.readers.length === 0) return [{ ...lock, shared: false }];
  const byHolder = readings.map((reading) => new Map(reading?.readers?.map((each) => [each.holder, each])));
  return lock.readers.flatMap((reader) => {
    const own = readings.map(
      (each, node) => each && { ...each, readers: [], holder: undefined, ...byHolder[node]?.get(reader) },
    );
    const view = lockView(key, "", states, own);
    return view === undefined ? [] : [{ ...view, shared: true }];
  });
}

function locksInMemory({ memory, settings: { keyPrefix } }: LockerParts): Holding[] {
  const listing = memory().list();
  const [{ nowUs, keys }, listeners] = [listing, new Listeners(listing.listeners)];
  return keys.flatMap(({ name, snapshot, queue }) => {
    if (!name.startsWith(keyPrefix) || mayHoldOwnData(name)) return [];
    const reading = { ...snapshot, nowUs, waiters: listeners.waitersIn(queue, name, nowUs) };
    return holdingsOf(name.slice(keyPrefix.length), [{ node: "memory", state: "admitted" }], [reading]);
  });
}

interface Server {
  readonly link: Link;
  readonly state: FleetNodeState;
}

/** For how long a failed listing is repeated. That outlasts a stall, a reconnect or a moved slot; longer would delay the report of an outage. */
const RETRY_FOR_MS = 2_500;
const RETRY_PAUSE_MS = 100;

async function locksOn(shard: Shard, prefix: string, parts: LockerParts): Promise<Holding[]> {
  const { clock, closing, shards } = parts;
  await shard.opened();
  for (let deadline = Infinity; ; await sleep(clock, RETRY_PAUSE_MS, [closing])) {
    const found = await Promise.all(groupsOf(shard, parts).map((group) => readGroup(group, prefix, parts)));
    shards.throwIfClosed();
    const error = found.find((each) => each instanceof QuorumUnreachableError);
    if (error === undefined) return (found as Holding[][]).flat();
    if (clock.now() >= deadline) throw error;
    deadline = Math.min(deadline, clock.now() + RETRY_FOR_MS);
  }
}

/** The servers that vote together. In a cluster, each master decides alone. */
function groupsOf({ backend, fleet }: Shard, { settings }: LockerParts): Server[][] {
  const links = backend.links();
  const servers = fleet.state().flatMap((state, at) => (links[at] ? [{ link: links[at], state }] : []));
  return settings.mode === "cluster" && servers.length > 0 ? servers.map((server) => [server]) : [servers];
}

const MOVED: Trouble = { cause: "moved", detail: "a hash slot moved during the scan" };

/** The locks of servers that vote together, or an error if a held lock could be missing. */
async function readGroup(
  servers: readonly Server[],
  prefix: string,
  { settings, clock, shards }: LockerParts,
): Promise<Holding[] | QuorumUnreachableError> {
  const troubles = new Map<Server, Trouble>();
  const onEach = <T>(read: (reader: NodeReader) => Promise<T>) =>
    Promise.all(
      servers.map(async (server) => {
        if (troubles.has(server)) return undefined;
        const reading = read(new NodeReader(server.link, settings, clock));
        return reading.catch((error: unknown) => void troubles.set(server, troubleOf(error)));
      }),
    );
  const found = new Set<string>();
  await onEach(async (reader) => {
    for await (const { held } of reader.scan()) {
      shards.throwIfClosed();
      for (const key of held) if (hasPrefix(key, prefix)) found.add(key);
    }
  });
  const keys = [...found];
  const replies = await onEach((reader) => reader.readKeys(keys));
  servers.forEach((server, at) => replies[at]?.includes(undefined) && troubles.set(server, MOVED));
  if (!isInEveryQuorum(servers, (server) => !troubles.has(server))) return tooFewRead(servers, troubles);
  const states = servers.map(({ state }) => state);
  return keys.flatMap((key, at) =>
    holdingsOf(
      key,
      states,
      replies.map((readings) => readings?.[at]),
    ),
  );
}

function tooFewRead(
  servers: readonly Server[],
  troubles: ReadonlyMap<Server, Trouble>,
): QuorumUnreachableError {
  const states = servers.map((server): FleetNodeState => {
    const trouble = troubles.get(server);
    if (trouble === undefined || server.state.state === "unreachable") return server.state;
    const state = server.link.isReady ? "excluded" : "unreachable";
    return { node: server.state.node, state, cause: trouble.cause, detail: withRemedy(trouble) };
  });
  return new QuorumUnreachableError(
    "the locks could not be listed",
    quorumOf(servers.length),
    reportsOfStates(states),
  );
}
