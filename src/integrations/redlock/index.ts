/** `holdfast/redlock`: the API of redlock 4 and 5 over holdfast. docs/migrating.md lists the differences. */
export type { RedisClient } from "../../redis/connection.ts";
export type { Callback } from "./callbacks.ts";
export type { RedlockClient } from "./clients.ts";
export {
  type ClientExecutionResult,
  ExecutionError,
  ExecutionError as LockError,
  type ExecutionResult,
  type ExecutionStats,
  ResourceLockedError,
} from "./errors.ts";
export { Lock, Redlock, Redlock as default, type RedlockUsingContext } from "./redlock.ts";
export type { HoldfastSettings, Options, Settings } from "./settings.ts";
export type { RedlockAbortSignal } from "./signal.ts";
