/** The public surface of holdfast: names that are not exported here may change at any time. */

// Locks
export { createLocker, Locker, type Locks, type Workspace } from "./locker/locker.ts";
export { type Closable, closeOnSignals, type CloseOnSignalsOptions } from "./locker/close-on-signals.ts";
export type { Attempt } from "./waiting/failures.ts";
export type { Lease } from "./lease/lease.ts";
export type { LeaseToken, ReleaseOptions } from "./lease/terms.ts";
export type { NamedLock } from "./locker/named-lock.ts";
export type { RunResult } from "./locker/try-using.ts";
export type { OncePer, OncePerOptions } from "./recipes/periods/once-per.ts";
export type { Term } from "./recipes/leader/lead.ts";
export type { Leader } from "./recipes/leader/leader-of.ts";
export type {
  Permit,
  PermitAttempt,
  PermitOptions,
  Semaphore,
  SemaphoreInspection,
  TryPermitOptions,
} from "./recipes/semaphore/semaphore.ts";
export type { ReleaseReport } from "./quorum/lock.ts";
export type { Inspection, NodeInspection, Reader } from "./recipes/inspection.ts";
export type { ListOptions } from "./recipes/lock-filter.ts";
export type { ListedLock } from "./recipes/list.ts";
export type { HeldBy } from "./recipes/force-release.ts";
export type { FleetNodeState } from "./quorum/fleet.ts";

// Configuration
export type * from "./options/options.ts";
export type { TryUsingOptions, UsingOptions } from "./options/call-options.ts";
export type { ComputeOptions } from "./recipes/compute-once.ts";
export type {
  ClientAdapter,
  ClientSession,
  NodeCredentials,
  ClusterInput,
  NodeInput,
  RedisClusterClient,
  RedisClient,
  RedisNodeOptions,
  SessionTerms,
} from "./redis/connection.ts";
export { exponentialRetry, fixedRetry } from "./options/retry-strategies.ts";
export type { RedlockRetry, RetryFunction, RetryState, RetryStrategy } from "./options/retry-strategies.ts";
export { loadConfig, type ConfigSources } from "./options/load-config.ts";

// Errors
export {
  AcquireTimeoutError,
  ConfigError,
  DeadlockError,
  HoldfastError,
  type HoldfastErrorCode,
  isHoldfastError,
  LeaseLostError,
  LockerClosedError,
  type LossCause,
  type NodeReport,
  OptionRangeError,
  QueueFullError,
  QuorumUnreachableError,
  UpgradeError,
} from "./errors.ts";

// Events
export { CHANNEL_NAME, type HoldfastEvent, type Observer } from "./events.ts";
export { logObserver, type LogOptions } from "./observe/log.ts";
