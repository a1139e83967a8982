/**
 * Checks nodes before connecting. Options without an address would reach localhost:6379, where each container may have its own Redis and so
 * its own lock. Messages never show values that may be secrets.
 */
import { shown, shownName } from "../support/text.ts";
import { isClusterClient } from "../redis/ioredis/cluster-client.ts";
import { faultInUrl, isHost, isServerUrl } from "../redis/address/redis-url.ts";
import {
  isSentinelUrl,
  parseSentinelUrl,
  SENTINEL_ADVICE,
  suggestsSentinel,
} from "../redis/address/sentinel-url.ts";
import { isObject } from "./checks.ts";
import { didYouMean } from "./suggestion.ts";

/** The options of ioredis 5 and 6. */
const KNOWN: ReadonlySet<string> = new Set(
  [
    "host port path family db username password credentials tls connectionName keyPrefix keepAlive noDelay Connector",
    "sentinels name role sentinelUsername sentinelPassword sentinelTLS enableTLSForSentinelMode natMap updateSentinels",
    "sentinelRetryStrategy sentinelReconnectStrategy sentinelCommandTimeout sentinelMaxConnections failoverDetector preferredSlaves",
    // Overridden or ignored, but accepted because users share options with other code.
    "retryStrategy reconnectOnError connectTimeout disconnectTimeout commandTimeout socketTimeout blockingTimeout",
    "blockingTimeoutGrace disableClientInfo clientInfoTag autoResubscribe autoResendUnfulfilledCommands readOnly",
    "stringNumbers protocol replyMapping monitor maxRetriesPerRequest maxLoadingRetryTime enableAutoPipelining",
    "autoPipeliningIgnoredCommands offlineQueue commandQueue enableOfflineQueue enableReadyCheck lazyConnect scripts",
    "himportFieldsets showFriendlyErrorStack maintNotifications maintEndpointType maintRelaxedCommandTimeout maintRelaxedSocketTimeout",
  ].flatMap((names) => names.split(" ")),
);

const CLUSTER =
  "a Redis Cluster client is not a node. A cluster spreads keys over servers that fail over to replicas, so its nodes are neither " +
  'independent nor one; give mode: "cluster" for a cluster, or standalone servers';

const CLUSTER_OF_NODE_REDIS =
  'with mode: "cluster", give nodes: nodeRedisCluster(cluster, createClient) from holdfast/node-redis';

const SENTINEL_OF_NODE_REDIS =
  "give the options that name its sentinels, nodeRedisSentinel(options, createClient) from holdfast/node-redis";

const NO_HTTP =
  "holdfast needs a Redis connection, not an HTTP API such as Upstash's: give the database's URL, like rediss://default:password@host:6379";

const NO_CONNECTION_STRING =
  "write a connection string of .NET as redis://:password@host:6379, or with rediss:// for ssl=true";

/** Hints for other libraries' option names. */
const HINTS_BY_OPTION: Readonly<Record<string, string>> = {
  token: NO_HTTP,
  url: "give the URL itself, as a string: nodes: [url]",
  uri: "give the URL itself, as a string: nodes: [uri]",
  href: "give the URL itself, as a string: nodes: [href]",
  socket: "these are options of node-redis; give nodeRedis(createClient(options)) from holdfast/node-redis",
  database: "did you mean db?",
  hostname: "did you mean host?",
  address: "did you mean host?",
  user: "did you mean username?",
  auth: "did you mean password?",
  pass: "did you mean password?",
  ssl: "did you mean tls?",
  masterName: "did you mean name?",
  serviceName: "did you mean name?",
  clusterRetryStrategy: CLUSTER,
  startupNodes: CLUSTER,
  rootNodes: CLUSTER,
  sentinelRootNodes: SENTINEL_OF_NODE_REDIS,
  nodes: "give each of these as a node of its own",
};

