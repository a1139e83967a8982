/** The lock libraries for Node.js that can be compared: how each is loaded, set up and called, and what its documentation promises. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";

import type { Redis, RedisOptions } from "ioredis";

import { createLocker } from "../../../src/index.ts";
import { quorumOf } from "../../sim/promised.ts";
import type { Ability } from "../adapters/messages.ts";
import type { SentinelOptions } from "../servers/sentinels.ts";
import {
  type Acquire,
  type Binding,
  holdfast,
  redisSemaphore,
  redlock,
  redlockUniversal,
  type Tuning,
} from "./bindings.ts";

/** Its settings and its promise, each with the page that it comes from. */
export type Documented = Readonly<Record<"settings" | "settingsFrom" | "promise" | "promiseFrom", string>>;

interface Description extends Documented {
  /** The name of the package, then aliases. */
  readonly packages: readonly string[];
  readonly versions?: RegExp;
  readonly can: readonly Ability[];
  readonly redisKey?: string;
  readonly binding: Binding | "quorum" | "single";
}

const REDLOCK = "https://github.com/mike-marcacci/node-redlock";
const SESAME = "https://github.com/sesamecare/redlock";
const SEMAPHORE = "https://github.com/swarthy/redis-semaphore";
const UNIVERSAL = "https://github.com/alexpota/redlock-universal";
const RETRIES = "driftFactor 0.01, retryCount 10, retryDelay 200, retryJitter 200";
const MINORITY = "one holder for a time, while a minority of the servers fails";

export const LIBRARIES = [
  "holdfast",
  "holdfast single",
  "redlock 5",
  "redlock 4",
  "@sesamecare-oss/redlock",
  "redis-semaphore",
  "redlock-universal",
] as const;
export type LibraryName = (typeof LIBRARIES)[number];

export const DESCRIPTIONS: Readonly<Record<LibraryName, Description>> = {
  holdfast: {
    packages: ["holdfast"],
    can: ["extend", "keep", "loss", "fence", "quorum", "sentinel"],
    binding: "quorum",
    settings: "defaults, quorum mode",
    settingsFrom: "README.md",
    promise: "one holder, while a minority of the servers fails or loses its data; fences; a signal in time",
    promiseFrom: "docs/safety.md",
  },
  "holdfast single": {
    packages: ["holdfast"],
    can: ["extend", "keep", "loss", "fence", "sentinel"],
    binding: "single",
    settings: 'defaults, single mode; restartGuard: "trust" in the failover scenarios',
    settingsFrom: "README.md",
    promise: "one holder, while the server keeps its data; fences; a signal in time",
    promiseFrom: "docs/safety.md",
  },
  "redlock 5": {
    packages: ["redlock"],
    versions: /^(?![0-4]\.)/,
    can: ["extend", "keep", "loss", "quorum", "sentinel"],
    binding: redlock,
    settings: `${RETRIES}, automaticExtensionThreshold 500; \`using\` where locks are extended`,
    settingsFrom: `${REDLOCK}#configuration`,
    promise: `${MINORITY}; an AbortSignal`,
    promiseFrom: `${REDLOCK}#using-clustersentinel`,
  },
  "redlock 4": {
    packages: ["redlock", "redlock4"],
    versions: /^[0-4]\./,
    can: ["extend", "quorum", "sentinel"],
    binding: redlock,
    settings: RETRIES,
    settingsFrom: `${REDLOCK}/tree/v4.2.0#configuration`,
    promise: MINORITY,
    promiseFrom: `${REDLOCK}/tree/v4.2.0#using-clustersentinel`,
  },
  "@sesamecare-oss/redlock": {
    packages: ["@sesamecare-oss/redlock"],
    can: ["extend", "keep", "loss", "quorum", "sentinel"],
    binding: redlock,
    settings: "as redlock 5",
    settingsFrom: `${SESAME}#configuration`,
    promise: `${MINORITY}; an AbortSignal; its page now recommends redlock-universal instead`,
    promiseFrom: `${SESAME}#using-clustersentinel`,
  },
  "redis-semaphore": {
    packages: ["redis-semaphore"],
    can: ["keep", "loss", "quorum", "sentinel"],
    redisKey: "mutex:{key}",
    binding: redisSemaphore,
    settings:
      "RedlockMutex, on one server Mutex; lockTimeout is the ttl, acquireTimeout the caller's time; refreshInterval 0 where the scenario wants no extension",
    settingsFrom: `${SEMAPHORE}#redlockmutex`,
    promise: "a mutex whose time is renewed; onLockLost when a renewal finds the lock gone",
    promiseFrom: `${SEMAPHORE}#mutex`,
  },
  "redlock-universal": {
    packages: ["redlock-universal"],
    can: ["extend", "keep", "loss", "quorum", "sentinel"],
    binding: redlockUniversal,
    settings: "createRedlock, on one server createLock; ttl; `using` where locks are extended",
    settingsFrom: `${UNIVERSAL}#core-api`,
    promise: "locks that are safe even if servers crash; an AbortSignal",
    promiseFrom: `${UNIVERSAL}#adapters--cluster-support`,
  },
};

