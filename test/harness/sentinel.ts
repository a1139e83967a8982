/** Starts a real Redis Sentinel. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";

import { Redis } from "ioredis";

import { diesWithUs, hasEnded, killWhenWeExit } from "../../src/lab/chaos/machine/mortality.ts";
import { makeScratch } from "../../src/lab/chaos/machine/scratch.ts";
import { freePort } from "../../src/lab/chaos/machine/ports.ts";
import { findRedisServer } from "../../src/lab/chaos/servers/redis-binary.ts";
import type { ServerNode } from "../../src/lab/chaos/servers/server-node.ts";
import { waitFor } from "../../src/lab/chaos/machine/wait-for.ts";

export interface Sentinel {
  readonly port: number;
  stop(): Promise<void>;
}

/** Monitors `master` with a quorum of one. */
export async function startSentinel(name: string, master: ServerNode, downAfterMs = 500): Promise<Sentinel> {
  const port = await freePort();
  const { folder, remove } = makeScratch("sentinel");
  const file = join(folder, "sentinel.conf");
  writeFileSync(
    file,
    [
      `port ${port}`,
      "bind 127.0.0.1",
      `dir ${folder}`,
      `sentinel monitor ${name} 127.0.0.1 ${master.port} 1`,
      `sentinel down-after-milliseconds ${name} ${downAfterMs}`,
      `sentinel failover-timeout ${name} 5000`,
      "",
    ].join("\n"),
  );
  const [command, args] = diesWithUs(findRedisServer(), [file, "--sentinel"]);
  const child = spawn(command, args, { stdio: "ignore" });
  killWhenWeExit(child);
  await waitFor(() => isMonitoring(port, name), { what: `a sentinel on port ${port} that knows ${name}` });
  return {
    port,
    async stop() {
      if (!hasEnded(child)) {
        const gone = once(child, "exit");
        child.kill("SIGKILL");
        await gone;
      }
      remove();
    },
  };
}

async function isMonitoring(port: number, name: string): Promise<boolean> {
  const redis = new Redis(port, "127.0.0.1", {
    lazyConnect: true,
    enableReadyCheck: false,
    retryStrategy: null,
  });
  redis.on("error", () => {});
  try {
    await redis.connect();
    return Array.isArray(await redis.call("SENTINEL", "get-master-addr-by-name", name));
  } catch {
    return false;
  } finally {
    redis.disconnect();
  }
}

/** Whether INFO replication matches. False if the connection ends, as it does when Sentinel promotes the server. */
export async function replicates(node: ServerNode, text: string): Promise<boolean> {
  const info = await node.cli("INFO", "replication").catch(() => "");
  return String(info).includes(text);
}
