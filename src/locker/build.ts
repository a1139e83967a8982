/**
 * How the nodes of a shard become those who decide about its keys: the one place that knows the modes. In memory mode this is the memory of the
 * process, in single mode one server, in quorum mode the majority of several, and in cluster mode the master of the key's slot.
 */
import type { AcquirerContext } from "../acquire/acquirer.ts";
import type { Clock, Paced } from "../clock/clock.ts";
import { NodeTime } from "../clock/node-time.ts";
import { RateWatch } from "../clock/rate-watch.ts";
import { leadMs } from "../clock/validity.ts";
import { Cluster } from "../cluster/cluster.ts";
import { type FleetTerms, RedisFleet } from "../fleet/fleet.ts";
import { FORGET_AFTER_MS } from "../fleet/spent-records.ts";
import { clientName } from "../node/client-name.ts";
import type { Fleet, LockNode, NoticeSource } from "../node/lock-node.ts";
import { memoryFleet } from "../node/memory-node.ts";
import { AttemptLimit } from "../protocol/attempt-limit.ts";
import type { LockProtocol } from "../protocol/contract.ts";
import type { ProtocolContext } from "../protocol/held-lock.ts";
import { VotingProtocol } from "../protocol/lock-protocol.ts";
import { Proposals } from "../protocol/proposals.ts";
import type { Voters } from "../protocol/voters.ts";
import { Quorum } from "../quorum/quorum.ts";
import { quorumOf } from "../quorum/tally.ts";
import type { NodeInput } from "../redis/connection.ts";
import { transportOf } from "../redis/transport.ts";
import { Single } from "../single/single.ts";
import { ownLimits } from "./common-limits.ts";
import type { Environment } from "./environment.ts";

/** The parts that all shards of a locker share. */
export interface ShardContext
  extends Omit<AcquirerContext, keyof Voting>, Omit<Environment, "clocks" | "entropy" | "debugging"> {
  readonly clock: Clock & Paced;
}

type Voting = Pick<AcquirerContext, "protocol" | "noticeSources" | "quorum" | "fleet" | "nodeTime">;

/** Those who decide about the keys of a shard. */
export interface Deciders extends Voting {
  readonly fleet: Fleet;
  readonly nodeTime?: NodeTime;
  /** The nodes that decide about a key: in a cluster, the master of its slot. */
  readonly homeOf: (nodeKey: string) => Promise<Fleet>;
  /** The protocol with this node as its only voter, for checks of single nodes: a grant is the vote of one node, not of a quorum. */
  readonly protocolThrough: (node: LockNode) => LockProtocol;
  /** The beginning of keys about which this node decides: a hash tag in a cluster, and nothing elsewhere. */
  readonly tagFor: (node: LockNode) => string;
}

export function decidersOf(nodes: readonly NodeInput[], context: ShardContext): Deciders {
  return context.settings.mode === "cluster" ? clusterOf(nodes, context) : votersOf(nodes, context);
}

function votersOf(nodes: readonly NodeInput[], context: ShardContext): Deciders {
  const { settings: rules, clock, entropy } = context;
  const nodeTime = createNodeTime(nodes.length, context);
  const proposals = new Proposals(leadMs(rules.clockWindowMs));
  const fleet = createFleet(nodes, context, nodeTime, proposals);
  const protocolOf = (voters: Voters): LockProtocol => {
    const limits = limitsOf(context, voters.nodes, () => attemptsNeeded(voters.nodes, nodeTime));
    return new VotingProtocol({ voters, rules, clock, entropy, nodeTime, proposals, ...limits });
  };
  const [only] = fleet.nodes;
  const voters =
    rules.mode === "quorum" || only === undefined
      ? new Quorum(fleet.nodes, clock, nodeTime, rules.clockWindowMs)
      : new Single(only, clock);
  return {
    fleet,
    protocol: protocolOf(voters),
    noticeSources: fleet.nodes,
    quorum: voters.quorum,
    nodeTime,
    homeOf: () => Promise.resolve(fleet),
    protocolThrough: (node) => protocolOf(new Single(node, clock)),
    tagFor: () => "",
  };
}

