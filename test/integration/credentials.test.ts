/** Address probes open a connection every second. They must neither call the user's function each time, nor fail in a rotation. */
import { createClient } from "redis";
import { expect, test } from "vitest";

import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import type { ServerNode } from "../../lab/chaos/servers/server-node.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { follow } from "../harness/replicas.ts";

const host = "127.0.0.1";
const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

type Fetch = () => Promise<{ username: string; password: string }>;

test.each<[string, (port: number, credentials: Fetch) => NodeInput]>([
  ["a credentials function", (port, credentials) => ({ host, port, credentials })],
  [
    "a credentialsProvider of node-redis",
    (port, credentials) => {
      const credentialsProvider = { type: "async-credentials-provider", credentials } as const;
      return nodeRedis(createClient({ socket: { host, port }, credentialsProvider }));
    },
  ],
])("probes call %s once for each rotation", async (_, input) => {
  const [primary, replica] = (await servers(2)).nodes as [ServerNode, ServerNode];
  await follow(replica, primary);
  let [password, calls] = ["first", 0];
  const rotate = () => primary.cli("ACL", "SETUSER", "app", "on", "resetpass", `>${password}`, "~*", "+@all");
  await rotate();
  const node = input(primary.port, async () => (calls++, { username: "app", password }));
  const patient = { ttlMs: 600_000, nodeTimeoutMs: 60_000, connectTimeoutMs: 60_000, waitMs: Infinity };
  const locker = createLocker({ mode: "single", nodes: [node], ...patient });
  cleanUp(() => locker.close({ withinMs: 0 }));
  const logins = async () =>
    Number(/cmdstat_auth:calls=(\d+)/.exec(String(await primary.cli("INFO", "commandstats")))?.[1]);
  const lockDuringLogins = async (count: number): Promise<void> => {
    const until = (await logins()) + count;
    await waitFor(async () => (await locker.using("k", logins)) >= until, { what: `${count} logins` });
  };
  await waitFor(async () => /state=/.test(String(await primary.cli("INFO", "replication"))), {
    what: "a replica",
  });
  await locker.init();
  await lockDuringLogins(2);
  expect(calls).toBe(1);
  password = "second";
  await rotate();
  await lockDuringLogins(3);
  expect(calls).toBe(2);
});
