/** A 409 hides the holder however the application processes it. */
import fastify, { type FastifyInstance } from "fastify";
import { expect, onTestFinished, test } from "vitest";

import { holdfast } from "../../../src/plugins/fastify.ts";

test.each<[string, (app: FastifyInstance) => unknown]>([
  ["an error handler that rethrows", (app) => app.setErrorHandler((error: Error) => Promise.reject(error))],
  [
    "a hook that makes buffers",
    (app) => app.addHook("onSend", async (_request, _reply, body) => Buffer.from(body as string)),
  ],
])("with a response schema and %s", async (key, prepare) => {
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
