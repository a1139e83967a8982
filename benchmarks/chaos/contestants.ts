/** The libraries that only the repository compares, through the adapters in ./adapters. The package describes the others. */
import { existsSync, readFileSync } from "node:fs";

import { INSTALLED, JAVA_CLASSES, ROOT } from "./places.ts";
import { ETCD } from "./servers/etcd.ts";
import { ZOOKEEPER } from "./servers/zookeeper.ts";
import { type Contestant, libraryContestant } from "../../src/lab/chaos/compare/contestants.ts";
import { LIBRARIES } from "../../src/lab/chaos/compare/libraries.ts";

type About = Omit<Contestant, "command">;
type Listed = Contestant & { readonly language: string };

const GO_CLOCK = "Go asks the kernel for the time, so its clock cannot be changed alone";
const SOURCES = `${ROOT}benchmarks/chaos/adapters/`;

const REDISSON = "https://redisson.pro/docs/data-and-services/locks-and-synchronizers/";
const SYMFONY = "https://symfony.com/doc/5.4/components/lock.html";

const JAVASCRIPT: readonly About[] = [
  {
    name: "verrou",
    servers: 1,
    settings: "the Redis store; a ttl; acquire with a timeout",
    settingsFrom: "https://verrou.dev/docs/usage",
    promise: "a lock with a ttl",
    promiseFrom: "https://verrou.dev/docs/usage",
  },
  {
    name: "ioredis-lock",
    servers: 1,
    settings: "timeout is the ttl, retries 3, delay 100",
    settingsFrom: "https://www.npmjs.com/package/ioredis-lock#overview",
    promise: "acquire and release as atomic operations; a lock with a timeout",
    promiseFrom: "https://www.npmjs.com/package/ioredis-lock#overview",
  },
  {
    name: "simple-redis-mutex",
    servers: 1,
    settings: "lock with timeout and failAfter, the rest by default",
    settingsFrom: "https://www.npmjs.com/package/simple-redis-mutex#api",
    promise: "a mutex with a timeout as a safety net; fencing tokens",
    promiseFrom: "https://www.npmjs.com/package/simple-redis-mutex",
  },
];

const PYTHON: readonly About[] = [
  {
    name: "redis-py",
    servers: 1,
    settings: "redis.lock with timeout and blocking_timeout",
    settingsFrom: "https://redis.readthedocs.io/en/stable/lock.html",
    promise: "a lock across processes, with a maximum life",
    promiseFrom: "https://redis.readthedocs.io/en/stable/lock.html",
  },
  {
    name: "pottery",
    servers: "any",
    settings: "Redlock with auto_release_time; acquire with a timeout",
    settingsFrom: "https://github.com/brainix/pottery#redlock",
    promise: "a safe and reliable lock, without a single point of failure",
    promiseFrom: "https://github.com/brainix/pottery#redlock",
  },
  {
    name: "redlock-py",
    servers: "any",
    settings: "defaults: 3 tries, 200 ms apart",
    settingsFrom: "https://github.com/SPSCommerce/redlock-py#readme",
    promise:
      "the Redlock algorithm, with a disclaimer that it was not formally analysed; the lock says how long it is valid",
    promiseFrom: "https://github.com/SPSCommerce/redlock-py#readme",
  },
  {
    name: "aioredlock",
    servers: "any",
    settings: "defaults; internal_lock_timeout is the ttl where locks are extended, else lock_timeout",
    settingsFrom: "https://github.com/joanvila/aioredlock#how-it-works",
    promise: "the Redlock algorithm; locks that are extended by themselves",
    promiseFrom: "https://github.com/joanvila/aioredlock/blob/master/CHANGELOG.md#040---2020-01-08",
  },
];

const GO: readonly About[] = [
  {
    name: "redsync",
    servers: "any",
    settings: "defaults, WithExpiry for the ttl",
    settingsFrom: "https://github.com/go-redsync/redsync#usage",
    promise: "the Redlock algorithm, with a disclaimer that it was not formally analysed",
    promiseFrom: "https://github.com/go-redsync/redsync#disclaimer",
    fixedClock: GO_CLOCK,
  },
  {
    name: "bsm/redislock",
    servers: 1,
    settings: "Obtain with LinearBackoff, until the caller's time is over; 100 ms, as in its example Retry",
    settingsFrom: "https://pkg.go.dev/github.com/bsm/redislock#example-Client.Obtain-CustomDeadline",
    promise: "a simple lock with a ttl",
    promiseFrom: "https://github.com/bsm/redislock",
    fixedClock: GO_CLOCK,
  },
];

