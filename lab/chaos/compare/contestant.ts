/** One lock of a comparison, and what it may lack. */
import type { Ability } from "../adapters/messages.ts";
import type { OwnScenario } from "../definition/scenario.ts";
import type { Documented } from "./libraries.ts";

export interface Contestant extends Partial<Documented> {
  readonly name: string;
  readonly command: readonly string[];
  /** The number of servers that it was written for. */
  readonly servers: number | "any";
  /** Default: what its adapter says. */
  readonly can?: readonly Ability[];
  /** A module chooses its own TTL. */
  readonly ttlMs?: number;
  /** Defined for a worker, which takes its turns by itself. */
  readonly work?: OwnScenario["work"];
  /** The command of the same library with `enableOfflineQueue: false`. */
  readonly failFast?: readonly string[] | undefined;
  /** The command of the same library with the settings that suit a failover best. */
  readonly forFailover?: readonly string[];
  /** Why it cannot run on this machine. */
  readonly missing?: string | undefined;
}

export const LACKS = {
  quorum: "it uses one server",
  extend: "it has no call that extends a lock",
  keep: "it does not extend locks by itself",
  fence: "it has no fences",
  sentinel: "its adapter does not use Sentinel",
} as const;