/** The end of the error message; undefined for a valid node. */
export function faultOfNode(node: unknown): string | undefined {
  if (typeof node === "string") return faultOfUrl(node);
  const foreign = foreignKind(node);
  if (foreign !== undefined) return `${foreign.kind}: ${foreign.asNode}`;
  if (!isObject(node)) return shown(node);
  if (isIoredisClient(node)) return faultOfClient(node["options"]);
  if (!hasMethods(node, "open")) return faultOfOptions(node);
  return isText(node["name"]) ? undefined : "an adapter without a name: it must have its address there";
}

/** Like `faultOfNode`, in cluster mode. */
export function faultOfSeed(node: unknown): string | undefined {
  if (isClusterClient(node)) return undefined;
  if (isNodeRedisCluster(node)) return `a cluster client of node-redis: ${CLUSTER_OF_NODE_REDIS}`;
  if (typeof node === "string" && isSentinelUrl(node)) return "a Sentinel URL: a cluster has no Sentinels";
  const fault = faultOfNode(node);
  if (fault !== undefined || !isObject(node)) return fault;
  if (hasMethods(node, "open") && !hasMethods(node, "at"))
    return "an adapter that reaches one server only (it has no method at), and a cluster has several";
  return node["sentinels"] ? "options with sentinels: a cluster has none" : undefined;
}

function faultOfUrl(text: string): string | undefined {
  if (isSentinelUrl(text)) {
    const parsed = parseSentinelUrl(text);
    return "fault" in parsed ? `a Sentinel URL: ${parsed.fault}` : undefined;
  }
  if (/^\/[^/]/.test(text) || /^unix:\/\/\/./.test(text)) return faultOfPath(text.replace(/\?.*/s, ""));
  const fault = isServerUrl(text) ? faultInUrl(text) : schemeHint(text);
  if (fault === undefined) return undefined;
  // A lone word is more often the variable of the password than that of the host.
  const value = /^(?!localhost$)[\p{L}_-]+$/u.test(text.trim()) ? "a word" : shown(text);
  return `${value}: ${fault}${suggestsSentinel(text) ? `; ${SENTINEL_ADVICE}` : ""}`;
}

function schemeHint(text: string): string {
  if (text.trim() !== text) return "there is white space around it";
  if (text === "") return "it is empty";
  const rule =
    "it must begin with redis://, rediss://, valkey:// or valkeys://, or with / for a socket's path";
  if (/^https?:/i.test(text)) return `${rule}; ${NO_HTTP}`;
  if (/^ioredis:/i.test(text)) return `${rule}; decode its Base64, and give the options in it as an object`;
  return /(?:^|[,;])\s*\w+=/.test(text) ? `${rule}; ${NO_CONNECTION_STRING}` : rule;
}

/** A node is named by its path in every message, so the path must not carry a password. */
function faultOfPath(path: string): string | undefined {
  const isMore = /[,;&\s]\w+=|:\/\/.*@/s.test(path);
  return isMore ? `${shown(path)}: a socket's path must stand alone; give { path, password }` : undefined;
}

/** ioredis takes any text that is no URL for a host. */
function faultOfClient(options: unknown): string | undefined {
  const { host, path, sentinels, Connector } = isObject(options) ? options : ({} as Unchecked);
  if (Connector || sentinels) return undefined;
  if (isText(path)) return faultOfPath(path);
  return isText(host) ? faultOfHost("a client", host) : undefined;
}

function faultOfHost(owner: string, host: string): string | undefined {
  return isHost(host)
    ? undefined
    : `${owner} whose host is ${shown(host)}: give only a name or an IP address`;
}

function faultOfOptions(options: object): string | undefined {
  // ioredis ignores inherited properties.
  const names = Object.keys(options);
  if (!isPlain(options) && !names.some((name) => KNOWN.has(name)))
    return `${kindOf(options)}: it has no options of ioredis`;
  const unknown =
    Object.keys(HINTS_BY_OPTION).find((name) => names.includes(name)) ??
    names.find((name) => !KNOWN.has(name));
  if (unknown !== undefined) {
    const hint = Object.hasOwn(HINTS_BY_OPTION, unknown)
      ? `: ${HINTS_BY_OPTION[unknown]}`
      : didYouMean(unknown, KNOWN);
    return `the unknown option ${shown(unknown)}${hint}`;
  }
  const { credentials } = options as Unchecked;
  if (credentials === undefined || typeof credentials === "function") return faultOfAddress(options);
  return `options whose credentials are not a function but ${kindOf(credentials)}`;
}

