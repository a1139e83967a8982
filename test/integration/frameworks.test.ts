/** Fastify and Nest applications with new, dead or misconfigured servers, and the responses that their visitors get. */
import "reflect-metadata";

import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import fastify, { type FastifyInstance, type FastifyServerOptions } from "fastify";
import { expect, test } from "vitest";

import { type Cluster, startCluster } from "../../lab/chaos/servers/cluster.ts";
import { noPassword, requirePassword } from "../../lab/chaos/servers/commands.ts";
import type { LockerOptions } from "../../src/index.ts";
import { holdfast } from "../../src/integrations/plugins/fastify.ts";
import { HoldfastModule, Locker } from "../../src/integrations/plugins/nestjs.ts";
import { startFleet } from "../harness/fleet.ts";
import { waitFor } from "../../lab/chaos/machine/wait-for.ts";
import { PATIENT } from "../harness/patient.ts";

/** An application, and what it logs as a warning or worse. */
async function application(
  options: LockerOptions,
  more: FastifyServerOptions = {},
): Promise<readonly [FastifyInstance, { readonly msg: string }[]]> {
  const log: { readonly msg: string }[] = [];
  const stream = { write: (line: string) => void log.push(JSON.parse(line) as { readonly msg: string }) };
  const app = fastify({ logger: { level: "warn", stream }, ...more });
  await app.register(holdfast, options);
  return [app, log];
}

/** A Fastify instance is itself a thenable. */
async function startOf(app: FastifyInstance): Promise<void> {
  await app.ready();
}

/** How many connections of this library the server has. */
async function connectionsTo({ nodes: [node] }: Cluster): Promise<number | undefined> {
  const list = await node?.cli("CLIENT", "LIST");
  return String(list).match(/ name=holdfast/g)?.length;
}

async function untilDisconnected(cluster: Cluster): Promise<void> {
  await waitFor(async () => (await connectionsTo(cluster)) === undefined, { what: "no connection is left" });
}

test("Fastify starts despite quarantined or dead servers, and logs a warning about them", async () => {
  await using cluster = await startCluster(3);
  const [dead = "", ...others] = cluster.urls;
  const nodes = { mode: "quorum", nodes: [dead, ...others] } as const;
  const [beginner, saidAtFirst] = await application(nodes, { pluginTimeout: 2_000 });
  await beginner.ready();
  expect(saidAtFirst.map(({ msg }) => msg).join()).toMatch(/starts without locks[^]*may vote in/);
  await beginner.locker.init();
  await beginner.close();
  await cluster.nodes[0]?.kill();
  const [app, said] = await application(nodes);
  await app.ready();
  expect(said).toEqual([
    expect.objectContaining({ msg: expect.stringContaining("1 of the servers cannot vote") }),
  ]);
  expect(said[0]?.msg).toContain(new URL(dead).host);
  expect(await app.locker.using("key", () => "locked")).toBe("locked");
  await app.close();
});

test("a Fastify app that fails to start leaves no Redis connection open", async () => {
  await using cluster = await startFleet(1);
  for (const node of cluster.nodes) await requirePassword(node, "right");
  const [app] = await application({ mode: "single", nodes: cluster.urls });
  await expect(startOf(app)).rejects.toThrow(/waiting will not help[^]*NOAUTH/);
  // A connection that has not logged in has no name to find it by.
  const isClosed = async () =>
    (await app.locker.tryAcquire("key").then(String, String)).includes("LOCKER_CLOSED");
  await waitFor(isClosed, { what: "the locker is closed" });
  for (const node of cluster.nodes) await noPassword(node);
  const [other] = await application({ mode: "single", nodes: cluster.urls });
  other.addHook("onReady", async () => {
    expect(await other.locker.using("key", () => "locked")).toBe("locked");
    throw new Error("no mail server");
  });
  await expect(startOf(other)).rejects.toThrow("no mail server");
  await untilDisconnected(cluster);
});

test("Fastify error responses reveal neither server addresses nor lock holders", async () => {
  await using cluster = await startFleet(1);
  const owner = "web-3.internal:812";
  const [app, log] = await application({ mode: "single", nodes: cluster.urls, ...PATIENT, owner });
  const charge = () => app.locker.using("invoice:42", { waitMs: 0 }, () => "charged");
  app.post("/charge", charge);
  const described = { 409: { type: "object", properties: { message: { type: "string" } } } };
  app.post("/described", { schema: { response: described } }, charge);
  await app.register(async (part) => {
    part.setErrorHandler(async (error: Error, _, reply) => reply.code(423).send({ message: error.message }));
    part.post("/own", charge);
  });
  const ask = async (url = "/charge") => {
    const { statusCode, body } = await app.inject({ method: "POST", url });
    return [statusCode, body] as const;
  };
  const lease = await app.locker.acquire("invoice:42");
  const message = "Another request is being processed. Try again later.";
  const answer = { statusCode: 409, code: "ACQUIRE_TIMEOUT", error: "Conflict", message };
  expect(await ask()).toEqual([409, JSON.stringify(answer)]);
  expect(await ask("/described")).toEqual([409, JSON.stringify({ message })]);
  expect(await ask("/own")).toEqual([423, expect.stringContaining(owner)]);
  await cluster.nodes[0]?.kill();
  const [status, body] = await ask();
  expect([status, JSON.parse(body)]).toEqual([
    503,
    {
      statusCode: 503,
      code: "QUORUM_UNREACHABLE",
      error: "Service Unavailable",
      message: "The service is temporarily unavailable. Try again later.",
    },
  ]);
  expect(JSON.stringify(log)).toContain(new URL(cluster.urls[0] ?? "").host);
  await lease.release();
  await app.close();
});

test.each(["constructor", "onModuleInit", "onApplicationBootstrap"])(
  "a Nest app that fails in %s leaves no Redis connection open",
  async (place) => {
    await using cluster = await startFleet(1);
    const fail = (here: string) => {
      if (here === place) throw new Error("no start");
    };
    class Broken {
      constructor() {
        fail("constructor");
      }
      onModuleInit = () => fail("onModuleInit");
      onApplicationBootstrap = () => fail("onApplicationBootstrap");
    }
    class AppModule {}
    const imports = [HoldfastModule.forRoot({ mode: "single", nodes: cluster.urls })];
    const broken = { provide: Broken, inject: [Locker], useFactory: () => new Broken() };
    Module({ imports, providers: [broken] })(AppModule);
    await untilDisconnected(cluster);
    const start = NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    await expect(start).rejects.toThrow("no start");
    // A connection has its name a few round trips after its start.
    for (let look = 1; look <= 5; look++) expect(await connectionsTo(cluster)).toBeUndefined();
  },
);
