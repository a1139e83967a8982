/** Locks go on over an open connection while its server refuses new ones (P6), with every client library, with TLS and without. */
import { GlideClient } from "@valkey/valkey-glide";
import { Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { iovalkey } from "../../src/clients/iovalkey.ts";
import { nodeRedis } from "../../src/clients/node-redis.ts";
import { valkeyGlide } from "../../src/clients/valkey-glide.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { freePort } from "../../src/lab/chaos/machine/ports.ts";
import { startNode } from "../../src/lab/chaos/servers/cluster.ts";
import { clientTls, tlsArguments, UNTRUSTED } from "../harness/certificates.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { tidyGlide } from "../harness/glide.ts";
import { waitFor } from "../harness/index.ts";

tidyGlide();
const cleanUp = afterEachTest();
const [host, { ca }] = ["127.0.0.1", clientTls()];

function inputsFor(port: number, isTls: boolean): NodeInput[] {
  const options = { host, port, ...(isTls && { tls: { ca } }) };
  const tlsAdvancedConfiguration = { rootCertificates: Buffer.from(ca) };
  return [
    options,
    iovalkey(new Valkey({ ...options, lazyConnect: true })),
    nodeRedis(createClient({ socket: isTls ? { host, port, tls: true, ca } : { host, port } })),
    valkeyGlide(GlideClient, {
      addresses: [{ host, port }],
      ...(isTls && { useTLS: true, advancedConfiguration: { tlsAdvancedConfiguration } }),
    }),
  ];
}

async function primaryWithReplica() {
  const tlsPort = await freePort();
  const args = [...tlsArguments(tlsPort), "--tls-auth-clients", "no", "--repl-diskless-sync-delay", "0"];
  const [primary, replica] = await Promise.all([startNode({ args }), startNode({})]);
  const admin = new Redis(primary.port, host);
  cleanUp(() => Promise.all([primary.dispose(), replica.dispose()]));
  cleanUp(() => admin.disconnect());
  await replica.cli("REPLICAOF", host, primary.port);
  await waitFor(async () => (await admin.info()).includes("state=online"), { what: "a replica" });
  return { admin, port: primary.port, tlsPort };
}

test.each([
  ["has reached maxclients", ["maxclients", "1"]],
  ["has a new password", ["requirepass", "rotated"]],
  ["has a certificate that the clients reject", UNTRUSTED],
])("locks go on after the primary %s", async (_, setting) => {
  const { admin, port, tlsPort } = await primaryWithReplica();
  const terms = { mode: "single", restartGuard: "strict", ttlMs: 600_000, nodeTimeoutMs: 10_000 } as const;
  const inputs = [...inputsFor(port, false), ...inputsFor(tlsPort, true)];
  const lockers = inputs.map((node) => createLocker({ ...terms, nodes: [node], waitMs: 60_000 }));
  cleanUp(() => Promise.all(lockers.map((locker) => locker.close({ withinMs: 0 }))));
  await lockers[0]?.init();
  const lockEach = () => Promise.all(lockers.map((locker, index) => locker.using(`k${index}`, () => "held")));
  await lockEach();
  await admin.call("CONFIG", "SET", ...setting);
  // A mandate from before the change lasts 2 s.
  const lapsedAt = performance.now() + 2_000;
  await waitFor(() => performance.now() > lapsedAt, { what: "the mandates have lapsed" });
  expect(await lockEach()).toEqual(inputs.map(() => "held"));
});

test("a new client of a full server over TLS is told of maxclients", async () => {
  const { admin, tlsPort } = await primaryWithReplica();
  await admin.config("SET", "maxclients", "1");
  const nodes = [{ host, port: tlsPort, tls: { ca } }];
  await using locker = createLocker({ mode: "single", nodes, connectTimeoutMs: 30_000 });
  expect((await failure(locker.tryAcquire("k"))).message).toContain("maxclients");
});
