/** The plugin hides the holder in a 409, and changes no other reply. */
import fastify, { type FastifyInstance, type preHandlerHookHandler } from "fastify";
import { expect, onTestFinished, test } from "vitest";

import { holdfast } from "../../../../src/integrations/plugins/fastify.ts";

test.each<[string, (app: FastifyInstance) => unknown]>([
  ["an error handler that rethrows", (app) => app.setErrorHandler((error: Error) => Promise.reject(error))],
  [
    "an onSend hook that returns a Buffer",
    (app) => app.addHook("onSend", async (_request, _reply, body) => Buffer.from(body as string)),
  ],
])("a 409 hides the lock holder with a response schema and %s", async (key, prepare) => {
  const app = fastify();
  onTestFinished(() => app.close());
  prepare(app);
  await app.register(holdfast, { mode: "memory" });
  const response = { 409: { type: "object", properties: { message: { type: "string" } } } };
  app.get("/", { schema: { response } }, () => app.locker.using(key, { waitMs: 0 }, () => "done"));
  await using _lease = await app.locker.acquire(key, { autoExtend: true });
  const reply = await app.inject("/");
  expect(reply.statusCode).toBe(409);
  expect(reply.json()).toEqual({ message: "Another request is being processed. Try again later." });
});

const GUARDS: Readonly<Record<string, preHandlerHookHandler>> = {
  "sends 401": (_request, reply, done) => {
    void reply.code(401).send({ error: "log in" });
    done();
  },
  "sends an error": (_request, reply, done) => {
    void reply.code(401).send(new Error("log in"));
    done();
  },
};

test.each(Object.entries(GUARDS))(
  "the route handler doesn't run after a hook that %s",
  async (_, preHandler) => {
    const app = fastify();
    onTestFinished(() => app.close());
    await app.register(holdfast, { mode: "memory" });
    let runs = 0;
    app.delete("/account", { preHandler }, () => ({ deleted: ++runs }));
    const { statusCode } = await app.inject({ method: "DELETE", url: "/account" });
    expect([statusCode, runs]).toEqual([401, 0]);
  },
);

test.each([{ hello: 1 }, new Error("failed")])(
  "reply.send(%o) still ends the response synchronously",
  async (payload) => {
    const app = fastify();
    onTestFinished(() => app.close());
    await app.register(holdfast, { mode: "memory" });
    let hasEnded = false;
    app.get("/", (_request, reply) => void (hasEnded = reply.send(payload).raw.writableEnded));
    const url = await app.listen({ port: 0, host: "127.0.0.1" });
    await (await fetch(url)).text();
    expect(hasEnded).toBe(true);
  },
);

test("rejects Fastify 2, which has no `version`", async () => {
  await expect(holdfast({} as FastifyInstance, { mode: "memory" })).rejects.toThrow(
    "needs Fastify 3 or later",
  );
});
