/**
 * Checks the options `nodes` and `shards`.
 * Trusted: the kernel relies on this file to reject options that are out of range, or unsafe together.
 */
import { ConfigError, OptionRangeError } from "../errors.ts";
import { shown } from "../support/text.ts";
import { addressOf } from "../redis/ioredis/client-options.ts";
import { isSentinelUrl, SENTINEL_ADVICE, suggestsSentinel } from "../redis/address/sentinel-url.ts";
import { seedsOf } from "../redis/ioredis/cluster-client.ts";
import type { ClusterInput, NodeInput } from "../redis/connection.ts";
import { KEY_BYTES_MAX } from "../table/names.ts";
import { keyPrefixOf, optionsIn } from "../redis/ioredis/ioredis-dialler.ts";
import { text } from "./checks.ts";
import { faultOfNode, faultOfSeed } from "./node-input.ts";
import type { LockerOptions } from "./options.ts";

const NODES_MAX = 15;
const SHARDS_MAX = 64;
const SHARD_NAME_LENGTH_MAX = 64;

/** Nodes that vote together. */
export interface ShardSettings {
  /** Empty if the locker has no named shards. */
  readonly name: string;
  readonly nodes: readonly NodeInput[];
}

export function checkShards(
  mode: LockerOptions["mode"],
  { nodes, shards }: Record<string, unknown>,
): readonly ShardSettings[] {
  if (mode === "memory") {
    for (const [name, value] of Object.entries({ nodes, shards }))
      if (value !== undefined) throw new ConfigError(`${name} must be absent in memory mode`);
    return [{ name: "", nodes: [] }];
  }
  if (mode === "cluster") {
    if (shards === undefined) return [{ name: "", nodes: seedsOf(checkNodes(mode, "nodes", nodes)) }];
    throw new ConfigError(
      "shards must be absent in cluster mode: a cluster spreads the keys over its servers itself",
    );
  }
  if (shards === undefined) return [{ name: "", nodes: checkNodes(mode, "nodes", nodes) }];
  if (nodes !== undefined) throw new ConfigError("nodes and shards exclude each other; give one of them");
  if (typeof shards !== "object" || shards === null || Array.isArray(shards))
    throw new ConfigError(`shards must be an object of name: nodes, got ${shown(shards)}`);
  return checkNamedShards(mode, Object.entries(shards));
}

function checkNamedShards(mode: "quorum" | "single", entries: [string, unknown][]): ShardSettings[] {
  if (entries.length < 1 || entries.length > SHARDS_MAX)
    throw new OptionRangeError("shards", `be 1 to ${SHARDS_MAX}`, entries.length);
  return entries.map(([name, each]) => {
    if (name.length < 1 || name.length > SHARD_NAME_LENGTH_MAX || !name.isWellFormed())
      throw new OptionRangeError("shards", `have names of 1 to ${SHARD_NAME_LENGTH_MAX} characters`, name);
    // Messages and events show the name.
    if (/:\/\/.*@/s.test(name))
      throw new OptionRangeError("shards", "have names that are no URLs with a login", name);
    return { name, nodes: checkNodes(mode, `shards.${name}`, each) };
  });
}

function checkNodes<Input extends ClusterInput>(
  mode: "quorum" | "single" | "cluster",
  option: string,
  nodes: unknown,
): readonly Input[] {
  if (!Array.isArray(nodes))
    throw new ConfigError(
      `${option} must be an array of URLs, ioredis options or clients, got ${shown(nodes)}`,
    );
  const most = mode === "single" ? 1 : NODES_MAX;
  const rule = mode === "single" ? "be exactly one in single mode" : `be 1 to ${most}`;
  if (nodes.length < 1 || nodes.length > most) {
    const areSentinels = nodes.some((node) => typeof node === "string" && suggestsSentinel(node));
    throw new OptionRangeError(option, areSentinels ? `${rule} [${SENTINEL_ADVICE}]` : rule, nodes.length);
  }
  for (const [index, node] of nodes.entries()) checkNode(mode, option, index, node);
  if (mode === "quorum") refuseSplitSentinels(option, nodes);
  return nodes as Input[];
}

/** Celery and others take one URL for each Sentinel. As a quorum, they would all be one server. */
function refuseSplitSentinels(option: string, nodes: readonly unknown[]): void {
  const primaries = nodes
    .filter((node) => typeof node === "string" && isSentinelUrl(node))
    .map((url) => addressOf(optionsIn(url as string)));
  if (new Set(primaries).size < primaries.length)
    throw new ConfigError(
      `${option}: a primary is named twice, but a quorum needs independent servers; ${SENTINEL_ADVICE}, and mode: "single"`,
    );
}

function checkNode(mode: LockerOptions["mode"], option: string, index: number, node: unknown): void {
  const fault = mode === "cluster" ? faultOfSeed(node) : faultOfNode(node);
  if (fault !== undefined)
    throw new ConfigError(
      `${option} must be URLs like redis://host:6379, ioredis options with a host, clients or adapters; ${option}[${index}]: ${fault}`,
    );
  if (typeof node === "object" && node !== null && "keyPrefix" in node)
    text(`${option}[${index}]: keyPrefix`, node.keyPrefix, "");
}

export function nodePrefixesOf(shards: readonly ShardSettings[], keyPrefix: string): readonly string[] {
  const prefixes = shards.flatMap(({ nodes }) => nodes).map((node) => keyPrefixOf(node) + keyPrefix);
  const long = [keyPrefix, ...prefixes].find((prefix) => Buffer.byteLength(prefix) >= KEY_BYTES_MAX);
  if (long === undefined) return prefixes.length === 0 ? [keyPrefix] : [...new Set(prefixes)];
  const counted = long === keyPrefix ? "" : ", with the keyPrefix of the nodes' client";
  throw new OptionRangeError(
    "keyPrefix",
    `be shorter than ${KEY_BYTES_MAX} bytes${counted}`,
    Buffer.byteLength(long),
  );
}