function faultOfAddress(options: object): string | undefined {
  const { host, port, path, sentinels, name, Connector }: Unchecked = { ...options };
  if (typeof Connector === "function") return undefined;
  if (sentinels !== undefined && sentinels !== null) return faultOfSentinels(sentinels, name);
  if (path !== undefined && path !== null)
    return isText(path) ? faultOfPath(path) : `options whose path is ${shown(path)}`;
  if (port !== undefined && !isPort(port)) return `options whose port is ${shown(port)}`;
  if (isText(host)) return faultOfHost("options", host);
  if (Object.hasOwn(options, "host")) return `options whose host is ${shown(host)}`;
  // A port alone is an explicit address on this host.
  return port === undefined ? "options without an address: they need a host, a path or sentinels" : undefined;
}

function faultOfSentinels(sentinels: unknown, name: unknown): string | undefined {
  if (!Array.isArray(sentinels) || sentinels.length === 0)
    return `options whose sentinels are ${Array.isArray(sentinels) ? "an empty array" : shown(sentinels)}`;
  for (const [index, each] of (sentinels as unknown[]).entries()) {
    const place = `options whose sentinels[${index}]`;
    if (typeof each === "string") return `${place} is a string: give { host, port }`;
    const host = isObject(each) ? each["host"] : undefined;
    if (!isText(host)) return `${place} has no host`;
    if (!isHost(host)) return faultOfHost(`options with sentinels[${index}],`, host);
  }
  return isText(name) ? undefined : "options with sentinels that do not name the master: give its name";
}

function isText(value: unknown): value is string {
  return typeof value === "string" && value !== "";
}

function isPort(value: unknown): boolean {
  const port = typeof value === "string" && /^\d+$/.test(value) ? Number(value) : value;
  return typeof port === "number" && Number.isInteger(port) && port > 0 && port < 65_536;
}

/** Describes a value without revealing its content. */
export function kindOf(value: unknown): string {
  const foreign = foreignKind(value);
  if (foreign !== undefined) return foreign.kind;
  if (typeof value === "string") return "a string";
  if (typeof value !== "object" || value === null || isPlain(value)) return shown(value);
  if (isIoredisClient(value)) return "a client of ioredis";
  return `an object of the class ${shownName(classOf(value))}`;
}

interface Foreign {
  readonly kind: string;
  /** The advice if the value was given as a node. */
  readonly asNode: string;
  /** The advice if the value was given to `nodeRedis`. */
  readonly forNodeRedis?: string;
}

export function foreignKind(value: unknown): Foreign | undefined {
  return isObject(value) || typeof value === "function" ? FOREIGN.find(({ is }) => is(value)) : undefined;
}

const ONE_CLIENT =
  "give one client of each server, nodeRedis(createClient(options)) from holdfast/node-redis";

const BUN_CLIENT =
  "holdfast opens its own connections: give the database's URL, as in nodes: [process.env.REDIS_URL]";

