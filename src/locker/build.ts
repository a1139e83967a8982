/** Wires up a shard for its mode. No other file knows all modes. */
import type { AcquirerContext } from "../acquire/acquirer.ts";
import type { Clock, Paced } from "../clock/clock.ts";
import { NodeTime } from "../clock/node-time.ts";
import { RateWatch } from "../clock/rate-watch.ts";
import { Cluster } from "../cluster/cluster.ts";
import { type FleetTerms, RedisFleet } from "../fleet/fleet.ts";
import { listTermsOf } from "../fleet/lists/list-watch.ts";
import { FORGET_AFTER_MS } from "../fleet/schedule/spent-records.ts";
import { clientName } from "../node/client-name.ts";
import type { SafetyTerms } from "../node/configuration.ts";
import type { Fleet, NoticeSource, Part } from "../node/fleet.ts";
import { outageMsOf } from "../node/patience.ts";
import type { LockNode } from "../node/lock-node.ts";
import { memoryFleet } from "../node/memory/memory-fleet.ts";
import type { ShardSettings } from "../options/shard-settings.ts";
import type { LockProtocol } from "../quorum/contract.ts";
import { VotingProtocol } from "../quorum/lock-protocol.ts";
import { Proposals } from "../quorum/proposals.ts";
import type { Voters } from "../quorum/context.ts";
import { Quorum } from "../quorum/polling.ts";
import { quorumOf } from "../node/majority.ts";
import type { NodeInput } from "../redis/connection.ts";
import { createShares } from "../redis/requests/limit.ts";
import { Link } from "../redis/link.ts";
import { Single } from "../single/single.ts";
import type { Environment } from "./environment.ts";

/** The parts that all shards of a locker share. */
export interface ShardContext
  extends
    Omit<AcquirerContext, keyof Voting | "fleetOf">,
    Omit<Environment, "clocks" | "entropy" | "debugging"> {
  readonly clock: Clock & Paced;
  readonly safety: SafetyTerms;
}

type Voting = Pick<
  AcquirerContext,
  "protocol" | "releaseLimit" | "noticeSources" | "quorum" | "fleet" | "nodeTime"
>;

/** The nodes of a shard, and the protocol that asks them. */
export interface Backend extends Voting {
  readonly fleet: Fleet;
  readonly nodeTime?: NodeTime;
  /** The ways to the servers, in the order of `fleet.state()`. */
  readonly links: () => readonly Link[];
  /** The nodes that decide about a key: in a cluster, the master of its slot. */
  readonly fleetOf: (nodeKey: string) => Promise<Part>;
  /** For `doctor`: a grant of this protocol is the vote of one node, not a lock. */
  readonly protocolThrough: (node: LockNode) => LockProtocol;
  /** A key prefix that leads to this node: a hash tag in a cluster, otherwise empty. */
  readonly tagFor: (node: LockNode) => string;
}

export function createBackend(shard: ShardSettings, context: ShardContext): Backend {
  return context.settings.mode === "cluster"
    ? createClusterBackend(shard.nodes, context)
    : createVotingBackend(shard, context);
}

function createVotingBackend({ name: shardName, nodes }: ShardSettings, context: ShardContext): Backend {
  const { settings, safety: rules, clock, entropy } = context;
  const nodeTime = createNodeTime(nodes.length, context);
  const proposals = new Proposals(rules.leadMs);
  const { fleet, links, noticeSources } = createFleet(nodes, context, nodeTime, proposals);
  const roundTripMs = (index: number) => links[index]?.server?.connection.health?.roundTripMs;
  const slower = (ms: number, { isHealthy }: LockNode, index: number) =>
    isHealthy ? Math.max(ms, roundTripMs(index) ?? 0) : Infinity;
  const slowestMs = () => fleet.nodes.reduce(slower, 0);
  const { attachTo, ...limits } = createShares(clock, context.closing, slowestMs);
  attachTo(links);
  const protocolOf = (voters: Voters): LockProtocol =>
    new VotingProtocol({ voters, shardName, rules, clock, entropy, nodeTime, proposals, ...limits });
  const [only] = fleet.nodes;
  const voters =
    settings.mode === "quorum" || only === undefined
      ? new Quorum(fleet.nodes, clock, { roundTripMs })
      : new Single(only, clock);
  return {
    fleet,
    protocol: protocolOf(voters),
    releaseLimit: limits.releaseLimit,
    noticeSources,
    quorum: voters.quorum,
    nodeTime,
    links: () => links,
    fleetOf: () => Promise.resolve(fleet),
    protocolThrough: (node) => protocolOf(new Single(node, clock)),
    tagFor: () => "",
  };
}

