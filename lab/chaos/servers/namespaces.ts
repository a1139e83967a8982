/** A bridged network namespace per server, to drop individual packets, which a TCP proxy cannot. Needs Linux, root, `ip` and `nft`. */
import { spawnSync } from "node:child_process";
import { randomInt } from "node:crypto";

import { undoWhenWeExit } from "../machine/mortality.ts";
import { onPath } from "../machine/on-path.ts";
import { type Cluster, started, together } from "./cluster.ts";
import { type ClusterOptions, ServerNode, type ServerPlace } from "./server-node.ts";
import { messageOf } from "../../../src/for-lab.ts";

const PORT = 6379;
/** Each cluster has one third octet of 10.77.0.0/16. */
const SUBNETS = 250;
const TRIES = 20;

export async function startNamespaceCluster(size: number, options: ClusterOptions = {}): Promise<Cluster> {
  const network = openNetwork(size);
  const remove = undoWhenWeExit(network.remove);
  const starting = network.places.map((place) => started(new ServerNode(PORT, options, place)));
  const cluster = await together(starting).catch((error: unknown) => {
    remove();
    throw error;
  });
  const stop = async (): Promise<void> => {
    await cluster.stop();
    remove();
  };
  return { ...cluster, stop, [Symbol.asyncDispose]: stop };
}

interface HostNetwork {
  readonly places: readonly ServerPlace[];
  readonly remove: () => void;
}

/** If another run has taken a subnet, its bridge cannot be made. */
function openNetwork(size: number): HostNetwork {
  for (let tries = 1; ; tries++) {
    const subnet = randomInt(1, SUBNETS);
    const bridge = `hfb${subnet}`;
    try {
      ip(`link add ${bridge} type bridge`);
    } catch (error) {
      if (tries >= TRIES) throw error;
      continue;
    }
    return addHosts(subnet, bridge, size);
  }
}

function addHosts(subnet: number, bridge: string, size: number): HostNetwork {
  const names = Array.from({ length: size }, (_, index) => `hf${subnet}n${index + 1}`);
  const remove = (): void => {
    for (const name of names) spawnSync("ip", ["netns", "del", name]);
    spawnSync("ip", ["link", "del", bridge]);
  };
  try {
    ip(`addr add 10.77.${subnet}.254/24 dev ${bridge}`);
    ip(`link set ${bridge} up`);
    return {
      places: names.map((name, index) => host(name, bridge, `10.77.${subnet}.${index + 1}`, index)),
      remove,
    };
  } catch (error) {
    remove();
    throw error;
  }
}

function host(name: string, bridge: string, address: string, index: number): ServerPlace {
  const cable = `${bridge}v${index + 1}`;
  ip(`netns add ${name}`);
  ip(`link add ${cable} type veth peer name eth0 netns ${name}`);
  ip(`link set ${cable} master ${bridge}`);
  ip(`link set ${cable} up`);
  ip(`-n ${name} addr add ${address}/24 dev eth0`);
  ip(`-n ${name} link set eth0 up`);
  ip(`-n ${name} link set lo up`);
  return {
    host: address,
    enter: (program, args) => ["ip", ["netns", "exec", name, program, ...args]],
    losePackets: (percent) => Promise.resolve(lose(name, percent)),
  };
}

/** Loses packets in both directions; the table is made anew each time. */
function lose(name: string, percent: number): void {
  // nft rejects a comparison that is always true.
  const which = percent < 100 ? `numgen random mod 100 < ${percent}` : "";
  const rule = (chain: string, hook: string, way: string) =>
    `chain ${chain} { type filter hook ${hook} priority 0; ${way} eth0 ${which} drop; }`;
  const rules = percent > 0 ? `${rule("i", "input", "iifname")}\n${rule("o", "output", "oifname")}` : "";
  const tables = `table inet chaos\ndelete table inet chaos\ntable inet chaos {\n${rules}\n}\n`;
  ip(`netns exec ${name} nft -f -`, tables);
}

function ip(command: string, input = ""): void {
  const { status, stderr, error } = spawnSync("ip", command.split(" "), { encoding: "utf8", input });
  if (status !== 0) throw new Error(`ip ${command}: ${error?.message ?? stderr.trim()}`);
}

/** Why namespaces are unavailable, if they are. */
export function namespacesUnavailable(): string | undefined {
  return (unavailable ??= { why: reason() }).why;
}

let unavailable: { readonly why: string | undefined } | undefined;

function reason(): string | undefined {
  if (process.platform !== "linux") return "network namespaces need Linux";
  if (process.getuid?.() !== 0) return "network namespaces need root";
  for (const program of ["ip", "nft"])
    if (onPath(program) === undefined) return `network namespaces need ${program} on PATH`;
  try {
    openNetwork(1).remove();
    return undefined;
  } catch (error) {
    return messageOf(error);
  }
}
