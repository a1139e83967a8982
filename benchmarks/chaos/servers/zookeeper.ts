/** Starts ZooKeeper, and reads each server's local state with four-letter commands. */
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";

import { freePort } from "../../../src/lab/chaos/machine/ports.ts";
import type { GivenNode } from "../../../src/lab/chaos/servers/given.ts";
import type { Servers } from "../../../src/lab/chaos/servers/server-node.ts";
import { JAVA_CLASSES } from "../places.ts";
import {
  ANSWER_MS,
  answersOf,
  type Inspector,
  type ServerKind,
} from "../../../src/lab/chaos/compare/server-kind.ts";
import { startMembers } from "./member.ts";

export const ZOOKEEPER: ServerKind = {
  start: startEnsemble,
  address: (port) => `127.0.0.1:${port}`,
  inspect: (nodes, key) => new ZooKeeperInspector(nodes, key),
};

/** The timeouts of ZooKeeper's guide, in shorter ticks: a session lasts at least two ticks, and the scenarios need a TTL of 2 s. */
const SETTINGS = `tickTime=500
initLimit=20
syncLimit=8
admin.enableServer=false
4lw.commands.whitelist=*
clientPortAddress=127.0.0.1
`;

async function startEnsemble(size: number): Promise<Servers> {
  const ports = await Promise.all(
    Array.from({ length: size }, () => Promise.all([freePort(), freePort(), freePort()])),
  );
  const all = ports
    .map(([, peer, vote], index) => `server.${index + 1}=127.0.0.1:${peer}:${vote}\n`)
    .join("");
  return startMembers(
    ports.map(([port], index) => ({
      system: "ZooKeeper",
      port,
      prepare: (folder) => {
        const file = join(folder, "zoo.cfg");
        writeFileSync(join(folder, "myid"), String(index + 1));
        writeFileSync(file, `${SETTINGS}${all}clientPort=${port}\ndataDir=${folder}\n`);
        return ["java", "-cp", JAVA_CLASSES, "org.apache.zookeeper.server.quorum.QuorumPeerMain", file];
      },
    })),
    isServing,
  );
}

async function isServing(node: GivenNode): Promise<boolean> {
  return (await ask(node, "srvr").catch(() => "")).includes("Mode:");
}

const PATIENCE_MS = 10_000;

/** The server closes the connection after its reply. */
async function ask({ port }: GivenNode, word: string, timeoutMs = PATIENCE_MS): Promise<string> {
  const socket = connect(port, "127.0.0.1");
  // Otherwise requests to a hung server would pile up.
  socket.setTimeout(timeoutMs, () => socket.destroy());
  socket.write(word);
  return text(socket);
}

class ZooKeeperInspector implements Inspector {
  readonly #nodes: readonly GivenNode[];
  readonly #candidates: RegExp;
  #looks = 0;

  constructor(nodes: readonly GivenNode[], key: string) {
    this.#nodes = nodes;
    this.#candidates = new RegExp(`/${key}/\\S+-(\\d+)$`, "gm");
  }

  holders(): Promise<string[]> {
    this.#looks += this.#nodes.length;
    return answersOf(this.#nodes.map((node) => this.#firstAt(node)));
  }

  async requests(): Promise<number> {
    const pages = await Promise.all(this.#nodes.map((node) => ask(node, "srvr")));
    this.#looks += pages.length;
    return pages.reduce((sum, page) => sum + Number(/Received: (\d+)/.exec(page)?.[1]), 0) - this.#looks;
  }

  close(): void {}

  /** The lowest sequential znode holds the lock. */
  async #firstAt(node: GivenNode): Promise<string | undefined> {
    const numbers = [...(await ask(node, "dump", ANSWER_MS)).matchAll(this.#candidates)].map(
      ([, number = ""]) => number,
    );
    return numbers.toSorted()[0];
  }
}
