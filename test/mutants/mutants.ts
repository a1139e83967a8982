/**
 * Bugs to be found: each is a small change of the sources that somebody could make, by mistake or to make things simpler, and that breaks
 * a rule the library's promises rest on. What the Lua says is not changed here: a test compares it with node-state.ts, request by request.
 */
import { readFileSync } from "node:fs";

import { ACQUIRE_MUTANTS } from "./acquire.ts";
import { CLOCK_MUTANTS } from "./clock.ts";
import { FLEET_MUTANTS } from "./fleet.ts";
import { LEASE_MUTANTS } from "./lease.ts";
import { MANDATE_MUTANTS } from "./mandate.ts";
import { NODE_MUTANTS } from "./node.ts";
import { PROTOCOL_MUTANTS } from "./protocol.ts";
import { QUARANTINED_EXTENSION_MUTANTS } from "./quarantined-extensions.ts";
import { REDIS_MUTANTS } from "./redis.ts";
import { REST_MUTANTS } from "./rest.ts";
import { TIMING_MUTANTS } from "./timing.ts";
import { TOPOLOGY_MUTANTS } from "./topologies.ts";

export interface Mutant {
  readonly name: string;
  /** The rule of docs/algorithm.md it breaks. */
  readonly rule: string;
  readonly file: string;
  /** Stands in the file exactly once. */
  readonly find: string;
  readonly replace: string;
}

/** A file with other contents. */
export interface Edit {
  readonly file: string;
  readonly source: string;
}

export function editOf({ name, file, find, replace }: Mutant): Edit {
  const parts = readFileSync(file, "utf8").split(find);
  if (parts.length !== 2) throw new Error(`"${name}": its pattern must occur exactly once in ${file}`);
  return { file, source: parts.join(replace) };
}

export const MUTANTS: readonly Mutant[] = [
  ...NODE_MUTANTS,
  ...FLEET_MUTANTS,
  ...MANDATE_MUTANTS,
  ...TOPOLOGY_MUTANTS,
  ...TIMING_MUTANTS,
  ...QUARANTINED_EXTENSION_MUTANTS,
  ...PROTOCOL_MUTANTS,
  ...ACQUIRE_MUTANTS,
  ...LEASE_MUTANTS,
  ...CLOCK_MUTANTS,
  ...REDIS_MUTANTS,
  ...REST_MUTANTS,
];
