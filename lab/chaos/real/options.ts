/** Where a real world gets its servers, and what it must be able to do to them. */
import type { Ability } from "../definition/faults.ts";
import type { StartServers } from "../servers/server-node.ts";

export interface RealWorldOptions {
  /** URLs of existing nodes; by default the world starts servers. */
  readonly urls?: readonly string[] | undefined;
  /** Default: local processes, in network namespaces if the scenario loses packets. */
  readonly start?: StartServers | undefined;
  /** For a script, whose faults are not known from steps. */
  readonly needs?: readonly Ability[] | undefined;
}
