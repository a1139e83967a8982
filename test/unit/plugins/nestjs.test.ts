/** The decorators and the module, in an application of Nest. */
import "reflect-metadata";

import {
  type AbstractHttpAdapter,
  ApplicationConfig,
  NestApplicationContext,
  NestFactory,
} from "@nestjs/core";
import { Global, Module, SetMetadata } from "@nestjs/common";
import { expect, test, vi } from "vitest";

import { AcquireTimeoutError, LeaseLostError, QuorumUnreachableError } from "../../../src/errors.ts";
import { currentLease, HoldfastModule, Locked, Locker, OncePer } from "../../../src/plugins/nestjs.ts";

class Invoices {
  atWork = 0;

  async charge(id: string): Promise<string> {
    expect(++this.atWork).toBe(1);
    await new Promise((resolve) => setTimeout(resolve, 1));
    this.atWork--;
    return `${id} ${currentLease()?.key}`;
  }

  async remind(): Promise<string | undefined> {
    return currentLease()?.key;
  }
}

/** As the compiler applies decorators: the lowest first. */
function decorate(name: "charge" | "remind", ...decorators: readonly unknown[]): void {
  const descriptor = Object.getOwnPropertyDescriptor(Invoices.prototype, name) as PropertyDescriptor;
  for (const each of decorators.toReversed())
    (each as (target: object, key: string, found: PropertyDescriptor) => void)(
      Invoices.prototype,
      name,
      descriptor,
    );
  Object.defineProperty(Invoices.prototype, name, descriptor);
}
decorate(
  "charge",
  Locked((id: string) => `invoice:${id}`),
);
decorate("remind", SetMetadata("above", 1), OncePer("day"), SetMetadata("below", 2));

test("methods run under their locks, and the module closes the locker", async () => {
  class AppModule {}
  const options = HoldfastModule.forRootAsync({ useFactory: async () => ({ mode: "memory" }) });
  Module({ imports: [options], providers: [Invoices] })(AppModule);
  const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
  const [invoices, locker] = [app.get(Invoices), app.get(Locker)];
  const charges = await Promise.all([1, 2, 3].map(() => invoices.charge("42")));
  expect(charges).toEqual(Array(3).fill("42 invoice:42"));
  expect([await invoices.remind(), await invoices.remind()]).toEqual(["Invoices.remind", undefined]);
  await app.close();
  await expect(locker.acquire("k")).rejects.toThrow("LOCKER_CLOSED");
});

test("a scheduler finds the notes of other decorators", () => {
  const method = Object.getOwnPropertyDescriptor(Invoices.prototype, "remind")?.value as () => unknown;
  expect([Reflect.getMetadata("above", method), Reflect.getMetadata("below", method), method.name]).toEqual([
    1,
    2,
    "remind",
  ]);
});

test("an object that Nest has not made says what is missing", async () => {
  await expect(new Invoices().charge("42")).rejects.toThrow(
    /Invoices.charge has no locker: let Nest create the object/,
  );
});

/** Takes a lock at the end of the application, as for a last write. */
class Books {
  readonly said: unknown[] = [];
  readonly #locker: Locker;

  constructor(locker: Locker) {
    this.#locker = locker;
  }

  async onApplicationShutdown(): Promise<void> {
    this.said.push(await this.#locker.using("last", () => "locked"));
  }
}

test.each(["Nest 10, farthest modules first", "Nest 11 and 12, nearest modules first"])(
  "the locker closes after the hooks of all others: %s",
  async (order) => {
    const provider = { provide: Books, inject: [Locker], useFactory: (locker: Locker) => new Books(locker) };
    class FarModule {}
    Module({ providers: [provider] })(FarModule);
    Global()(FarModule);
    class AppModule {}
    const imports = [FarModule, HoldfastModule.forRoot({ mode: "memory" })];
    Module({ imports, providers: [provider] })(AppModule);
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false });
    const [near, far, locker] = [app.get(Books), app.select(FarModule).get(Books), app.get(Locker)];
    const context = NestApplicationContext.prototype as unknown as { getModulesToTriggerHooksOn(): object[] };
    const modules = context.getModulesToTriggerHooksOn.call(app);
    // The installed Nest reverses them for a shutdown.
    const spy = vi.spyOn(context, "getModulesToTriggerHooksOn");
    if (order.startsWith("Nest 10")) spy.mockReturnValue(modules.toReversed());
    await app.close().finally(() => spy.mockRestore());
    expect([near.said, far.said]).toEqual([["locked"], ["locked"]]);
    await expect(locker.acquire("k")).rejects.toThrow("LOCKER_CLOSED");
  },
);

test("requests are answered as by holdfast/fastify, and other errors as by Nest", async () => {
  const replies: unknown[] = [];
  const reply = (_: unknown, body: unknown, status: number) => void replies.push([status, body]);
  const get = (_: object, name: string) =>
    name === "reply" ? reply : name === "then" ? undefined : () => false;
  const adapter = new Proxy({}, { get }) as unknown as AbstractHttpAdapter;
  class AppModule {}
  Module({ imports: [HoldfastModule.forRoot({ mode: "memory" })] })(AppModule);
  const app = await NestFactory.create(AppModule, adapter, { logger: false });
  const [filter] = app.get(ApplicationConfig).getGlobalFilters();
  const server = {
    node: "10.0.0.1:6379",
    verdict: "faulted",
    reason: "timeout",
    detail: "",
    latencyMs: 1,
  } as const;
  const host = { getType: () => "http", getArgByIndex: () => ({}) };
  for (const error of [
    new AcquireTimeoutError(["invoice:42"], [server], 1, 1),
    new QuorumUnreachableError("no lock", 1, [server]),
    new LeaseLostError({ keys: ["invoice:42"], fence: 1 }, "expired", [server]),
  ])
    filter?.catch.call(filter, error, host as never);
  expect(replies).toEqual([
    [409, expect.objectContaining({ statusCode: 409, code: "ACQUIRE_TIMEOUT", error: "Conflict" })],
    [503, expect.objectContaining({ statusCode: 503, code: "QUORUM_UNREACHABLE" })],
    [500, { statusCode: 500, message: "Internal server error" }],
  ]);
  expect(JSON.stringify(replies)).not.toMatch(/invoice|10\.0\.0\.1/);
});
