/** `holdfast/node-redis`: the options and the states in which node-redis 5 and 6 would lose or leak a connection. */
import { createClient as createClient6 } from "redis";
import { createClient } from "redis5";
import { expect, test } from "vitest";

import { sleep, waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { createLocker } from "../../src/index.ts";
import { nodeRedis, type NodeRedisClient } from "../../src/integrations/clients/node-redis.ts";
import { afterEachTest, serversFor } from "../harness/clean-up.ts";
import { initialize } from "../harness/fleet.ts";
import { PATIENT } from "../harness/patient.ts";

const cleanUp = afterEachTest();
const servers = serversFor(cleanUp);

interface Plan {
  readonly url: string;
  readonly socket?: { readonly socketTimeout: number };
}

const CLIENTS: readonly (readonly [string, (plan: Plan) => NodeRedisClient])[] = [
  ["node-redis 5", (plan) => createClient(plan)],
  ["node-redis 6", (plan) => createClient6(plan)],
];

const SOCKET_TIMEOUT_MS = 300;

test.each(CLIENTS)("with %s, socketTimeout doesn't close an idle connection", async (_, create) => {
  const [node] = (await servers(1)).nodes;
  const client = create({ url: node?.url ?? "", socket: { socketTimeout: SOCKET_TIMEOUT_MS } });
  const states: string[] = [];
  const observer = (event: { readonly type: string; readonly state?: string }) =>
    event.type === "node" && states.push(event.state ?? "");
  const locker = createLocker({ mode: "single", nodes: [nodeRedis(client)], ...PATIENT, observer });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await initialize(locker);
  await locker.using("k", () => {});
  await sleep(3 * SOCKET_TIMEOUT_MS);
  expect((await locker.attempt("k")).outcome).toBe("acquired");
  expect(states).not.toContain("unreachable");
});

test.each(CLIENTS)(
  "with %s, aborting a connection attempt at any stage leaves no open socket",
  async (_, create) => {
    const [node] = (await servers(1)).nodes;
    const proxy = await startProxy(node?.port ?? 0);
    cleanUp(() => proxy.close());
    const adapter = nodeRedis(create({ url: `${proxy.url}/1` }));
    const isReached = () => proxy.connections > 0;
    const states: (() => Promise<unknown>)[] = [
      () => Promise.resolve(),
      () => new Promise((resolve) => setImmediate(resolve)),
      () => waitFor(isReached, { what: "it is connected" }),
    ];
    for (const reached of states) {
      // Without a reply to its SELECT, the client stays connected but not ready.
      proxy.hold("down");
      const life = new AbortController();
      const terms = { ended: () => {}, signal: life.signal, connectTimeoutMs: 30_000 };
      const opened = adapter.open(terms).then(
        () => "open",
        () => "failed",
      );
      await reached();
      life.abort(new Error("given up"));
      proxy.flush("down");
      expect(await opened).toBe("failed");
      await waitFor(() => proxy.connections === 0, { what: "no connection is left" });
    }
  },
);
