/** The decorators and the module, in an application of Nest. */
import "reflect-metadata";

import { setImmediate } from "node:timers/promises";

import { Global, Module, SetMetadata } from "@nestjs/common";
import {
  type AbstractHttpAdapter,
  ApplicationConfig,
  NestApplicationContext,
  NestFactory,
} from "@nestjs/core";
import {
  BehaviorSubject,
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

import { AcquireTimeoutError, LeaseLostError, QuorumUnreachableError } from "../../../../src/errors.ts";
import {
  currentLease,
  HoldfastModule,
  Locked,
  Locker,
  OncePer,
} from "../../../../src/integrations/plugins/nestjs.ts";
import { createTestLocker } from "../../../../src/integrations/testing/index.ts";

class Invoices {
  atWork = 0;

  async charge(id: string): Promise<string> {
    expect(++this.atWork).toBe(1);
    await setImmediate();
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

test("decorated methods run under their locks, and the module closes the locker", async () => {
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

test("@OncePer preserves the method's name and other decorators' metadata", () => {
  const method = Object.getOwnPropertyDescriptor(Invoices.prototype, "remind")?.value as () => unknown;
  expect([Reflect.getMetadata("above", method), Reflect.getMetadata("below", method), method.name]).toEqual([
    1,
    2,
    "remind",
  ]);
});

test("a decorated method explains the missing locker if Nest didn't create the object", async () => {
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
  "the locker closes after all other shutdown hooks: %s",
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

test("the Nest filter maps lock errors to 409, 503 or 500 without leaking keys or addresses", async () => {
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
    new AcquireTimeoutError({ keys: ["invoice:42"], nodes: [server], attempts: 1, waitedMs: 1 }),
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

describe("methods with Observables, another `this` or a fake locker", () => {
  /** An application whose provider of the locker is overridden, as in users' tests. */
  async function application(locker: object, options: object = {}, className = "Service") {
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
    Object.defineProperty(Service, "name", { value: className });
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

    test.each<[string, () => unknown, unknown]>([
      ["knows of no signal", () => 1, 1],
      ["reads its signal", () => currentLease()?.signal.aborted, "LEASE_LOST"],
    ])(
      "if the locker closes under a @OncePer Observable that %s, it is done only without the signal",
      async (_, work, outcome) => {
        const { locker, service } = await start();
        const job = defer(() => (void locker.close(), setImmediate().then(work)));
        const result = lastValueFrom(await service.daily(() => job));
        expect(await result.catch(({ code }) => code)).toBe(outcome);
      },
    );

    test("a @Locked Observable runs under the lock, one request at a time", async () => {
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

    test("a @OncePer Observable runs under its lease, and only once", async () => {
      const { service } = await start();
      const result = await service.daily(held);
      expect(await lastValueFrom(result)).toBe(true);
      await expect(lastValueFrom(result)).rejects.toThrow("Service.daily has already run in this period");
    });

    test("a @Locked Observable reacquires the lock for each retry", async () => {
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

    test("an Observable without a subscriber frees the lock, and reacquires it for a late subscriber", async () => {
      const { locker, service } = await start();
      const result = await service.locked(held);
      await locker.using("k", { waitMs: Infinity }, () => {});
      expect(await lastValueFrom(result)).toBe(true);
    });

    test("unsubscribing frees the lock, even from an endless synchronous Observable", async () => {
      const { locker, service } = await start();
      expect(await firstValueFrom(await service.locked(() => range(7, Infinity)))).toBe(7);
      await locker.using("k", { waitMs: Infinity }, () => {});
    });

    test("a lost lease unsubscribes from the Observable and fails it", async () => {
      const { locker, service } = await start();
      const source = new Subject<number>();
      const ended = lastValueFrom(await service.locked(() => defer(() => source)));
      await Promise.all([expect(ended).rejects.toMatchObject({ code: "LEASE_LOST" }), locker.lose("k")]);
      expect(source.observed).toBe(false);
    });

    test("an Observable doesn't start if the lease was lost before the subscription", async () => {
      const { locker, service } = await start();
      const work = vi.fn(() => of(1));
      const result = await service.locked(() => defer(work));
      await locker.lose("k");
      await expect(lastValueFrom(result)).rejects.toMatchObject({ code: "LEASE_LOST" });
      expect(work).not.toHaveBeenCalled();
    });

    /** The warning comes once for each name of a method. */
    async function startWithWarnings(name: string) {
      const spy = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
      onTestFinished(() => spy.mockRestore());
      const locker = createTestLocker();
      const service = await application(locker, {}, name);
      return { locker, service, warnings: () => spy.mock.calls.map(([message]) => String(message)) };
    }

    describe.each<[string, (subject: Subject<number>) => Observable<number>]>([
      ["a new Subject", (subject) => subject],
      ["the asObservable() of a Subject", (subject) => subject.asObservable()],
    ])("%s that reports work", (name, resultOf) => {
      test("keeps the lock until it completes, without a warning", async () => {
        const { locker, service, warnings } = await startWithWarnings(`${name}, completed`);
        const progress = new Subject<number>();
        const last = lastValueFrom(await service.locked(() => resultOf(progress)));
        await setImmediate();
        expect(await locker.tryAcquire("k")).toBeUndefined();
        progress.next(100);
        progress.complete();
        expect(await last).toBe(100);
        expect([locker.leases(), warnings()]).toEqual([[], []]);
      });

      describe.each<[string, (result: Observable<number>) => void]>([
        ["its subscriber leaves", (result) => result.subscribe().unsubscribe()],
        ["it gets no subscriber", () => {}],
      ])("if %s", (how, use) => {
        /** Reports progress for three minutes, on RxJS's timers alone. */
        async function working(title: string) {
          const started = await startWithWarnings(`${name}, ${how}, ${title}`);
          // oxlint-disable-next-line no-restricted-properties -- RxJS has no injectable clock here.
          vi.useFakeTimers({ toFake: ["setInterval", "clearInterval", "Date"] });
          onTestFinished(() => void vi.useRealTimers());
          const progress = new Subject<number>();
          use(await started.service.locked(() => resultOf(progress)));
          const [lease] = started.locker.leases();
          for (let step = 0; step < 3; step++) {
            await vi.advanceTimersByTimeAsync(59_000);
            progress.next(step);
          }
          expect([lease?.isHeld(), lease?.signal.aborted]).toEqual([true, false]);
          return { ...started, progress, lease };
        }

        test.each(["complete", "error"] as const)("keeps the lock until its %s", async (end) => {
          const { locker, progress, warnings } = await working(end);
          progress[end](undefined);
          await locker.using("k", { waitMs: Infinity }, () => {});
          expect(warnings().join()).not.toContain("WITHOUT the lock");
        });

        test("stops the job by its signal after a minute of silence", async () => {
          const { locker, lease } = await working("silent");
          await vi.advanceTimersByTimeAsync(60_000);
          expect(await locker.using("k", { waitMs: Infinity }, () => lease?.signal.aborted)).toBe(true);
        });
      });
    });

    test("a Subject in a field of the service is returned as it is, after the release and one warning", async () => {
      const { locker, service, warnings } = await startWithWarnings("Feeds");
      const { feed } = Object.assign(service, { feed: new BehaviorSubject(0) });
      expect(await service.locked(() => ({ feed }))).toEqual({ feed });
      expect(warnings()).toEqual([]);
      for (let call = 0; call < 2; call++) expect(await service.locked(() => feed)).toBe(feed);
      expect(locker.leases()).toEqual([]);
      expect(warnings()).toEqual([expect.stringMatching(/^Feeds.locked has released .* \{ feed \}$/)]);
    });

    test("a Subject in a static field is a feed too", async () => {
      const { locker, service } = await startWithWarnings("StaticFeeds");
      const { feed } = Object.assign(service.constructor, { feed: new Subject() });
      expect(await service.locked(() => feed)).toBe(feed);
      expect(locker.leases()).toEqual([]);
    });

    /** `watch` returns a feed, and `start` the progress of a job. Both return an older Subject, and neither starts a timer or a promise. */
    class Exports {
      readonly queue: (() => void)[] = [];
      readonly #events = new Subject<number>();

      watch(): Subject<number> {
        return this.#events;
      }

      start(): Subject<number> {
        this.queue.push(() => this.#events.complete());
        return this.#events;
      }
    }

    describe.each<[string, (subject: Subject<number>) => Observable<number>]>([
      ["a Subject in no visible field", (subject) => subject],
      ["its asObservable()", (subject) => subject.asObservable()],
    ])("%s", (name, resultOf) => {
      test("keeps the lock for a job that an existing worker runs, and is reported once a call waits", async () => {
        const { service, warnings } = await startWithWarnings(name);
        const exports = new Exports();
        (await service.locked(() => resultOf(exports.start()))).subscribe();
        const second = service.locked(() => exports.queue.length);
        await vi.waitUntil(() => warnings().length > 0, { timeout: 60_000 });
        expect(warnings()).toEqual([expect.stringContaining(`${name}.locked keeps its key locked`)]);
        exports.queue.pop()?.();
        expect(await second).toBe(0);
      });

      test("frees the key if it is returned as the warning says", async () => {
        const { locker, service, warnings } = await startWithWarnings(`${name}, in an object`);
        const exports = new Exports();
        (await service.locked(() => ({ feed: resultOf(exports.watch()) }))).feed.subscribe();
        expect([locker.leases(), warnings()]).toEqual([[], []]);
      });
    });

    test("a Subject that the call itself puts into a field keeps the lock", async () => {
      const { locker, service } = await start();
      const result = await service.locked(() => Object.assign(service, { job: new Subject() }).job);
      result.subscribe();
      expect(locker.leases()).toHaveLength(1);
      result.complete();
    });

    test("a pipe from a Subject keeps the lock, and may complete while the locker closes", async () => {
      const { locker, service } = await start();
      const source = new Subject<number>();
      const values = lastValueFrom(await service.locked(() => source.pipe(toArray())));
      expect(locker.leases()).toHaveLength(1);
      const closed = locker.close();
      source.next(1);
      source.complete();
      expect(await values).toEqual([1]);
      await closed;
    });

    test("an Observable calls its subscriber outside the lock's async context", async () => {
      const { service } = await start();
      const result: Observable<unknown> = await service.locked(held);
      expect(
        await new Promise((resolve) => void result.subscribe(() => resolve(currentLease()))),
      ).toBeUndefined();
    });

    test("a method that returns an Observable times out like any other if the key is held", async () => {
      const { locker, service } = await start();
      locker.refuseNext();
      await expect(service.locked(() => NEVER)).rejects.toMatchObject({ code: "ACQUIRE_TIMEOUT" });
    });
  });

  test("@Locked rejects a generator method", async () => {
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
    ["an object that inherits from the service", (service) => Object.create(service)],
    [
      "a copy of the service",
      (service) => Object.assign(Object.create(Reflect.getPrototypeOf(service)), service),
    ],
    [
      "the target of the Proxy that Nest injects into",
      (service) => service,
      {
        instrument: {
          instanceDecorator: (each: object) => (each?.constructor?.name === "Service" ? binding(each) : each),
        },
      },
    ],
  ])("decorated methods work on %s", async (_, via, options) => {
    const service = via(await application(createTestLocker(), options));
    const key = () => currentLease()?.key;
    expect([await service.locked(key), await service.daily(key)]).toEqual(["k", "Service.daily"]);
  });

  test.each([undefined, { fence: 1 }, { signal: {} }])(
    "decorators work with a fake locker that has only using() and oncePer(), and the lease %o",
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

  test("a decorated method returns a mocked locker's result", async () => {
    const service = await application({ using: async () => "mocked" });
    expect(await service.locked(() => "real")).toBe("mocked");
  });
});

describe("@OncePer", () => {
  type JobClass = new () => { run(): Promise<unknown> };

  /** As the compiler applies the decorator. */
  function decorated(type: JobClass, key?: string): JobClass {
    const descriptor = Object.getOwnPropertyDescriptor(type.prototype, "run") as PropertyDescriptor;
    OncePer("hour", key)(type.prototype as object, "run", descriptor);
    Object.defineProperty(type.prototype, "run", descriptor);
    return type;
  }

  function job(name: string, key?: string): JobClass {
    const type = {
      [name]: class {
        async run(): Promise<unknown> {
          return "ran";
        }
      },
    }[name];
    return decorated(type as JobClass, key);
  }

  /** Runs each job in one application, and returns the results. */
  async function answersOf(...providers: readonly JobClass[]): Promise<readonly unknown[]> {
    class AppModule {}
    const keyPrefix = `${Math.random()}:`;
    const imports = [HoldfastModule.forRoot({ mode: "memory", keyPrefix })];
    Module({ imports, providers: [...providers] })(AppModule);
    const app = await NestFactory.createApplicationContext(AppModule, { logger: false, abortOnError: false });
    try {
      const answers: unknown[] = [];
      for (const each of providers) answers.push(await app.get(each).run());
      return answers;
    } finally {
      await app.close();
    }
  }

  test("each service that inherits a job gets its own lock, even if it overrides and calls the job", async () => {
    const Base = job("Base");
    class Carts extends Base {}
    class Users extends Base {
      override run = async () => `users ${String(await super.run())}`;
    }
    class Orders extends Base {
      override async run(): Promise<unknown> {
        return `orders ${String(await super.run())}`;
      }
    }
    expect(await answersOf(Carts, Orders)).toEqual(["ran", "orders ran"]);
    expect(await answersOf(Carts, decorated(Orders), Base)).toEqual(["ran", "orders ran", "ran"]);
    expect(await answersOf(Carts, Users)).toEqual(["ran", "users ran"]);
  });

  test.each([
    [
      "two classes with the same name",
      () => [job("Tasks"), job("Tasks")],
      /lock "Tasks\.run".*Tasks\.run and Tasks\.run/,
    ],
    [
      "a key that equals another job's default",
      () => [job("Tasks"), job("Other", "Tasks.run")],
      /lock "Tasks\.run"/,
    ],
    [
      "subclasses that inherit an explicit key",
      () => {
        const Base = job("Base", "sync");
        return [class A extends Base {}, class B extends Base {}];
      },
      /lock "sync".*A\.run and B\.run.*in a method of each class/,
    ],
  ])("startup fails on a lock name clash caused by %s", async (_, providers, error) => {
    await expect(answersOf(...providers())).rejects.toThrow(error);
  });

  test("explicit keys resolve a clash between classes with the same name", async () => {
    expect(await answersOf(job("Tasks", "one"), job("Tasks", "two"), job("Tasks"))).toEqual([
      "ran",
      "ran",
      "ran",
    ]);
  });

  test("overrides with their own keys resolve a clash over an inherited key", async () => {
    const Base = job("Base", "sync");
    const heir = () =>
      class extends Base {
        override run(): Promise<unknown> {
          return super.run();
        }
      };
    expect(await answersOf(decorated(heir(), "a"), decorated(heir(), "b"))).toEqual(["ran", "ran"]);
  });

  test("a job that also has @Locked still runs once per period", async () => {
    const Report = job("Report");
    const descriptor = Object.getOwnPropertyDescriptor(Report.prototype, "run") as PropertyDescriptor;
    Locked(() => "ledger")(Report.prototype as object, "run", descriptor);
    Object.defineProperty(Report.prototype, "run", descriptor);
    expect(await answersOf(Report, Report)).toEqual(["ran", undefined]);
  });

  test("@OncePer rejects an invalid period, key or maxHoldMs when it is declared", () => {
    expect(() => OncePer("weekly" as never)).toThrow(/period must be "minute"/);
    expect(() => OncePer("day", "")).toThrow("key must be a non-empty string");
    expect(() => OncePer("day", "report", { maxHoldMs: -1 })).toThrow("maxHoldMs must be");
  });
});
