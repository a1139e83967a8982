/** Decorated methods that return Observables, are called on another `this`, or get a fake locker. */
import "reflect-metadata";

import { setImmediate } from "node:timers/promises";

import { Module } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import {
  defer,
  firstValueFrom,
  lastValueFrom,
  NEVER,
  type Observable,
  of,
  range,
  retry,
  Subject,
  toArray,
} from "rxjs";
import { describe, expect, onTestFinished, test, vi } from "vitest";

import { currentLease, HoldfastModule, Locked, Locker, OncePer } from "../../../src/plugins/nestjs.ts";
import { createTestLocker } from "../../../src/testing/index.ts";

/** An application whose provider of the locker is overridden, as in users' tests. */
async function application(locker: object, options: object = {}) {
  class Service {
    async locked<T>(work: () => T): Promise<T> {
      return work();
    }

    async daily<T>(work: () => T): Promise<T> {
      return work();
    }

    async *rows() {
      yield 1;
    }
  }
  const decorators = { locked: Locked(() => "k"), daily: OncePer("day"), rows: Locked(() => "k") };
  for (const [name, decorate] of Object.entries(decorators)) {
    const descriptor = Object.getOwnPropertyDescriptor(Service.prototype, name) as PropertyDescriptor;
    decorate(Service.prototype, name, descriptor);
    Object.defineProperty(Service.prototype, name, descriptor);
  }
  class AppModule {}
  const providers = [{ provide: Locker, useValue: locker }];
  const imports = [{ ...HoldfastModule.forRoot({ mode: "memory" }), providers }];
  Module({ imports, providers: [Service] })(AppModule);
  const app = await NestFactory.createApplicationContext(AppModule, {
    logger: false,
    abortOnError: false,
    ...options,
  });
  onTestFinished(() => app.close());
  return app.get(Service);
}

describe("an Observable", () => {
  async function start() {
    const locker = createTestLocker();
    return { locker, service: await application(locker) };
  }
  const held = () => defer(() => setImmediate().then(() => currentLease()?.isHeld()));

  test("runs under the lock, one request at a time", async () => {
    const { locker, service } = await start();
    let inside = 0;
    const charge = async () => {
      const beside = inside++;
      await setImmediate();
      inside--;
      return [beside, currentLease()?.isHeld()];
    };
    const request = async () => lastValueFrom(await service.locked(() => defer(charge)));
    expect(await Promise.all([request(), request(), request()])).toEqual([1, 2, 3].map(() => [0, true]));
    expect(locker.leases()).toEqual([]);
  });

  test("of @OncePer runs under its lease, and only once", async () => {
    const { service } = await start();
    const result = await service.daily(held);
    expect(await lastValueFrom(result)).toBe(true);
    await expect(lastValueFrom(result)).rejects.toThrow("Service.daily has already run in this period");
  });

  test("takes the lock again for each retry", async () => {
    const { locker, service } = await start();
    const fences = new Set<unknown>();
    const failing = defer(() => {
      fences.add(currentLease()?.isHeld() === true && currentLease()?.fence);
      throw new Error("declined");
    });
    const result = await service.locked(() => failing);
    await expect(lastValueFrom(result.pipe(retry(2)))).rejects.toThrow("declined");
    expect([...fences]).toEqual([1, 2, 3].map(() => expect.any(Number)));
    expect(locker.leases()).toEqual([]);
  });

  test("without a subscriber frees the lock, and takes it again for a late one", async () => {
    const { locker, service } = await start();
    const result = await service.locked(held);
    await locker.using("k", { waitMs: Infinity }, () => {});
    expect(await lastValueFrom(result)).toBe(true);
  });

  test("frees the lock when its subscriber leaves, even if it is endless and synchronous", async () => {
    const { locker, service } = await start();
    expect(await firstValueFrom(await service.locked(() => range(7, Infinity)))).toBe(7);
    await locker.using("k", { waitMs: Infinity }, () => {});
  });

  test("is unsubscribed when the lease is lost, and fails", async () => {
    const { locker, service } = await start();
    const source = new Subject<number>();
    const ended = lastValueFrom(await service.locked(() => source));
    await Promise.all([expect(ended).rejects.toMatchObject({ code: "LEASE_LOST" }), locker.lose("k")]);
    expect(source.observed).toBe(false);
  });

  test("does not start if the lease was lost before the subscription", async () => {
    const { locker, service } = await start();
    const work = vi.fn(() => of(1));
    const result = await service.locked(() => defer(work));
    await locker.lose("k");
    await expect(lastValueFrom(result)).rejects.toMatchObject({ code: "LEASE_LOST" });
    expect(work).not.toHaveBeenCalled();
  });

  test("may finish while the locker closes, and a Subject stays one", async () => {
    const { locker, service } = await start();
    const result = await service.locked(() => new Subject<number>());
    const values = lastValueFrom(result.pipe(toArray()));
    const closed = locker.close();
    result.next(1);
    result.complete();
    expect(await values).toEqual([1]);
    await closed;
  });

  test("calls its subscriber outside the lock's context", async () => {
    const { service } = await start();
    const result: Observable<unknown> = await service.locked(held);
    expect(
      await new Promise((resolve) => void result.subscribe(() => resolve(currentLease()))),
    ).toBeUndefined();
  });

  test("is refused like any call while the key is held", async () => {
    const { locker, service } = await start();
    locker.refuseNext();
    await expect(service.locked(() => NEVER)).rejects.toMatchObject({ code: "ACQUIRE_TIMEOUT" });
  });
});

test("a generator method is refused", async () => {
  const service = await application(createTestLocker());
  await expect(service.rows()).rejects.toThrow("Service.rows must not be a generator function");
});

const binding = <T extends object>(object: T): T =>
  new Proxy(object, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name);
      return typeof value === "function" ? value.bind(target) : value;
    },
  });

test.each<[string, <T extends object>(service: T) => T, object?]>([
  ["a Proxy", (service) => new Proxy(service, {})],
  ["an heir", (service) => Object.create(service)],
  ["a copy", (service) => Object.assign(Object.create(Reflect.getPrototypeOf(service)), service)],
  [
    "the target of the Proxy that Nest injects into",
    (service) => service,
    {
      instrument: {
        instanceDecorator: (each: object) => (each?.constructor?.name === "Service" ? binding(each) : each),
      },
    },
  ],
])("methods work on %s", async (_, via, options) => {
  const service = via(await application(createTestLocker(), options));
  const key = () => currentLease()?.key;
  expect([await service.locked(key), await service.daily(key)]).toEqual(["k", "Service.daily"]);
});

test.each([undefined, { fence: 1 }, { signal: {} }])(
  "a fake locker may have two calls, and the lease %o",
  async (lease) => {
    const fake = {
      using: (_keys: unknown, _options: unknown, body: (lease: unknown) => unknown) => body(lease),
      oncePer: vi.fn(async (_period: unknown, _key: unknown, job: (lease: unknown) => unknown) => ({
        ran: true,
        value: await job(lease),
      })),
    };
    const service = await application(fake);
    expect([await service.locked(currentLease), await service.daily(() => 2)]).toEqual([lease, 2]);
    expect(await lastValueFrom(await service.locked(() => of(3)))).toBe(3);
    expect(fake.oncePer.mock.calls).toStrictEqual([["day", "Service.daily", expect.any(Function)]]);
  },
);

test("a mock's own answer is the result", async () => {
  const service = await application({ using: async () => "mocked" });
  expect(await service.locked(() => "real")).toBe("mocked");
});
