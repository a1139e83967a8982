/** A wrong TLS setting and twemproxy both end a connection without a word. The message tells them apart, with every client library. */
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";

import { GlideClient } from "@valkey/valkey-glide";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { afterAll, beforeAll, describe, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { valkeyGlide } from "../../src/integrations/clients/valkey-glide.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { type ServerNode, startNode } from "../../lab/chaos/servers/cluster.ts";
import { tlsArguments } from "../harness/certificates.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { tidyGlide } from "../harness/glide.ts";
import { hasTwemproxy, startTwemproxy } from "../harness/twemproxy.ts";

const host = "127.0.0.1";
const cleanUp = afterEachTest();
tidyGlide();
let server: ServerNode;
let tlsPort: number;

beforeAll(async () => {
  tlsPort = await freePort();
  server = await startNode({ args: tlsArguments(tlsPort) });
});
afterAll(() => server.dispose());

async function expectDetail(node: NodeInput, detail: RegExp): Promise<void> {
  const locker = createLocker({ mode: "single", nodes: [node] });
  cleanUp(() => locker.close({ withinMs: 0 }));
  await waitFor(() => detail.test(locker.nodes()[0]?.detail ?? ""), { what: `the detail ${detail}` });
}

describe.each<[string, (port: number, isTls: boolean) => NodeInput]>([
  ["a URL", (port, isTls) => `${isTls ? "rediss" : "redis"}://${host}:${port}`],
  [
    "iovalkey",
    (port, isTls) => iovalkey(new Valkey({ host, port, lazyConnect: true, ...(isTls && { tls: {} }) })),
  ],
  [
    "node-redis",
    (port, isTls) => nodeRedis(createClient({ url: `redis${isTls ? "s" : ""}://${host}:${port}` })),
  ],
  ["GLIDE", (port, useTLS) => valkeyGlide(GlideClient, { addresses: [{ host, port }], useTLS })],
])("with %s", (_, node) => {
  test("names a TLS port that is dialled without TLS", () =>
    expectDetail(node(tlsPort, false), /^this port expects TLS/));

  test("names a plain port that is dialled with TLS", () =>
    expectDetail(node(server.port, true), /^this port answers without TLS|does not speak TLS/));

  test("names twemproxy", async ({ skip }) => {
    if (!hasTwemproxy) skip("not run: nutcracker is not installed");
    await expectDetail(node(await startTwemproxy(cleanUp, server.port), false), /^a proxy such as twemproxy/);
  });
});

test("blames neither TLS nor twemproxy for a proxy without a server", async () => {
  const proxy = createServer((client) => client.on("error", () => {}).once("data", () => client.end()));
  cleanUp(() => void proxy.close());
  await once(proxy.listen(0, host), "listening");
  const { port } = proxy.address() as AddressInfo;
  await expectDetail(
    `redis://${host}:${port}`,
    /at the first command \(a proxy does that if it has no server/,
  );
});