const JAVA: readonly About[] = [
  {
    name: "Redisson RLock",
    servers: 1,
    settings: "tryLock with a lease time; without one, the watchdog extends the lock, whose time is the ttl",
    settingsFrom: `${REDISSON}#lock`,
    promise: "a lock that a watchdog extends while its holder lives",
    promiseFrom: `${REDISSON}#lock`,
  },
  {
    name: "Redisson MultiLock",
    servers: "any",
    settings: "as RLock, one lock on each server",
    settingsFrom: `${REDISSON}#multilock`,
    promise: "several locks that are handled as a single one",
    promiseFrom: `${REDISSON}#multilock`,
  },
  {
    name: "Redisson FencedLock",
    servers: 1,
    settings: "as RLock, with tryLockAndGetToken",
    settingsFrom: `${REDISSON}#fenced-lock`,
    promise: "as RLock, with fencing tokens",
    promiseFrom: `${REDISSON}#fenced-lock`,
  },
];

const RUST: readonly About[] = [
  {
    name: "rslock",
    servers: "any",
    settings: "defaults; acquire, until the caller's time is over",
    settingsFrom: "https://docs.rs/rslock/0.10.0/rslock/struct.LockManager.html#method.acquire",
    promise: "the Redlock algorithm",
    promiseFrom: "https://github.com/hexcowboy/rslock",
  },
];

const PHP: readonly About[] = [
  {
    name: "Symfony Lock",
    servers: "any",
    settings: "CombinedStore with one RedisStore for each server, and ConsensusStrategy",
    settingsFrom: `${SYMFONY}#combinedstore`,
    promise:
      "one holder, while a minority of the servers fails; the page warns that a server must not lose its data, and asks to keep it down for the longest ttl",
    promiseFrom: `${SYMFONY}#reliability`,
  },
];

/** Servers of other kinds, which agree on every change and write it to disk. They are here to compare with. */
const ETCD_LOCK: About = {
  name: "etcd",
  servers: "any",
  settings: "a Session with the ttl, which renews its lease, and a Mutex; servers with default settings",
  settingsFrom: "https://pkg.go.dev/go.etcd.io/etcd/client/v3/concurrency",
  promise:
    "servers that agree on every change and write it to disk; the lock alone does not exclude others: a resource must check the revision, which is the fence",
  promiseFrom: "https://etcd.io/docs/v3.5/learning/why/#notes-on-the-usage-of-lock-and-lease",
  fixedClock: GO_CLOCK,
};

const ZOOKEEPER_LOCK: About = {
  name: "ZooKeeper",
  servers: "any",
  settings:
    "Curator's InterProcessMutex; the ttl is the session's; ExponentialBackoffRetry(1000, 3); the user is told when the connection is SUSPENDED",
  settingsFrom: "https://curator.apache.org/docs/recipes-shared-reentrant-lock",
  promise:
    "servers that agree on every change and write it to disk; no two clients think at the same time that they hold the lock, if they listen to the state of their connection",
  promiseFrom: "https://curator.apache.org/docs/recipes-shared-reentrant-lock",
};

const reasons = existsSync(`${INSTALLED}installed.json`)
  ? (JSON.parse(readFileSync(`${INSTALLED}installed.json`, "utf8")) as Record<string, string>)
  : {};

/** Why the libraries of a language are not here; undefined if they are. */
function missing(language: string): string | undefined {
  return (reasons[language] ?? "`npm run chaos:libraries` installs it") || undefined;
}

function from(language: string, abouts: readonly About[], ...start: readonly string[]): Listed[] {
  const reason = missing(language.toLowerCase());
  return abouts.map((about) => ({
    ...about,
    language,
    command: [...start, about.name],
    missing: reason ?? about.missing,
  }));
}

const GO_ADAPTER = [`${INSTALLED}go/adapter`];
const JAVA_ADAPTER = ["java", "-cp", JAVA_CLASSES, "Main"];

export const CONTESTANTS: readonly Listed[] = [
  ...LIBRARIES.map((name) => ({ ...libraryContestant(name), language: "JavaScript" })),
  ...from("JavaScript", JAVASCRIPT, process.execPath, `${INSTALLED}javascript/main.mjs`),
  ...from("Python", PYTHON, `${INSTALLED}python/bin/python`, `${SOURCES}python/main.py`),
  ...from("Go", GO, ...GO_ADAPTER),
  ...from("Java", JAVA, ...JAVA_ADAPTER),
  ...from("Rust", RUST, `${INSTALLED}rust/release/adapter`),
  ...from("PHP", PHP, "php", `${SOURCES}php/main.php`),
  ...from("Go", [{ ...ETCD_LOCK, kind: ETCD, missing: missing("etcd") }], ...GO_ADAPTER),
  ...from("Java", [{ ...ZOOKEEPER_LOCK, kind: ZOOKEEPER }], ...JAVA_ADAPTER),
];
