/** The start-up settings of a client process. */
import type { ClusterOptions, QuorumOptions, SingleOptions } from "../../../src/index.ts";
import type { Work } from "../definition/scenario.ts";
import type { SentinelOptions } from "../servers/sentinels.ts";
import type { Routes } from "./reroute.ts";

export interface ClientTerms {
  readonly name: string;
  readonly number: number;
  /** Starts at 1 and increases with each restart. */
  readonly life: number;
  readonly seed: string;
  readonly key: string;
  readonly locker: QuorumOptions | SingleOptions | ClusterOptions;
  /** The addresses that this client dials. */
  readonly servers: readonly string[];
  readonly sentinel: SentinelOptions | undefined;
  /** Defined if the sockets of a user's code must be rerouted to its proxies. */
  readonly routes?: Routes | undefined;
  /** By the addresses that this client uses. */
  readonly nodeNames: Readonly<Record<string, string>>;
  readonly quorum: number;
  /** URL of the resource. */
  readonly resource: string;
  readonly work: Work;
  /** Shared with the referee, if the client runs a user's code: it has the trap and the logs. */
  readonly folder?: string | undefined;
}

export interface NodeSighting {
  readonly node: string;
  readonly state: string;
}