function createClusterBackend(seeds: readonly NodeInput[], context: ShardContext): Backend {
  const fleet = fleetTermsOf(context);
  const times = { ...fleet.times, isBusy: true };
  // Each primary limits its own attempts and extensions.
  const { releaseLimit } = createShares(context.clock, context.closing);
  const cluster = new Cluster(seeds, {
    ...context,
    terms: { ...fleet, times },
    createNodeTime: () => createNodeTime(1, context),
  });
  return {
    fleet: cluster,
    protocol: cluster,
    releaseLimit,
    noticeSources: [cluster],
    quorum: 1,
    links: () => cluster.links,
    fleetOf: (nodeKey) => cluster.home(nodeKey),
    protocolThrough: (node) => cluster.protocolThrough(node),
    tagFor: (node) => cluster.tagFor(node),
  };
}

/** The memory mode has no rate watch: its node has the clock of its users. */
function createNodeTime(nodes: number, { clock, events, safety }: ShardContext): NodeTime {
  if (nodes === 0) return new NodeTime(1);
  const changed = (rate: number) => events.emit(() => ({ type: "clock-rate", rate }));
  return new NodeTime(nodes, new RateWatch(nodes, quorumOf(nodes), clock, changed), safety.clockWindowMs);
}

function createFleet(
  nodes: readonly NodeInput[],
  context: ShardContext,
  nodeTime: NodeTime,
  proposals: Proposals,
): Pick<Backend, "fleet" | "noticeSources"> & { readonly links: readonly Link[] } {
  const { settings, clock, background, events, memory } = context;
  if (settings.mode === "memory") {
    const onTime = (nowUs: number) => nodeTime.observe(0, nowUs, clock.coarseNow(), clock.coarseNow());
    const fleet = memoryFleet(memory(), onTime);
    return { fleet, links: [], noticeSources: fleet.nodes };
  }
  const terms = fleetTermsOf(context);
  const links = nodes.map((node) => new Link(terms.servers, node, { ...terms.times, isOneServer: true }));
  const learnFloor = (floor: number) => proposals.learnFloor(floor);
  const lists = listTermsOf(nodes, settings, context.warn);
  const fleet = new RedisFleet(links, { ...terms, learnFloor, lists }, background, nodeTime, events);
  const noticeSources = links.map((link, index): NoticeSource => ({
    supportsStay: true,
    get isListening() {
      return link.isListening;
    },
    listen: (waiter, heard, ready) => link.listen(waiter, heard, ready),
    stopListening: () => link.stopListening(),
    label: (text) => link.label(text),
    ask: (request, reply) => fleet.nodes[index]?.ask(request, reply),
  }));
  return { fleet, links, noticeSources };
}

function fleetTermsOf({
  settings,
  safety,
  servers,
  forgetAfterMs,
  warn,
  watchSchedule,
}: ShardContext): Omit<FleetTerms, "learnFloor"> {
  const { nodeTimeoutMs, connectTimeoutMs, owner, unref } = settings;
  const silenceMs = Math.max(SILENCE_MS_MIN, 4 * nodeTimeoutMs);
  const isExclusive = settings.waitReplicas > 0;
  const times = { connectTimeoutMs, silenceMs, clientName: clientName(owner), isExclusive, unref };
  const keptMs = settings.hasFenceTtl ? Infinity : (forgetAfterMs ?? FORGET_AFTER_MS);
  const nodeTerms = { forgetAfterMs: keptMs, outageMs: outageMsOf(settings) };
  return { safety, servers: servers(), times, watchSchedule, ...nodeTerms, warn };
}

/** Longer than several node timeouts, so that releases can still queue behind their unanswered acquires. */
const SILENCE_MS_MIN = 1_000;