export interface Library {
  /** What its documentation asks for once, on new servers. */
  prepare?(): Promise<unknown>;
  readonly acquire: Acquire;
  /** Only of holdfast in `--operations`. */
  probe?(key: string): Promise<object>;
  close(): void;
}

export interface OpenOptions {
  /** For the ioredis clients of the other libraries; holdfast creates its own. */
  readonly client?: Pick<
    RedisOptions,
    "enableOfflineQueue" | "enableAutoPipelining" | "maxRetriesPerRequest"
  >;
  readonly tuning?: Tuning;
  readonly queueLengthMax?: number;
  /** The server is a primary with replicas, behind its address or these Sentinels. */
  readonly failover?: { readonly sentinel: SentinelOptions | undefined; readonly ttlMs?: number } | undefined;
}

export const FAILOVER_TTL_MS = 2_000;

/** The best that ioredis offers: it leaves a primary that Sentinel has replaced, that was demoted, or that no longer replies. */
const FOR_FAILOVER = {
  failoverDetector: true,
  reconnectOnError: (error: Error) => error.message.includes("READONLY") && 2,
  socketTimeout: FAILOVER_TTL_MS / 2,
} as const;

/** Both use one primary in a failover, so they differ by their guard. The proxy moves the address for all clients at once. */
function holdfastOptions(mode: "quorum" | "single", urls: readonly string[], { failover }: OpenOptions) {
  if (failover === undefined) return { mode, nodes: mode === "single" ? urls.slice(0, 1) : [...urls] };
  const { sentinel, ttlMs = FAILOVER_TTL_MS } = failover;
  return {
    mode: "single",
    restartGuard: mode === "quorum" ? "strict" : "trust",
    ttlMs,
    ...(sentinel === undefined ? { nodes: [...urls], addressMoveMs: 0 } : { nodes: [sentinel] }),
  } as const;
}

/** Packages come from the project in the current folder. */
const projectRequire = () => createRequire(join(process.cwd(), "package.json"));
const load = (name: string): Promise<unknown> => import(pathToFileURL(projectRequire().resolve(name)).href);

/** Reads the file, since some packages do not export their package.json. */
function versionOfPackage(name: string): string | undefined {
  const files = (projectRequire().resolve.paths(name) ?? []).map((folder) =>
    join(folder, name, "package.json"),
  );
  const file = files.find((each) => existsSync(each));
  return file && (JSON.parse(readFileSync(file, "utf8")) as { version: string }).version.replace(/^v/, "");
}

export function installed(
  library: LibraryName,
): { readonly name: string; readonly version: string } | undefined {
  const { packages, versions = /./ } = DESCRIPTIONS[library];
  return packages
    .map((name) => ({ name, version: versionOfPackage(name) ?? "" }))
    .find(({ version }) => version !== "" && versions.test(version));
}

export function versionOf(library: LibraryName): string {
  return installed(library)?.version ?? "this build";
}

export async function openLibrary(
  name: LibraryName,
  urls: readonly string[],
  { client = {}, failover, tuning, ...own }: OpenOptions = {},
): Promise<Library> {
  const { binding } = DESCRIPTIONS[name];
  if (typeof binding === "string") {
    const locker = createLocker({ ...holdfastOptions(binding, urls, { failover }), ...own });
    return { prepare: () => locker.init(), acquire: holdfast(locker), close: () => void locker.close() };
  }
  const clients = await openClients(urls, { client, failover });
  const acquire = binding(await load(installed(name)?.name ?? name), clients, tuning);
  return { acquire, close: () => clients.forEach((each) => each.removeAllListeners("end").disconnect()) };
}

async function openClients(
  urls: readonly string[],
  { client = {}, failover }: OpenOptions,
): Promise<Redis[]> {
  // These libraries were written for ioredis 5, which this repository installs under an alias.
  const loaded = (await load(versionOfPackage("ioredis5") === undefined ? "ioredis" : "ioredis5")) as {
    default: typeof Redis;
  };
  const options = { ...client, ...(failover && FOR_FAILOVER) };
  const clients = failover?.sentinel
    ? [new loaded.default({ ...failover.sentinel, ...options })]
    : urls.map((url) => new loaded.default(url, options));
  for (const each of clients) each.on("error", () => {});
  // Without its offline queue, a client rejects commands until it is connected.
  if (client.enableOfflineQueue === false) await mostConnected(clients);
  // ioredis 5 ends for good if a Sentinel announces a switch while it reconnects.
  if (failover?.sentinel)
    for (const each of clients) each.on("end", () => void each.connect().catch(() => {}));
  return clients;
}

/** How long the last clients may take once most are connected. */
const LAGGARDS_MS = 250;

async function mostConnected(clients: readonly Redis[]): Promise<void> {
  let connected = 0;
  await new Promise<void>((resolve) => {
    for (const each of clients)
      each.once("ready", () => {
        if (++connected === clients.length) resolve();
        else if (connected === quorumOf(clients.length)) setTimeout(resolve, LAGGARDS_MS).unref();
      });
  });
}
