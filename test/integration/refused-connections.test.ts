/** Locks go on over an open connection while its server refuses new ones, with every client library, with TLS and without. */
import { getEventListeners } from "node:events";

import { GlideClient } from "@valkey/valkey-glide";
import { Redis } from "ioredis";
import { Redis as Valkey } from "iovalkey";
import { createClient } from "redis";
import { expect, test } from "vitest";

import { iovalkey } from "../../src/integrations/clients/iovalkey.ts";
import { nodeRedis } from "../../src/integrations/clients/node-redis.ts";
import { valkeyGlide } from "../../src/integrations/clients/valkey-glide.ts";
import { createLocker, type NodeInput } from "../../src/index.ts";
import { freePort } from "../../lab/chaos/machine/ports.ts";
import { startProxy } from "../../lab/chaos/network/proxy.ts";
import { startNode } from "../../lab/chaos/servers/cluster.ts";
import { clientTls, tlsArguments, UNTRUSTED } from "../harness/certificates.ts";
import { afterEachTest } from "../harness/clean-up.ts";
import { failure } from "../harness/failure.ts";
import { tidyGlide } from "../harness/glide.ts";
import { waitFor } from "../harness/index.ts";

tidyGlide();
const cleanUp = afterEachTest();
const [host, { ca }] = ["127.0.0.1", clientTls()];
const TERMS = { mode: "single", restartGuard: "strict", ttlMs: 600_000, nodeTimeoutMs: 10_000 } as const;

/** GLIDE is the last, and gets no client certificate. */
function inputsFor(port: number, tls?: { ca: string }): NodeInput[] {
  const options = { host, port, ...(tls && { tls }) };
  const tlsAdvancedConfiguration = { rootCertificates: Buffer.from(ca) };
  return [
    options,
    iovalkey(new Valkey({ ...options, lazyConnect: true })),
    nodeRedis(createClient({ socket: tls ? { host, port, tls: true, ...tls } : { host, port } })),
    valkeyGlide(GlideClient, {
      addresses: [{ host, port }],
      ...(tls && { useTLS: true, advancedConfiguration: { tlsAdvancedConfiguration } }),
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

/** One locker for each input. Each has had a lock. */
async function lockersOf(inputs: readonly NodeInput[]) {
  const lockers = inputs.map((node) => createLocker({ ...TERMS, nodes: [node], waitMs: 60_000 }));
  cleanUp(() => Promise.all(lockers.map((locker) => locker.close({ withinMs: 0 }))));
  await lockers[0]?.init();
  const lockEach = () => Promise.all(lockers.map((locker, index) => locker.using(`k${index}`, () => "held")));
  await lockEach();
  return { lockers, lockEach };
}

/** A mandate from before now lasts 2 s. */
function untilMandatesLapse(): Promise<unknown> {
  const lapsedAt = performance.now() + 2_000;
  return waitFor(() => performance.now() > lapsedAt, { what: "the mandates have lapsed" });
}

test.each([
  ["has reached maxclients", ["maxclients", "1"]],
  ["has a new password", ["requirepass", "rotated"]],
  ["has a certificate that the clients reject", UNTRUSTED],
])("locks go on after the primary %s", async (_, setting) => {
  const { admin, port, tlsPort } = await primaryWithReplica();
  const inputs = [...inputsFor(port), ...inputsFor(tlsPort, { ca })];
  const { lockEach } = await lockersOf(inputs);
  await admin.call("CONFIG", "SET", ...setting);
  await untilMandatesLapse();
  expect(await lockEach()).toEqual(inputs.map(() => "held"));
});

test.each([
  ["has the new password too", ["requirepass", "rotated"]],
  ["has reached maxclients", ["maxclients", "1"]],
])(
  "a monitor's failed logins don't hide a move to a server that never attached, and %s",
  async (_, setting) => {
    const [old, next] = await Promise.all([primaryWithReplica(), primaryWithReplica()]);
    const [plain, secure] = await Promise.all([startProxy(old.port), startProxy(old.tlsPort)]);
    cleanUp(() => Promise.all([plain[Symbol.asyncDispose](), secure[Symbol.asyncDispose]()]));
    for (const { admin } of [old, next]) await admin.config("SET", "tls-auth-clients", "yes");
    const inputs = [...inputsFor(plain.port), ...inputsFor(secure.port, clientTls()).slice(0, -1)];
    const { lockers, lockEach } = await lockersOf(inputs);
    await old.admin.config("SET", "requirepass", "rotated");
    await next.admin.call("CONFIG", "SET", ...setting);
    const failLogins = () =>
      void old.admin.call("AUTH", "old").catch(() => old.admin.status === "ready" && failLogins());
    failLogins();
    await untilMandatesLapse();
    expect(await lockEach()).toEqual(inputs.map(() => "held"));

    plain.moveTo(next.port);
    secure.moveTo(next.tlsPort);
    await untilMandatesLapse();
    const errors = await Promise.all(
      lockers.map((locker) => failure(locker.acquire("k", { waitMs: 3_000 }))),
    );
    expect(errors).toMatchObject(inputs.map(() => ({ code: "QUORUM_UNREACHABLE" })));
  },
);

test("without replicas, locks go on after a new password, and stop after a move to a server with one", async () => {
  const [old, next] = await Promise.all([startNode({}), startNode({})]);
  const proxy = await startProxy(old.port);
  cleanUp(() => Promise.all([proxy[Symbol.asyncDispose](), old.dispose(), next.dispose()]));
  const inputs = inputsFor(proxy.port);
  const { lockers, lockEach } = await lockersOf(inputs);
  for (const node of [old, next]) await node.cli("CONFIG", "SET", "requirepass", "rotated");
  await untilMandatesLapse();
  expect(await lockEach()).toEqual(inputs.map(() => "held"));

  proxy.moveTo(next.port);
  await untilMandatesLapse();
  const errors = await Promise.all(lockers.map((locker) => failure(locker.acquire("k", { waitMs: 3_000 }))));
  const message = expect.stringContaining("its address may lead to another server");
  expect(errors).toMatchObject(inputs.map(() => ({ code: "QUORUM_UNREACHABLE", message })));
});

test("a knock goes where the client library connects, and leaves no listener on the user's signal", async () => {
  const { admin, port, tlsPort } = await primaryWithReplica();
  const { signal } = new AbortController();
  const { lockEach } = await lockersOf([
    { host, port: await freePort(), tls: { host, port: tlsPort, ca } },
    nodeRedis(createClient({ socket: { host, port, signal } })),
  ]);
  await admin.config("SET", "requirepass", "rotated");
  await untilMandatesLapse();
  expect([await lockEach(), getEventListeners(signal, "abort")]).toEqual([["held", "held"], []]);
});

test("a new client of a full server over TLS is told of maxclients", async () => {
  const { admin, tlsPort } = await primaryWithReplica();
  await admin.config("SET", "maxclients", "1");
  const nodes = [{ host, port: tlsPort, tls: { ca } }];
  await using locker = createLocker({ mode: "single", nodes, connectTimeoutMs: 30_000 });
  expect((await failure(locker.tryAcquire("k"))).message).toContain("maxclients");
});