function clusterOf(seeds: readonly NodeInput[], context: ShardContext): Deciders {
  const { settings } = context;
  const { mandateMs = 0 } = settings;
  const fleet = fleetTermsOf(context, 1);
  const times = { ...fleet.times, isBusy: true };
  const cluster = new Cluster(seeds, {
    ...context,
    terms: { ...settings, ...fleet, times, mandateMs, serverMode: "cluster" },
    ...limitsOf(context, []),
    createNodeTime: () => createNodeTime(1, context),
  });
  return {
    fleet: cluster,
    protocol: cluster,
    noticeSources: [cluster],
    quorum: 1,
    homeOf: (nodeKey) => cluster.home(nodeKey),
    protocolThrough: (node) => cluster.protocolThrough(node),
    tagFor: (node) => cluster.tagFor(node),
  };
}

/** The memory mode has no rate watch: its node has the clock of its users. */
function createNodeTime(nodes: number, { clock, events }: ShardContext): NodeTime {
  if (nodes === 0) return new NodeTime(1);
  const changed = (rate: number) => events.emit(() => ({ type: "clock-rate", rate }));
  return new NodeTime(nodes, new RateWatch(nodes, quorumOf(nodes), clock, changed));
}

/** C8: a process that is too busy for both keeps the leases that it has, and gets no new ones meanwhile. */
function limitsOf(
  { clock, closing, settings, commonLimits }: ShardContext,
  nodes: readonly LockNode[],
  enough?: () => number,
): Pick<ProtocolContext, "attemptLimit" | "extensionLimit"> {
  const servers = settings.mode === "memory" ? [] : nodes.map(({ name }) => name).sort();
  const common = servers.length > 0 ? commonLimits?.(servers.join(" ")) : undefined;
  const { attempts, extensions } = common ?? ownLimits();
  const extensionLimit = new AttemptLimit(clock, EXTENSIONS_MAX, undefined, undefined, extensions);
  const attemptLimit = new AttemptLimit(clock, undefined, extensionLimit, enough, attempts);
  const close = (): void => {
    extensionLimit.close();
    attemptLimit.close();
  };
  if (common !== undefined) closing.addEventListener("abort", close, { once: true });
  return { attemptLimit, extensionLimit };
}

/** C8: more where the nodes are far away, or one of them is silent. Attempts then take time, and little work. */
function attemptsNeeded(nodes: readonly LockNode[], nodeTime: NodeTime): number {
  const roundTrips = nodes.map(({ isHealthy }, index) =>
    isHealthy ? (nodeTime.roundTripMs(index) ?? Infinity) : Infinity,
  );
  return ATTEMPTS_PER_MS * Math.max(...roundTrips);
}

const ATTEMPTS_PER_MS = 64;

/** Enough to keep a server busy; more would only wait there. */
const EXTENSIONS_MAX = 256;

function createFleet(
  nodes: readonly NodeInput[],
  context: ShardContext,
  nodeTime: NodeTime,
  proposals: Proposals,
): Fleet & { readonly nodes: readonly NoticeSource[] } {
  const { settings, clock, background, events, memory } = context;
  if (settings.mode === "memory") {
    const toldTime = (nowUs: number) => nodeTime.observe(0, nowUs, clock.coarseNow(), clock.coarseNow());
    return memoryFleet(memory(settings.fenceTtlMs), toldTime);
  }
  const terms = fleetTermsOf(context, quorumOf(nodes.length));
  return new RedisFleet(
    nodes.map((node) => transportOf(node, terms.times, background)),
    { ...terms, learnFloor: (floor) => proposals.learnFloor(floor) },
    background,
    nodeTime,
    events,
  );
}

function fleetTermsOf(
  { settings, entropy, forgetAfterMs }: ShardContext,
  quorum: number,
): Omit<FleetTerms, "learnFloor"> {
  const { nodeTimeoutMs, connectTimeoutMs, owner, readOnly, unref } = settings;
  const silenceMs = Math.max(SILENCE_MS_MIN, 4 * nodeTimeoutMs);
  const chance = () => entropy.random();
  const times = { connectTimeoutMs, silenceMs, clientName: clientName(owner), chance, unref };
  const keptMs = settings.hasFenceTtl ? Infinity : (forgetAfterMs ?? FORGET_AFTER_MS);
  return { ...settings, quorum, admits: !readOnly, times, forgetAfterMs: keptMs };
}

/** A connection is given up only after several unanswered requests: until then their releases can queue behind them. */
const SILENCE_MS_MIN = 1_000;
