/** `holdfast/fastify`: the application's locker, with lock errors as HTTP responses. */
import type { FastifyInstance, FastifyReply } from "fastify";

import { warn } from "../../support/callbacks.ts";
import { ConfigError } from "../../errors.ts";
import type { Locker } from "../../locker/locker.ts";
import type { LockerOptions } from "../../options/options.ts";
import { answerTo, applicationLocker, PART_OF_TIMEOUT, START_MS_MAX, started } from "./application.ts";

declare module "fastify" {
  interface FastifyInstance {
    /** The locker of `holdfast/fastify`. */
    readonly locker: Locker;
  }
}

/**
 * Adds `app.locker`, which closes after the last request. Startup waits for a quorum for 8 s (80 % of `pluginTimeout`, at most 15 s), then
 * logs the missing servers and continues. It fails only if waiting cannot help, as with a wrong password.
 *
 * A lock timeout becomes 409 and a missing quorum 503. Servers and holders appear only in the log. Your own error handler receives the
 * original errors.
 *
 * @example
 * import fastify from "fastify";
 * import { holdfast } from "holdfast/fastify";
 *
 * const app = fastify();
 * await app.register(holdfast, { mode: "memory" });
 * app.post("/report", () => app.locker.using("report", { waitMs: 0 }, () => "made"));
 * await app.close();
 */
export async function holdfast(app: FastifyInstance, options: LockerOptions): Promise<void> {
  // Fastify 2 has no `version`.
  if (app.version === undefined)
    throw new ConfigError(
      "holdfast/fastify needs Fastify 3 or later. Upgrade Fastify, or call createLocker yourself",
    );
  app.decorate("locker", applicationLocker(options));
  app.addHook("onReady", async () => {
    // Fastify closes nothing when an `onReady` hook fails.
    void app.ready().then(undefined, () => app.locker.close());
    const pluginTimeout = app.initialConfig.pluginTimeout || Infinity;
    const missing = await started(app.locker, Math.min(PART_OF_TIMEOUT * pluginTimeout, START_MS_MAX));
    if (missing === undefined) return;
    // An application without a logger has no level.
    if ("level" in app.log) app.log.warn(missing);
    else warn(missing, "HOLDFAST_UNREACHABLE");
  });
  app.addHook("onClose", () => app.locker.close());
  const failures = new WeakMap<FastifyReply, Error>();
  // Callback style: after an async hook, `reply.send()` would end later, and Fastify would run the handler behind a 401.
  app.addHook("onError", (_request, reply, error, done) => {
    const answer = answerTo(error);
    if (answer !== undefined) failures.set(reply, error);
    if (answer !== undefined && answer.statusCode !== 500) reply.code(answer.statusCode);
    done();
  });
  app.addHook("onSend", (_request, reply, payload, done) => {
    const error = failures.get(reply);
    if (error === undefined || !(typeof payload === "string" || Buffer.isBuffer(payload))) return done();
    const text = payload.toString();
    const redacted = mustRedact(reply, text) ? withoutDetails(text, error) : text;
    done(null, redacted === text ? payload : redacted);
  });
}

/** Every 409 and 503, and any other response that Fastify itself built from the error. */
function mustRedact({ server, statusCode }: FastifyReply, payload: string): boolean {
  if (statusCode === 409 || statusCode === 503) return true;
  // Early versions of Fastify 3 have neither property.
  return server?.errorHandler?.name === "defaultErrorHandler" || /^\{"statusCode":\d+,"code":/.test(payload);
}

/** Replaces only the message: a response schema may have removed other fields. */
function withoutDetails(payload: string, error: Error): string {
  const message = (text = "") => `"message":${JSON.stringify(text)}`;
  return payload.replace(message(error.message), () => message(answerTo(error)?.message));
}

/** Disables Fastify's encapsulation, so that the whole application sees the locker. */
Object.assign(holdfast, {
  [Symbol.for("skip-override")]: true,
  [Symbol.for("fastify.display-name")]: "holdfast",
});
