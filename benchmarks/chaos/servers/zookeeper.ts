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
  inspect,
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

function inspect(nodes: readonly GivenNode[], key: string): Inspector {
  const candidates = new RegExp(`/${key}/\\S+-(\\d+)$`, "gm");
  let ownRequests = 0;
  // The lowest sequential znode holds the lock.
  const holderAt = async (node: GivenNode): Promise<string | undefined> => {
    ownRequests++;
    const dump = await ask(node, "dump", ANSWER_MS);
    return [...dump.matchAll(candidates)].map(([, number = ""]) => number).toSorted()[0];
  };
  const requests = async (): Promise<number> => {
    const pages = await Promise.all(nodes.map((node) => ask(node, "srvr")));
    ownRequests += pages.length;
    return pages.reduce((sum, page) => sum + Number(/Received: (\d+)/.exec(page)?.[1]), 0) - ownRequests;
  };
  return { holders: () => answersOf(nodes.map(holderAt)), requests, close: () => {} };
}
