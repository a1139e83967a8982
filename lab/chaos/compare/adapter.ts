#!/usr/bin/env node
/** The built-in adapter, as a program: `adapter.js library NAME [fail-fast | failover TTL | operations SETTINGS]` or `adapter.js module PATH`. */
import { createInterface } from "node:readline";

import { messageOf } from "../../../src/for-lab.ts";
import type { Greeting, Request } from "../adapters/messages.ts";
import { type LoadSettings, openForOperations } from "./for-operations.ts";
import type { Held } from "./bindings.ts";
import { DESCRIPTIONS, type Library, type LibraryName, openLibrary, versionOf } from "./libraries.ts";
import { type Handler, ModuleLock } from "./module-lock.ts";

const [kind, name = "", variant, argument = ""] = process.argv.slice(2);
const say = (message: object): void =>
  void process.stdout.write(`${JSON.stringify({ at: performance.now(), ...message })}\n`);
const handler = kind === "module" ? new ModuleLock(name, say) : libraryHandler(name as LibraryName);

// Some libraries reject or throw in the background when a server is down.
process.on("uncaughtException", () => {});
createInterface({ input: process.stdin })
  .on("close", () => process.exit())
  .on("line", (line) => {
    const request = JSON.parse(line) as Request & { readonly id: number };
    const askedAt = performance.now();
    const reply = (fields: object = {}): void =>
      say({ id: request.id, ok: true, tookMs: performance.now() - askedAt, ...fields });
    if (request.do === "clock") reply();
    else
      handler.handle(request, reply).catch((error: unknown) => reply({ ok: false, why: messageOf(error) }));
  });

function open(libraryName: LibraryName, greeting: Greeting): Promise<Library> {
  if (variant === "operations")
    return openForOperations(libraryName, greeting, JSON.parse(argument) as LoadSettings);
  return openLibrary(libraryName, greeting.servers, {
    client: { enableOfflineQueue: variant !== "fail-fast" },
    failover: variant === "failover" ? { sentinel: greeting.sentinel, ttlMs: Number(argument) } : undefined,
  });
}

function libraryHandler(libraryName: LibraryName): Handler {
  const { can, redisKey } = DESCRIPTIONS[libraryName];
  let library: Library;
  let held: Held | undefined;
  const until = () => held?.remainingMs && performance.now() + held.remainingMs();
  const acquire = async (request: Request & { do: "acquire" }): Promise<object> => {
    let own: Held | undefined = undefined;
    // The signal of an earlier lock must not end the claim to this one.
    const lost = (): void => {
      if (held === own) say({ event: "lost" });
    };
    held = own = await library.acquire({ ...request, automatic: request.keep, lost });
    if (request.keep) own.lease?.signal.addEventListener("abort", lost);
    return { until: until(), fence: own.lease?.fence };
  };
  return {
    async handle(request, reply) {
      if (request.do === "acquire") return reply(await acquire(request));
      if (request.do === "probe") return reply(await library.probe?.(request.key));
      if (request.do === "hello") {
        library = await open(libraryName, request);
        if (request.fresh === true) await library.prepare?.();
        return reply({ name, version: versionOf(libraryName), can, redisKey });
      }
      if (request.do === "extend") {
        if (held?.extend === undefined) throw new Error("this lock cannot be extended");
        await held.extend(request.ttlMs);
        return reply({ until: until() });
      }
      const released = held;
      held = undefined;
      await released?.release();
      return reply();
    },
  };
}
