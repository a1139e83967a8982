/** A simulated primary with replicas, named by Sentinels or by an address. The test decides when each of them learns of a failover. */
import type { SimulatedNode, SimulatedSentinels } from "../../src/for-lab.ts";
import type { SimAdapter } from "./adapter.ts";
import { type Reply, SimServer } from "./server.ts";
import type { Simulation } from "./simulation.ts";

const PRIMARY_NAME = "locks";
export const PORT = 6379;

/** Answers a client's questions. It can be killed, paused and cut off like any server. */
export class SimSentinel extends SimServer {
  /** What it reports as `num-other-sentinels`. */
  others = 0;
  downAfterMs = 5_000;
  /** Changes when it loses its configuration file. */
  id: string = this.name;
  primary: SimServer | undefined;
  epoch = 0;
  /** The process that it last found at the address of the primary. */
  primaryRunId = "";
  #peers: readonly SimSentinel[] = [];

  /** The other Sentinels that it knows, dead ones included. */
  get peers(): readonly SimSentinel[] {
    return this.#peers;
  }

  know(peers: readonly SimSentinel[]): void {
    this.#peers = peers;
    this.others = peers.length;
  }

  /** Names this primary from now on, and announces the switch. */
  switchTo(primary: SimServer, epoch: number): void {
    [this.primary, this.epoch, this.primaryRunId] = [primary, epoch, ""];
    this.publish("+switch-master", `${PRIMARY_NAME} ${primary.name} ${PORT}`);
  }

  protected override replyTo([command, question = ""]: readonly string[]): Reply {
    if (command !== "SENTINEL") return { error: `ERR unknown command '${command}'` };
    return { value: this.#reply(question.toUpperCase()) };
  }

  #reply(question: string): unknown {
    const ip = this.primary?.name ?? "";
    switch (question) {
      case "MYID":
        return this.id;
      case "GET-MASTER-ADDR-BY-NAME":
        return [ip, `${PORT}`];
      case "MASTER":
        return fieldsOf({
          ip,
          runid: this.primaryRunId,
          "down-after-milliseconds": this.downAfterMs,
          "role-reported-time": Math.floor(this.uptimeMs),
          "config-epoch": this.epoch,
          "num-other-sentinels": this.others,
        });
      case "SENTINELS":
        return this.#peers.map(({ name, id, state }) =>
          fieldsOf({ ip: name, runid: id, flags: state === "dead" ? "sentinel,disconnected" : "sentinel" }),
        );
      default:
        return undefined;
    }
  }
}

/** Sentinel describes a server as a flat list of names and values. */
function fieldsOf(fields: Record<string, string | number>): string[] {
  return Object.entries({ ...fields, port: PORT }).flatMap(([name, value]) => [name, String(value)]);
}

/** The node of a client that lists these hosts as its Sentinels. `open` connects to a Sentinel or a server. */
export function sentinelDialler(listed: readonly string[], open: SimulatedSentinels["open"]): SimulatedNode {
  return {
    name: `sentinel:${PRIMARY_NAME}`,
    connectionName: "simulated",
    open: () => Promise.reject(new Error("this node is reached through its Sentinels")),
    sentinels: {
      primaryName: PRIMARY_NAME,
      settings: () => ({ listed: listed.map((host) => ({ host, port: PORT })), discovers: true }),
      translated: (address) => address,
      open,
    },
  };
}

export class SimReplicaSet {
  /** Clients that know this name ask the Sentinels. */
  static readonly BY_SENTINEL = "sentinel";
  /** Clients that know this name connect to `addressed`. */
  static readonly BY_ADDRESS = "address";
  readonly sentinels: readonly SimSentinel[];
  /** Where new connections through the address lead. Open ones stay. */
  addressed: SimServer;

  /** The simulation's first server becomes the primary, and the others its replicas. */
  constructor(simulation: Simulation, sentinels = 3) {
    const { clock, prng, servers, names } = simulation;
    const primary = simulation.server("n1");
    this.addressed = primary;
    for (const server of servers) {
      server.hasBacklog = true;
      if (server !== primary) server.demote(primary);
    }
    this.sentinels = Array.from({ length: sentinels }, (_, index) => {
      const sentinel = new SimSentinel(`s${index + 1}`, clock, prng.fork(`sentinel ${index}`));
      sentinel.others = sentinels - 1;
      sentinel.switchTo(primary, 0);
      return sentinel;
    });
    names.set(SimReplicaSet.BY_ADDRESS, (adapterTo) => ({
      name: SimReplicaSet.BY_ADDRESS,
      connectionName: "simulated",
      open: (terms) => adapterTo(this.addressed).open(terms),
      knock: (terms) => adapterTo(this.addressed).knock(terms),
    }));
    names.set(SimReplicaSet.BY_SENTINEL, (adapterTo) => this.#bySentinel(simulation, adapterTo));
  }

  #bySentinel(simulation: Simulation, adapterTo: (server: SimServer) => SimAdapter): SimulatedNode {
    const hostOf = (host: string) =>
      this.sentinels.find(({ name }) => name === host) ?? simulation.server(host);
    const listed = this.sentinels.map(({ name }) => name);
    return sentinelDialler(listed, (_role, { host }, terms) => adapterTo(hostOf(host)).open(terms));
  }
}
