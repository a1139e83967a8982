/** Runs the demo's steps on redis-servers, with each client in a child process. */
import { createLocker } from "../../src/index.ts";
import { ResourceState, serveResource } from "../chaos/client/resource.ts";
import { builtScript, type ClientProcess, spawnClient } from "../chaos/machine/processes.ts";
import { waitForValue } from "../chaos/machine/wait-for.ts";
import { startCluster } from "../chaos/servers/cluster.ts";
import { type DemoClient, LOCKER_OPTIONS, NODES, type Stage } from "./stage.ts";

export async function onRealStage(steps: (stage: Stage) => Promise<void>): Promise<void> {
  await using cluster = await startCluster(NODES);
  const { nodes, urls } = cluster;
  const resource = await serveResource(new ResourceState(() => {}));
  const children: ClientProcess[] = [];
  try {
    await steps({
      description: `five redis-servers on ports ${nodes.map(({ port }) => port).join(", ")}`,
      nodes,
      async init() {
        await using locker = createLocker({ mode: "quorum", nodes: urls, ...LOCKER_OPTIONS });
        await locker.init({ force: true }); // The demo has just started these servers.
      },
      startClient(owner) {
        const child = spawnClient(builtScript("./client.ts", import.meta.url), [
          owner,
          resource.url,
          ...urls,
        ]);
        children.push(child);
        return clientIn(child);
      },
      until: (find, what) => waitForValue(find, { what, timeoutMs: 15_000 }),
    });
  } finally {
    await Promise.all(children.map((child) => child.kill()));
    resource.close();
  }
}

function clientIn(child: ClientProcess): DemoClient {
  const remote = <Name extends keyof DemoClient>(name: Name) =>
    ((...args: unknown[]) => child.call(name, ...args)) as DemoClient[Name];
  return {
    ready: remote("ready"),
    acquire: remote("acquire"),
    status: remote("status"),
    states: remote("states"),
    write: remote("write"),
    release: remote("release"),
    close: remote("close"),
  };
}
