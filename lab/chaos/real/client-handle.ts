/** One client of a scenario in a real world: its process, its wall clock, and its own network to every node. */
import { join } from "node:path";

import { messageOf } from "../../../src/for-lab.ts";
import { quorumOf } from "../../sim/promised.ts";
import type { ClientTerms } from "../client/terms.ts";
import { makeScratch } from "../machine/scratch.ts";
import type { Proxy } from "../network/proxy.ts";
import { clockShimEnv, NodeClock } from "../servers/node-clock.ts";
import type { Contender } from "../adapters/contender.ts";
import { Defect } from "../client/worker.ts";
import type { Client, ClientReports, Launcher } from "../subject/client.ts";
import type { Access } from "./access.ts";

export interface ClientPlan extends Access, ClientReports {
  readonly launch: Launcher;
  readonly terms: Omit<ClientTerms, "life" | "quorum" | "nodeNames" | "locker" | keyof Access> & {
    readonly locker: Omit<ClientTerms["locker"], "nodes">;
  };
  /** The client's one node is whichever server is the primary, so its votes are not those of `n1`. */
  readonly hasReplicas: boolean;
  readonly hasOwnClock: boolean;
  /** Whether the servers were started for this scenario. */
  readonly fresh: boolean;
  /** For the lockers that a user's code creates. */
  readonly variables: Readonly<Record<string, string>>;
}

export class ClientHandle {
  readonly name: string;
  readonly proxies: readonly Proxy[];
  readonly clock: NodeClock | undefined;
  readonly #plan: ClientPlan;
  readonly #removeClock: () => void;
  #starts = 0;
  #process: Client;
  isAlive = true;

  constructor(plan: ClientPlan) {
    this.#plan = plan;
    this.name = plan.terms.name;
    this.proxies = plan.proxies;
    const scratch = plan.hasOwnClock ? makeScratch("clock") : undefined;
    this.clock = scratch && new NodeClock(join(scratch.folder, "clock"));
    this.#removeClock = scratch?.remove ?? (() => {});
    this.#process = this.#spawn();
  }

  /** Defined if the client is an adapter. */
  get contender(): Contender | undefined {
    return this.#process.contender;
  }

  /** Replaces proxy addresses in errors with those of the servers. */
  async call(method: string, ...args: unknown[]): Promise<unknown> {
    try {
      return await this.#process.call(method, ...args);
    } catch (error) {
      if (error instanceof Defect) throw error;
      throw new Error(this.#withServerAddresses(messageOf(error)), { cause: error });
    }
  }

  #withServerAddresses(message: string): string {
    const { urls, servers } = this.#plan;
    let words = message.replaceAll(/\n\s+at .*/g, "").replace(/^Error: /, "");
    urls.forEach((url, index) => (words = words.replaceAll(hostOf(url), hostOf(servers[index] ?? url))));
    return words;
  }

  stop(): void {
    this.#process.pause();
  }

  continue(): void {
    this.#process.resume();
  }

  async kill(): Promise<void> {
    this.isAlive = false;
    await this.#process.kill();
  }

  /** With `ready`, the new process connects but takes no turns. */
  async startAnew(method: "begin" | "ready" = "begin"): Promise<void> {
    await this.#process.kill();
    const process = this.#spawn();
    this.#process = process;
    this.isAlive = true;
    try {
      await process.call(method);
    } catch (error) {
      // Another fault may have killed it before it began.
      if (this.isAlive && this.#process === process) throw error;
    }
  }

  async dispose(): Promise<void> {
    await this.#process.kill();
    await Promise.all(this.proxies.map((proxy) => proxy.close()));
    this.clock?.close();
    this.#removeClock();
  }

  #spawn(): Client {
    const { terms, urls, sentinel, routes, hasReplicas, launch, fresh, defective, refused } = this.#plan;
    const names = urls.map((url, index) => [hostOf(url), hasReplicas ? "primary" : `n${index + 1}`] as const);
    const { mode } = terms.locker;
    const all: ClientTerms = {
      ...terms,
      life: ++this.#starts,
      locker: { ...terms.locker, mode, nodes: sentinel ? [sentinel] : [...urls] },
      servers: urls,
      sentinel,
      routes,
      nodeNames: Object.fromEntries(names),
      quorum: mode === "quorum" ? quorumOf(urls.length) : 1,
    };
    // Suppresses warnings about servers that the scenario took down.
    const quiet = { NODE_NO_WARNINGS: "1" };
    const env = {
      ...quiet,
      ...this.#plan.variables,
      ...(this.clock && clockShimEnv(this.clock.controlFile)),
    };
    return launch({
      ...this.#plan,
      terms: all,
      env,
      // A restarted client must not declare the servers new, which would end their quarantine.
      fresh: fresh && all.life === 1,
      defective: (words) => defective(this.#withServerAddresses(words)),
      refused: (words) => refused(this.#withServerAddresses(words)),
    });
  }
}

function hostOf(address: string): string {
  return new URL(address).host;
}