/** The first match wins. Matches shapes, because every copy of a library has its own classes. */
const FOREIGN: readonly (Foreign & { readonly is: (value: object) => boolean })[] = [
  { kind: "a function", asNode: "give the client it makes", is: (value) => typeof value === "function" },
  { kind: "an array", asNode: "give each of its entries as a node", is: Array.isArray },
  {
    kind: "a Promise",
    asNode: "await it first",
    forNodeRedis: "await it first",
    is: (value) => hasMethods(value, "then"),
  },
  {
    kind: "a URL object",
    asNode: "give its href",
    is: (value) => "href" in value && "hostname" in value && !isPlain(value),
  },
  {
    kind: "the client of a cluster",
    asNode: CLUSTER,
    forNodeRedis: CLUSTER_OF_NODE_REDIS,
    is: (value) => ("isCluster" in value && value.isCluster === true) || isNodeRedisCluster(value),
  },
  {
    kind: "an ioredis-mock client",
    asNode: 'no server is behind it; for tests without one there is mode: "memory"',
    is: (value) => /RedisMock/.test(classOf(value)),
  },
  {
    kind: "an HTTP client of Upstash",
    asNode: NO_HTTP,
    forNodeRedis: NO_HTTP,
    is: (value) => "client" in value && hasMethods(value, "use", "pipeline", "evalsha"),
  },
  {
    kind: "Bun's RedisClient",
    asNode: BUN_CLIENT,
    forNodeRedis: BUN_CLIENT,
    is: (value) => "bufferedAmount" in value && hasMethods(value, "send", "hmget"),
  },
  {
    kind: "a client of valkey-glide",
    asNode:
      "give its class and configuration, valkeyGlide(GlideClient, configuration) from holdfast/valkey-glide; a cluster client is not a node",
    is: (value) => hasMethods(value, "customCommand", "updateConnectionPassword"),
  },
  {
    kind: "an iovalkey client",
    asNode: "wrap it, iovalkey(client) from holdfast/iovalkey",
    is: isIovalkeyClient,
  },
  {
    kind: "a pool of node-redis",
    asNode: ONE_CLIENT,
    forNodeRedis: "give createClient(options) itself",
    is: (value) => hasMethods(value, "execute") && "idleClients" in value,
  },
  {
    kind: "a Sentinel client of node-redis",
    asNode: SENTINEL_OF_NODE_REDIS,
    forNodeRedis: SENTINEL_OF_NODE_REDIS,
    is: (value) => hasMethods(value, "getSentinelNode"),
  },
  {
    kind: "a client of node-redis",
    asNode: "wrap it, nodeRedis(client) from holdfast/node-redis",
    is: isNodeRedisClient,
  },
  {
    kind: "a client of an older node-redis",
    asNode: "node-redis is supported from version 5 on; or give its server's URL",
    forNodeRedis: "versions below 5 are not supported; give its server's URL to createLocker",
    is: (value) => "connection_options" in value || ("isOpen" in value && hasMethods(value, "duplicate")),
  },
  {
    kind: "a client in the legacy mode of node-redis",
    asNode: "wrap the client it was made of, nodeRedis(client) from holdfast/node-redis",
    forNodeRedis: "give the client it was made of",
    is: (value) => classOf(value) === "RedisLegacyClient",
  },
];

type Unchecked = Readonly<Record<string, unknown>>;

function isIoredisClient(value: unknown): value is Unchecked {
  if (!hasMethods(value, "duplicate", "sendCommand")) return false;
  return typeof value["status"] === "string" && typeof value["options"] === "object";
}

/** Only its URL parser distinguishes iovalkey from ioredis. Versions before 0.4 count as ioredis, and work as such. */
export function isIovalkeyClient(value: unknown): boolean {
  const parser = isIoredisClient(value) ? value["parseOptions"] : undefined;
  return typeof parser === "function" && Function.prototype.toString.call(parser).includes("valkeys");
}

/** Version 5 or later: earlier ones lack `destroy`. */
export function isNodeRedisClient(value: unknown): boolean {
  return (
    hasMethods(value, "duplicate", "sendCommand", "destroy", "pSubscribe", "connect", "select") &&
    "isOpen" in value &&
    !isNodeRedisCluster(value)
  );
}

export function isNodeRedisCluster(value: unknown): boolean {
  return hasMethods(value, "getSlotMaster") || hasMethods(value, "getSlotRandomNode");
}

function hasMethods(value: unknown, ...names: readonly string[]): value is Unchecked {
  return isObject(value) && names.every((name) => name in value && typeof value[name] === "function");
}

/** Works across realms. */
function isPlain(value: object): boolean {
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

function classOf(value: object): string {
  const { constructor } = value;
  return typeof constructor === "function" ? constructor.name : "?";
}
